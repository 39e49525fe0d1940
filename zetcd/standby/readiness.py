"""Runs read-only checks for problems that would block a cutover, and suggests a fix for each."""

from __future__ import annotations

import re
import ssl
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from time import monotonic, sleep, time
from typing import Final

from zetcd.client.grpc.transport import tls_context
from zetcd.client.web import TlsOptions, WebAddress, parse_web_address
from zetcd.common.client_tls import why_unverified
from zetcd.config import Config
from zetcd.config.standby_checks import pass_target
from zetcd.core.standby import passes_through
from zetcd.errors import Code, InvalidArgument
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.verdict import MemberState, Severity
from zetcd.health.verdict.standby import ReplicationObstacle, explain_obstacle
from zetcd.health.words import mebibytes
from zetcd.messages.standby import StandbyQuery, StandbyStatus, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.runtime.tls.contexts import server_side
from zetcd.standby import comparison, probes
from zetcd.standby.bypass import bypasses
from zetcd.standby.command import TIMEOUT_SECONDS
from zetcd.standby.comparison import Difference
from zetcd.standby.cutover import PAUSE_SECONDS_MAX
from zetcd.standby.fence import SourceFence
from zetcd.standby.local_etcd import LocalEtcd
from zetcd.standby.source import SourceClient, SourceError, SourceOptions, Stream
from zetcd.supervision.status_query import query_status

_LAG_SECONDS_MAX: Final = 0.2
#: How long to wait for the replication lag to drop to an acceptable level.
_LAG_TIMEOUT_SECONDS: Final = 3.0
#: A cluster counts as too slow only if this many measurements in a row say so.
_TIMINGS: Final = 3
#: In these etcd versions, a NOSPACE alarm overrides the fence.
_WEAK_FENCE: Final = ("3.4.", "3.5.")
_NEAR_QUOTA: Final = 0.9
_ETCD_DEFAULT_QUOTA: Final = 2 * 1024**3
_QUOTA_METRIC: Final = re.compile(rb"^etcd_server_quota_backend_bytes ([0-9.e+]+)$", re.MULTILINE)
#: Messages describing what the readiness check cannot verify, keyed by code.
_UNVERIFIABLE: Final = {
    "unseen-settings": (
        "Could not read the source's settings, so the following were not compared: revocation lists, tokens, "
        "the progress notification interval and additional listeners. The settings can be read only if you run "
        "this command as root and [standby] pass-to points to the source etcd member."
    ),
    "unseen-machines": (
        "Only this machine's settings and connections were checked. Run the check on the "
        "other machines as well."
    ),
    "unseen-scripts": (
        "Your own scripts were not checked. A script that looks for member/snap/db will wrongly conclude that a "
        "zetcd member has no data. Change any such script to look for the member/wal directory instead."
    ),
}


def standby_problems(config: Config, status: StandbyStatus) -> Iterator[str]:
    """Yield the standby health problems that block a cutover.

    Every member must have a replicator and be able to confirm that its clients are paused.
    """
    reply = query_status(config)
    verdict = reply.status.verdict if reply.status else None
    if verdict is None:
        yield f"The member did not report a health verdict: {reply.reason}. Check zetcd status."
        return
    for member in verdict.members:
        name = member.name or member.id
        if member.state is not MemberState.OK:
            yield f"Standby member {name} is {member.state.value}. Check zetcd status."
        if member.quota_bytes and (member.store_bytes or 0) >= _NEAR_QUOTA * member.quota_bytes:
            yield f"Standby member {name} is close to its storage quota. Increase quota-backend-bytes."
    for finding in verdict.findings:
        if finding.severity is Severity.CRITICAL or finding.code in list(ReplicationObstacle):
            yield " ".join([finding.text, *(each.text for each in finding.steps[-1:])])
    if not status.record.peer:
        yield "The standby has not connected to its source yet. Check the logs of the replicator (zetcd standby run)."


def source_problems(
    fence: SourceFence, member: MemberSocket, status: StandbyStatus
) -> Iterator[str]:
    """Yield any problems caused by alarms on the source, slow logs or lag. May raise `SourceError`."""
    state = fence.state()
    for each in state.obstacles:
        yield f"{each[0].upper()}{each[1:]}. Resolve this before cutting over."
    if state.fences:
        yield (
            f"Writes to the source are still blocked by cutover attempt {state.fences[0]}. If that attempt "
            f"number is {status.record.attempt} or lower, the replicators will unblock writes automatically. If "
            "the number is higher, a previous standby blocked the writes and may now be serving clients."
        )
    elif state.revision < status.revision:
        detail = f"the source is at revision {state.revision}, but the standby is already at {status.revision}"
        yield _sentences(ReplicationObstacle.DIVERGED, detail)
    elif not state.obstacles and (problem := _slowness(fence, member) or lag(fence, member)):
        yield problem


def _slowness(fence: SourceFence, member: MemberSocket) -> str:
    """Return why an attempt would very likely time out, or "". Undoing it would pause clients for several more syncs.

    Before it can promote, an attempt waits for at least two entries on the standby and three on the source.
    """
    standby = source = float("inf")
    for _ in range(_TIMINGS):
        began = monotonic()
        member.request(SwitchRequest(), TIMEOUT_SECONDS)
        between = monotonic()
        fence.state()
        standby, source = min(standby, between - began), min(source, monotonic() - between)
        if 2 * standby + 3 * source < PAUSE_SECONDS_MAX:
            return ""
    return (
        f"A disk or the network is slow: a step takes {standby:.2f} s on the standby and {source:.2f} s on the "
        f"source. A cutover needs two steps on the standby and three on the source within {PAUSE_SECONDS_MAX} s. "
        "Check zetcd status on both clusters."
    )


def client_differences(
    config: Config,
    options: SourceOptions,
    status: StandbyStatus,
    etcd: LocalEtcd | None,
    *,
    is_zetcd: bool,
) -> Iterator[Difference]:
    """Yield the differences that clients would notice after a cutover, plus anything that cannot be checked."""
    if etcd is None:
        yield from probes.higher_limits(config, options)
        yield _unverifiable("unseen-settings")
    if len(status.members) > 1:
        yield _unverifiable("unseen-machines")
    if not comparison.requires_certificates(config) and probes.requires_client_certificate(options):
        yield Difference(
            "client-transport-security",
            "The source requires a client certificate, but this member would accept clients without one. Set "
            "trusted-ca-file and client-cert-auth in [client-transport-security] to match the source.",
        )
    if not is_zetcd:
        yield from machine_problems(config, status, etcd)
        urls = tuple(url for each in status.members for url in each.client_urls)
        for address in _addresses(urls if config.standby.pass_to else options.endpoints):
            yield from probes.v2_api(address, options.tls)
        for each in etcd.left_out if etcd else ():
            yield Difference("left-out", f"Not carried over: {each}", blocks=False)
        yield _unverifiable("unseen-scripts")


def config_edit_problems(
    config: Config, edited_at: float, *, is_zetcd: bool
) -> Iterator[Difference]:
    """Report a problem if the configuration file has been edited since the member started.

    An edited file blocks the cutover only when migrating from etcd, because that migration cannot be undone.
    """
    status = query_status(config).status
    if status is not None and status.uptime_seconds > time() - edited_at >= 0:
        text = "The configuration file has changed since this member started. Restart the member."
        yield Difference("not-restarted", text, blocks=not is_zetcd)


def _unverifiable(code: str) -> Difference:
    return Difference(code, _UNVERIFIABLE[code], blocks=False)


def machine_problems(
    config: Config, status: StandbyStatus, etcd: LocalEtcd | None
) -> Iterator[Difference]:
    """Run the checks that require local access to the zetcd and etcd members, and yield any problems."""
    yield from comparison.open_ports(config, has_users=status.is_auth_enabled)
    if etcd is not None:
        yield from comparison.setting_differences(config, etcd.config)
    if not config.standby.pass_to or not passes_through(status.record):
        return
    if etcd is not None:
        yield from comparison.listener_differences(config, etcd.config)
    ports = {each.port for each in _addresses(config.advertise_client_urls)}
    for text in bypasses(pass_target(config).port, Path(config.data_dir).stat().st_uid, ports):
        yield Difference("bypass", text)


def lag(fence: SourceFence, member: MemberSocket) -> str:
    """Wait briefly for the standby to catch up.

    Return an empty string as soon as the lag is acceptable. If the wait times out, return a message describing the lag.
    """
    end = monotonic() + _LAG_TIMEOUT_SECONDS
    while True:
        revision, due = fence.revision(), monotonic() + _LAG_SECONDS_MAX
        while (
            behind := revision - member.request(StandbyQuery()).revision
        ) > 0 and monotonic() < due:
            sleep(0.01)
        if behind <= 0:
            return ""
        if monotonic() >= end:
            return (
                f"The standby is {behind:,} revisions (more than {_LAG_SECONDS_MAX} s) behind its source. Wait "
                "for it to catch up. You can monitor the lag with zetcd status."
            )


def refusal_of(error: SourceError) -> str:
    """Return a message explaining why a call to the source failed and how to fix the problem."""
    obstacles = {
        Code.FAILED_PRECONDITION: ReplicationObstacle.WRONG_SOURCE,
        Code.PERMISSION_DENIED: ReplicationObstacle.DENIED,
        Code.UNAUTHENTICATED: ReplicationObstacle.DENIED,
        Code.INVALID_ARGUMENT: ReplicationObstacle.DENIED,
    }
    return _sentences(obstacles.get(error.code, ReplicationObstacle.UNREACHABLE), str(error))


def _sentences(obstacle: ReplicationObstacle, detail: str) -> str:
    cause, step = explain_obstacle(obstacle, detail)
    return f"{cause[0].upper()}{cause[1:]}. {step}"


class EtcdEndpoints:
    """Connects to each of etcd's advertised URLs in the same way that a client would."""

    def __init__(self, config: Config, options: SourceOptions) -> None:
        self._config = config
        self._options = options
        self._sources: dict[WebAddress, SourceClient] = {}
        self._streams: dict[WebAddress, Stream[pb.WatchResponse]] = {}
        self._stack = ExitStack()

    def close(self) -> None:
        self._stack.close()

    def check(
        self, source: SourceClient, fence: SourceFence, status: StandbyStatus
    ) -> Iterator[str]:
        """Report each route to etcd that would remain open during a cutover. May raise `SourceError`."""
        listed = source.call("Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse)
        if not self._config.standby.pass_to or not passes_through(status.record):
            yield (
                "This member is not forwarding client traffic to etcd. Move etcd to another port and set "
                '[standby] pass-to. See "Put zetcd in front of etcd" in `zetcd manual migrate`.'
            )
        ours = {
            address: each.id for each in status.members for address in _addresses(each.client_urls)
        }
        for member in listed.members:
            for address in _addresses(tuple(member.clientURLs)):
                if address not in ours:
                    yield (
                        f"Clients that connect to {address} will bypass the standby, because that address is "
                        f"advertised by etcd member {member.name} but not by any standby member. Configure a "
                        "standby member to listen on the address, add the address to that member's "
                        "advertise-client-urls, and set [standby] pass-to."
                    )
                    continue
                yield from self._check_url(address, fence)
                if ours[address] == status.member_id and address.scheme == "https":
                    yield from self.check_certificates(address)

    def _check_url(self, address: WebAddress, fence: SourceFence) -> Iterator[str]:
        try:
            source = SourceClient(replace(self._options, endpoints=(str(address),)))
        except InvalidArgument as error:
            yield f"Cannot check {address}, which the source advertises: {error.detail}."
            return
        self._sources[address] = self._stack.enter_context(source)
        try:
            status = source.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
            fence.check_cluster(status.header.cluster_id)
        except SourceError as error:
            yield (
                f"Cannot reach the source through {address}: {error.text}. Make sure that both etcd and zetcd "
                "are running on that machine and that zetcd has [standby] pass-to set."
            )
            return
        if status.version.startswith(_WEAK_FENCE):
            quota = self._quota(address)
            if status.dbSize >= _NEAR_QUOTA * quota:
                yield (
                    f"etcd {status.version} at {address} is using {mebibytes(status.dbSize)} of its "
                    f"{mebibytes(quota)} quota. A cutover sets a fence to block writes, but in this etcd "
                    "version a NOSPACE alarm would override the fence. Compact and defragment etcd, or increase "
                    "its --quota-backend-bytes."
                )

    def _quota(self, address: WebAddress) -> int:
        """Read the quota from etcd's metrics, for versions that do not include it in the status response."""
        found = _QUOTA_METRIC.search(probes.http_get(address, self._options.tls, "/metrics")[1])
        return int(float(found[1])) if found else _ETCD_DEFAULT_QUOTA

    def check_certificates(self, address: WebAddress) -> Iterator[str]:
        """Check that this member and its clients would accept each other's certificates.

        No real client sees the member's certificate until the cutover.
        """
        try:
            refusal = self._refusal_of(self._options.tls, address)
        except OSError as error:
            yield (
                f"Clients connecting to {address} would reject this member's certificate: "
                f"{why_unverified(error)} Configure [client-transport-security] with etcd's "
                "certificate and key."
            )
            return
        if refusal:
            yield (
                "This member rejected a test connection from this command, so it would also reject clients "
                f"connecting to {address}: {refusal}. Set trusted-ca-file and client-cert-auth in "
                "[client-transport-security] to match etcd."
            )

    def _refusal_of(self, tls: TlsOptions, address: WebAddress) -> str:
        """Run an in-memory TLS handshake, and return this member's reason for rejecting the client, if any.

        Raise `OSError` if the handshake fails.
        """
        up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = tls_context(tls).wrap_bio(down, up, server_hostname=address.host)
        listener = server_side(self._config, self._config.client_transport_security)
        server = listener.context.wrap_bio(up, down, server_side=True)
        for side in [client, server] * 3:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
        return listener.policy.refusal_of(server)

    def open_streams(self) -> None:
        """Open a stream to each URL that `check` found, so that `still_open` can monitor the streams.

        May raise `SourceError`.
        """
        for address, source in self._sources.items():
            source.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
            request = pb.WatchRequest(progress_request=pb.WatchProgressRequest())
            stream = source.stream("Watch/Watch", request, pb.WatchResponse, ends=False)
            self._streams[address] = stream

    def still_open(self, seconds: float) -> list[str]:
        """Return the URLs whose streams are still open after waiting ``seconds``.

        The standby closes every stream when it pauses clients, so a stream that stays open must be bypassing the
        standby.
        """
        end, found = monotonic() + seconds, []
        for address, stream in self._streams.items():
            with suppress(SourceError):
                while stream.next(max(end - monotonic(), 0.0)) is not None:
                    continue
                found.append(str(address))
        return found


def _addresses(urls: tuple[str, ...]) -> Iterator[WebAddress]:
    for url in urls:
        # etcd may also advertise Unix sockets. Skip them, because they cannot be proxied.
        with suppress(InvalidArgument):
            yield parse_web_address(url)
