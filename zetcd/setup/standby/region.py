"""Pairs a cluster from ``zetcd init`` with a standby in another region.

Both clusters use the same CAs and keys, so every credential works in both regions. Each cluster has its own cluster id,
archive and recovery file. The replicators log in as root with ``standby.crt``, which is renewed like the member's other
certificates. This gives the member's user no new power, because it can already read the token signing key.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from zetcd.client.web import TlsOptions
from zetcd.config import Config, load_config
from zetcd.errors import ExitCode
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health import overview
from zetcd.messages.browse import OverviewRequest, OverviewResponse
from zetcd.setup import admin, units
from zetcd.setup.credentials import environment_text, renew_certificates
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ArchiveAccess, ClusterSecret, Stage, own_secret, read_secret
from zetcd.setup.standby.seeding import seed
from zetcd.standby import variables
from zetcd.standby.mirror import SNAPSHOT_SECONDS
from zetcd.standby.source import SourceClient, SourceError, SourceOptions


class Primary(NamedTuple):
    """The running cluster for which ``zetcd init --standby`` creates a standby."""

    secret: ClusterSecret
    endpoints: tuple[str, ...]
    #: The settings of one of its members, in the form that `install.plan` accepts.
    settings: Mapping[str, str]

    @classmethod
    def of(cls, secret_file: Path) -> Primary:
        """Connect to the cluster that a join secret belongs to."""
        secret = read_secret(secret_file)
        if secret.stage is not Stage.FINISH:
            text = f"{secret_file} was copied during a key rotation; finish the rotation and copy the file again"
            raise SetupError(text, ExitCode.CONFIG)
        with admin.connect_as_root(secret) as client:
            members = client.member_list().members
            seen = overview.from_json(client.call(OverviewRequest(), OverviewResponse).overview)
            quota = {"quota-backend-bytes": str(client.status().db_size_quota or -1)}
        endpoints = tuple(url for each in members for url in each.client_urls[:1])
        return cls(secret, endpoints, seen.settings or quota)

    def secret_for(self, archive: ArchiveAccess) -> ClusterSecret:
        """Return the secret of a new cluster that shares this cluster's keys."""
        return replace(self.secret, archive=archive, cluster_id=0, restores=0, endpoints=())

    def is_source_for(self, own: ClusterSecret) -> bool:
        """Return whether ``own`` belongs to another cluster that shares this cluster's keys."""
        return own.label == self.secret.label and own.cluster_id != self.secret.cluster_id

    def copy_to(self, host: Host, secret: ClusterSecret, config: Config) -> None:
        """Seed the member. The replicator starts first, so that it buffers changes before they can be compacted."""
        _start_replicator(host, secret, config, self.endpoints)
        try:
            with SourceClient(_options(host, self.endpoints)) as source:
                seed(source, config, SNAPSHOT_SECONDS)
        except SourceError as error:
            text = f"cannot download a snapshot from the primary ({error}); run this command again"
            raise SetupError(text, ExitCode.JOIN) from None


def prepare_replicator(host: Host, endpoints: Sequence[str]) -> None:
    """Start a replicator that connects to the members of the cluster at ``endpoints``."""
    secret, config = own_secret(host), load_config(host.config_file)
    try:
        with SourceClient(_options(host, endpoints, "root")) as source:
            listed = source.call(
                "Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse
            )
    except SourceError as error:
        raise SetupError(
            f"cannot access the other region ({error}). --from must be the client URL of a running member of a "
            "cluster that shares this cluster's keys; see zetcd init --standby",
            ExitCode.JOIN,
        ) from None
    if listed.header.cluster_id == secret.cluster_id:
        text = f"--from {','.join(endpoints)} is this machine's own cluster; specify a member in the other region"
        raise SetupError(text, ExitCode.USAGE)
    urls = [url for each in listed.members for url in each.clientURLs[:1]]
    _start_replicator(host, secret, config, urls)
    print_line(f"The replicator of {config.name} connects to {', '.join(urls)}.")


def _options(host: Host, endpoints: Sequence[str], identity: str = "standby") -> SourceOptions:
    tls = TlsOptions(
        ca_file=str(host.directory / "ca.crt"),
        cert_file=str(host.directory / f"{identity}.crt"),
        key_file=str(host.directory / f"{identity}.key"),
    )
    return SourceOptions(tuple(endpoints), tls)


def _start_replicator(
    host: Host, secret: ClusterSecret, config: Config, endpoints: Sequence[str]
) -> None:
    text = environment_text(variables.from_options(_options(host, endpoints)))
    host.write(host.directory / variables.FILE_NAME, text, FileMode.MEMBER)
    renew_certificates(host, secret, config, time.time())
    if host.is_system:
        host.install_units(units.standby_units(host))
        host.run("systemctl", "restart", "zetcd-standby")
    else:
        command = shlex.join(("zetcd", "standby", "run", str(host.config_file)))
        print_line(f"Start or restart the replicator, and leave it running:\n  {command}")
