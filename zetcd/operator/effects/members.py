"""Talks to the members of one cluster, as the user root."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import httpx2
from msgspec.structs import replace

from zetcd.client import AsyncClient, ClientOptions
from zetcd.client.web import TlsOptions, WebAddress
from zetcd.errors import NotConnected, ZetcdError
from zetcd.operator.effects.pki import Files
from zetcd.operator.names import CLIENT_PORT, METRICS_PORT, TLS_FILES, Names
from zetcd.operator.world import Archive, MemberAnswer, Pod

ASK_SECONDS: Final = 2.0
_SAMPLE: Final = re.compile(
    r"^(zetcd_(?:archive|backup|certificate)_\w+)(\{.*\})? (\S+)$", re.MULTILINE
)


class Members:
    """Connections for one pass. They lead to the pods' addresses, because name servers lag or fail."""

    def __init__(self, names: Names, tls: TlsOptions, stack: ExitStack) -> None:
        """``stack`` closes the connections."""
        self._names, self._tls, self._stack = names, tls, stack
        self._clients: dict[str, AsyncClient] = {}

    def client(self, member: str) -> AsyncClient:
        """Return the client of a member that has answered in this pass.

        Raises:
            NotConnected: it has not.
        """
        if member not in self._clients:
            raise NotConnected(f"{member} has not answered")
        return self._clients[member]

    def _connect(self, pod: Pod) -> AsyncClient:
        endpoint = str(WebAddress(self._names.scheme, pod.address, CLIENT_PORT))
        tls = dataclasses.replace(self._tls, server_name=self._names.host(pod.name))
        options = ClientOptions(endpoints=(endpoint,), tls=tls, client="zetcd-operator")
        return self._stack.enter_context(closing(AsyncClient(options=options)))

    async def ask(self, pod: Pod, member_id: str) -> MemberAnswer:
        """Return a member's verdict and status, which need no quorum. Its id is empty if its claim is gone."""
        try:
            client = self._connect(pod)
            verdict = await client.health(timeout=ASK_SECONDS)
        except ZetcdError as error:
            return MemberAnswer(error=str(error))
        # After a node's restart, a pod's status may have an address that another cluster's member has by now.
        if member_id and verdict.seen_by != member_id:
            return MemberAnswer(
                error=f"another member, {verdict.seen_by}, answers at {pod.address}"
            )
        self._clients[pod.name] = client
        try:
            status = await client.status(timeout=ASK_SECONDS)
        except ZetcdError as error:
            return MemberAnswer(verdict=verdict, error=str(error))
        return MemberAnswer(
            verdict=verdict,
            revision=status.header.revision,
            raft_index=status.raft_index,
            file_bytes=status.db_size,
            used_bytes=status.db_size_in_use,
        )


@contextmanager
def connected(names: Names, files: Files) -> Iterator[Members]:
    """Give access to the members, with the files of the client's Secret."""
    with ExitStack() as stack:
        tls = TlsOptions()
        if names.has_tls:
            directory = Path(stack.enter_context(TemporaryDirectory(prefix="zetcd-operator-")))
            for name in TLS_FILES:
                (directory / name).write_bytes(files.get(name, b""))
            ca, cert, key = (str(directory / name) for name in TLS_FILES)
            tls = TlsOptions(ca_file=ca, cert_file=cert, key_file=key)
        yield Members(names, tls, stack)


async def with_metrics(
    answer: MemberAnswer, http: httpx2.AsyncClient, address: str
) -> MemberAnswer:
    """Add what a member's metrics say. They need no certificate, so they are there when the Secrets were lost."""
    with suppress(httpx2.HTTPError, ValueError):
        url = httpx2.URL(scheme="http", host=address, port=METRICS_PORT, path="/metrics")
        return read_metrics(answer, (await http.get(url, timeout=ASK_SECONDS)).text)
    return answer


def read_metrics(answer: MemberAnswer, text: str) -> MemberAnswer:
    """Return the answer with the state of the archive and the expiry of the certificates in use."""
    samples = [(name, labels, float(value)) for name, labels, value in _SAMPLE.findall(text)]
    values = {name: value for name, _, value in samples}

    def expiry(file: str) -> float:
        found = (
            v for name, labels, v in samples if "expiry" in name and f'file="{file}"' in labels
        )
        return min(found, default=0)

    archive = Archive(
        lag=values.get("zetcd_archive_lag_seconds", 0),
        gaps=int(values.get("zetcd_backup_gaps", 0)),
        failing_tasks=int(values.get("zetcd_backup_failing_tasks", 0)),
        proved=values.get("zetcd_backup_proved_time_seconds", 0),
        window_start=values.get("zetcd_backup_window_start_time_seconds", 0),
    )
    return replace(
        answer,
        archive=archive if "zetcd_archive_lag_seconds" in values else None,
        leaf_expires=expiry("cert-file"),
        authority_expires=expiry("trusted-ca-file"),
    )
