"""Lists the etcd members, looks for a standby on their machines, and seeds the first standby member."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from zetcd.client import Client, ClientOptions
from zetcd.client.options import uses_tls
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.config import Config
from zetcd.errors import ExitCode
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.standby import SwitchRequest, SwitchResponse
from zetcd.setup.report import SetupError
from zetcd.setup.standby.layout import Layout
from zetcd.setup.standby.seeding import seed
from zetcd.standby import probes
from zetcd.standby.source import SourceClient, SourceError, SourceOptions

_CALL_SECONDS: Final = 30.0
_TOO_OLD: Final = ("3.0.", "3.1.", "3.2.", "3.3.", "3.4.")


class Clusters:
    """This machine's view of the etcd cluster and its standby. Methods raise `SetupError` on failure."""

    def __init__(self, credentials: SourceOptions, layout: Layout, pass_to: str) -> None:
        self._layout = layout
        self._pass_to = pass_to
        self._local = replace(credentials, endpoints=layout.advertise_client_urls)
        with self._etcd() as source:
            # Verify that the credentials grant root access by listing the users, which only root may do.
            source.call(
                "Auth/UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse, _CALL_SECONDS
            )
            listed = source.call(
                "Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse
            )
            status = source.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
        self._version = status.version
        self._cluster_id = listed.header.cluster_id
        #: The etcd members, in the order in which their machines are prepared.
        self.members = sorted(listed.members, key=lambda each: (each.name, each.ID))
        self.own = next(each for each in self.members if listed.header.member_id == each.ID)
        urls = (url for each in self.members for url in self._client_urls(each))
        #: The options that the replicator uses to connect to etcd.
        self.options = replace(credentials, endpoints=tuple(urls))

    def _client_urls(self, member: pb.Member) -> list[str]:
        return [each for each in member.clientURLs if each.startswith(f"{self._layout.scheme}://")]

    def _at(self, url: str) -> SourceClient:
        return SourceClient(replace(self.options, endpoints=(url,)))

    @contextmanager
    def _etcd(self) -> Iterator[SourceClient]:
        try:
            with SourceClient(self._local, self._pass_to) as source:
                yield source
        except SourceError as error:
            raise SetupError(
                f"etcd request failed: {error}. This command requires an etcd cluster with quorum and the "
                "credentials of a user with the root role (see --cacert, --cert, --key and --user)"
            ) from None

    def obstacles(self) -> Iterator[str]:
        """Yield a message for each problem that prevents the etcd cluster from being migrated."""
        if self._version.startswith(_TOO_OLD):
            yield (
                f"etcd is running version {self._version}, but a standby requires 3.5 or later. Upgrade etcd, or "
                "migrate with a snapshot instead."
            )
        for each in self.members:
            name, urls = each.name or f"{each.ID:x}", self._client_urls(each)
            if each.isLearner or not each.name:
                yield f"etcd member {name} is not a voting member yet. Either start and promote it, or remove it."
            elif all(self.options.endpoints.count(url) > 1 for url in urls):
                yield f"etcd member {name} must advertise a unique {self._layout.scheme}:// client URL."
            else:
                found = probes.v2_api(parse_web_address(urls[0]), self.options.tls)
                yield from (difference.text for difference in found if difference.blocks)

    def require_etcd_healthy(self) -> None:
        """Raise `SetupError` unless every etcd member is serving client requests."""
        for url in self.options.endpoints:
            try:
                with self._at(url) as source:
                    source.call("KV/Range", pb.RangeRequest(key=b"\0"), pb.RangeResponse)
            except SourceError as error:
                raise SetupError(
                    f"etcd was not restarted because one of its members is down: {error}"
                ) from None

    def find_standby(self) -> str:
        """Return the URL of a standby member on another machine.

        Return an empty string if this machine should bootstrap the standby.
        """
        others = [url for e in self.members if e is not self.own for url in self._client_urls(e)]
        causes = []
        for url in self._layout.shifted(others):
            try:
                with self._at(url) as source:
                    _, role = source.call_zetcd(SwitchRequest(), SwitchResponse)
            except SourceError as error:
                causes.append(f"\n  {error}")
                continue
            if role.is_standby and role.peer == self._cluster_id:
                return url
            causes.append(f"\n  {url}: not a standby of this etcd cluster")
        if self.own is self.members[0]:
            return ""
        raise SetupError(
            f"cannot reach any standby member:{''.join(causes)}\nFirst prepare the machine that runs "
            f"{self.members[0].name}, using the same --port-offset, and make sure the ports listed above are "
            "open between the machines",
            ExitCode.JOIN,
        )

    def client(self, url: str) -> Client:
        """Return a client for the standby, which accepts the same users and certificates as etcd."""
        given = self.options
        tls = given.tls if uses_tls(url) else TlsOptions()
        options = ClientOptions(
            timeout=_CALL_SECONDS, tls=tls, user=given.user, password=given.password
        )
        return Client(url, options=options)

    def seed(self, config: Config) -> None:
        """Initialize the member's data from a fresh etcd snapshot."""
        with self._etcd() as source:
            seed(source, config, _CALL_SECONDS)
