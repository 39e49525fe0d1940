"""Communicates with a cluster's members as the root user."""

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
from zetcd.errors import (
    AuthFailed,
    InvalidArgument,
    NotConnected,
    PermissionDenied,
    UserAlreadyExist,
    UserEmpty,
    ZetcdError,
)
from zetcd.health.verdict import Verdict, from_json
from zetcd.messages.cluster import StatusResponse
from zetcd.messages.recovery import Recoverable
from zetcd.operator.cluster import leader_of
from zetcd.operator.effects.pki import Files
from zetcd.operator.names import CLIENT_PORT, METRICS_PORT, TLS_FILES, Names
from zetcd.operator.world import Archive, MemberReport, Pod

#: The timeout for a member's status, verdict or metrics, including the handshakes. It is short so that an unresponsive
#: pod does not delay a pass, and assumes that the traffic stays within one Kubernetes cluster.
QUERY_SECONDS: Final = 2.0
#: The login timeout. It includes time for the member to verify the password with bcrypt.
_LOG_IN_SECONDS: Final = 5.0
_ROOT: Final = "root"
_DENIALS: Final = (AuthFailed, PermissionDenied, UserEmpty)
_SAMPLE: Final = re.compile(
    r"^(zetcd_(?:archive|backup|certificate|scrub)_\w+|zetcd_repairing)(\{.*\})? (\S+)$",
    re.MULTILINE,
)


class Members:
    """The connections to members during one reconcile pass.

    Connections use pod IP addresses because DNS can be out of date or unavailable.
    """

    def __init__(self, names: Names, tls: TlsOptions, stack: ExitStack, password: str = "") -> None:
        """Set up connections that will be closed by ``stack``.

        The root ``password`` is used only if the operator is not authenticated by a client certificate.
        """
        self._password = password
        self._names = names
        self._tls = tls
        self._stack = stack
        self._clients: dict[str, AsyncClient] = {}

    def client(self, member: str) -> AsyncClient:
        """Return the client for a member that has responded during this reconcile pass.

        Raises:
            NotConnected: the member has not responded.
        """
        if member not in self._clients:
            raise NotConnected(f"{member} has not responded")
        return self._clients[member]

    def _connect(self, pod: Pod) -> AsyncClient:
        endpoint = str(WebAddress(self._names.scheme, pod.address, CLIENT_PORT))
        name = self._names.host(pod.name) if self._names.has_tls else ""
        tls = dataclasses.replace(self._tls, server_name=name)
        options = ClientOptions(endpoints=(endpoint,), tls=tls, client="zetcd-operator")
        return self._stack.enter_context(closing(AsyncClient(options=options)))

    async def fetch_report(self, pod: Pod, member_id: str) -> MemberReport:
        """Fetch a member's health verdict and status. Neither request requires a quorum.

        ``member_id`` is empty if the member's volume claim no longer exists.
        """
        try:
            client = self._connect(pod)
            verdict = await client.health(timeout=QUERY_SECONDS)
        except ZetcdError as error:
            return MemberReport(error=str(error))
        if error_text := _wrong_member(verdict, pod, member_id):
            return MemberReport(error=error_text)
        self._clients[pod.name] = client
        try:
            status = await self._status(client, can_log_in=bool(leader_of(verdict)))
            if not any(each.peer_urls for each in verdict.members):
                # The verdict hides addresses until the caller has logged in.
                verdict = await client.health(timeout=QUERY_SECONDS)
        except ZetcdError as error:
            is_denied = isinstance(error, _DENIALS) and bool(leader_of(verdict))
            return MemberReport(verdict=verdict, error=str(error), is_denied=is_denied)
        return MemberReport(
            verdict=verdict,
            revision=status.header.revision,
            raft_index=status.raft_index,
            file_bytes=status.db_size,
            used_bytes=status.db_size_in_use,
        )

    async def _status(self, client: AsyncClient, *, can_log_in: bool) -> StatusResponse:
        try:
            return await client.status(timeout=QUERY_SECONDS)
        except _DENIALS:
            if not (self._password and can_log_in):
                raise
        await client.authenticate(_ROOT, self._password, timeout=_LOG_IN_SECONDS)
        return await client.status(timeout=QUERY_SECONDS)

    async def enable_authentication(self, member: str) -> None:
        """Set the root password and enable authentication. This is safe to retry if it is interrupted."""
        if problem := problem_of_password(self._password):
            raise InvalidArgument(problem)
        client = self.client(member)
        try:
            await client.user_add(_ROOT, self._password)
        except UserAlreadyExist:
            await client.user_change_password(_ROOT, self._password)
        await client.user_grant_role(_ROOT, _ROOT)
        await client.auth_enable()
        # Log in now, because later steps in this reconcile pass reuse the connection.
        await client.authenticate(_ROOT, self._password, timeout=_LOG_IN_SECONDS)


def _wrong_member(verdict: Verdict, pod: Pod, member_id: str) -> str:
    """Return an error message if the verdict is not from the pod's member.

    After a Kubernetes node restarts, a pod's status may show a stale IP address that now belongs to a member of another
    cluster.
    """
    if member_id in ("", verdict.seen_by):
        return ""
    return f"a different member ({verdict.seen_by}) is responding at {pod.address}"


async def fetch_closed_report(http: httpx2.AsyncClient, pod: Pod, member_id: str) -> MemberReport:
    """Fetch the verdict of a member that is closed to clients."""
    try:
        verdict = from_json(await _monitoring_page(http, pod.address, "/health/cluster"))
    except (httpx2.HTTPError, ValueError, ZetcdError) as error:
        return MemberReport(error=str(error) or type(error).__name__)
    if error_text := _wrong_member(verdict, pod, member_id):
        return MemberReport(error=error_text)
    own = (each.recoverable for each in verdict.members if each.id == verdict.seen_by)
    end = next(own, None) or Recoverable()
    return MemberReport(verdict=verdict, revision=end.revision, raft_index=end.index)


async def _monitoring_page(http: httpx2.AsyncClient, address: str, path: str) -> str:
    url = httpx2.URL(scheme="http", host=address, port=METRICS_PORT, path=path)
    return (await http.get(url, timeout=QUERY_SECONDS)).text


def problem_of_password(password: str) -> str:
    """Validate a root password read from a Secret. Return an error message, or an empty string if it is valid."""
    if password and password == password.rstrip("\r\n"):
        return ""
    return (
        "the password in the Secret referenced by spec.auth.rootPassword is empty, is not valid UTF-8, or ends "
        "with a line break"
    )


@contextmanager
def connect_members(names: Names, files: Files, password: str = "") -> Iterator[Members]:
    """Yield a set of member connections configured with the certificates from the client Secret."""
    with ExitStack() as stack:
        tls = TlsOptions()
        if names.has_tls:
            directory = Path(stack.enter_context(TemporaryDirectory(prefix="zetcd-operator-")))
            for name in TLS_FILES:
                (directory / name).write_bytes(files.get(name, b""))
            ca, cert, key = (str(directory / name) for name in TLS_FILES)
            tls = TlsOptions(ca_file=ca, cert_file=cert, key_file=key)
        yield Members(names, tls, stack, password)


async def with_metrics(
    response: MemberReport, http: httpx2.AsyncClient, address: str
) -> MemberReport:
    """Scrape a member's metrics and add them to ``response``.

    The metrics endpoint does not require a certificate, so this works even if the Secrets have been lost.
    """
    with suppress(httpx2.HTTPError, ValueError):
        return read_metrics(response, await _monitoring_page(http, address, "/metrics"))
    return response


def read_metrics(response: MemberReport, text: str) -> MemberReport:
    """Update ``response`` with the archive, repair and certificate expiry metrics parsed from ``text``."""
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
        response,
        archive=archive if "zetcd_archive_lag_seconds" in values else None,
        is_repairing=any(value for name, _, value in samples if name == "zetcd_repairing"),
        leaf_expires=expiry("cert-file"),
        authority_expires=expiry("trusted-ca-file"),
    )
