"""Decides which of a gateway's requests to audit, and builds their audit log lines.

A separate process writes the audit lines, because the disk may be slow. Requests never wait for that process; instead,
`backlog` drops lines when it is full. If ``audit.required`` is set, only the lines for rejected requests can be
dropped, and new requests are rejected while the backlog is full.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

import msgspec

from zetcd.api.calls import AuditPolicy, kinds_with
from zetcd.errors import CannotAudit, Code, ZetcdError
from zetcd.gateway.audit.backlog import AuditBacklog, LineClass
from zetcd.gateway.audit.lines import describe_request, has_written, is_read, is_vital, text_of
from zetcd.gateway.auth.authorizer import CallerCallback
from zetcd.gateway.auth.failure_log import no_origin, no_user
from zetcd.gateway.pending import INTERNAL_CREDENTIALS, NO_CREDENTIALS, Credentials, Pending
from zetcd.messages.auth import AuthenticateRequest, Caller
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, UnaryResponse
from zetcd.messages.cluster import HealthRequest, StatusRequest
from zetcd.messages.codec import UnionDecoder, decoder_of
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.node import AuditLines
from zetcd.messages.standby import SwitchResponse
from zetcd.messages.watch import WatchCreateRequest

#: The minimum interval between summary lines that report how many rejected requests were not logged.
_OMITTED_SECONDS: Final = 10.0
#: Error codes indicating that a proposed request may or may not have been executed.
_UNKNOWN_OUTCOMES: Final = (Code.CANCELED, Code.DEADLINE_EXCEEDED, Code.UNAVAILABLE, Code.UNKNOWN)
#: Requests that are served even when a required audit log cannot be written. An audit log failure must not cause leases
#: to expire or prevent administrators from checking the status.
_NEVER_REFUSED: Final = frozenset({LeaseKeepAliveRequest, StatusRequest, HealthRequest})
_BLOCKED: Final = "audit.required is set, but writes to audit.file are failing or are too slow"

_WRITES: Final = kinds_with(AuditPolicy.WRITE)
_decode_response: Final = UnionDecoder(UnaryResponse | SwitchResponse).decode
_decode_error: Final = decoder_of(ErrorBody).decode
_encode: Final = msgspec.json.Encoder().encode


class Audit:
    """Generates the audit log lines for a gateway."""

    def __init__(
        self,
        member: str,
        *,
        read_share: float,
        random: Callable[[], float],
        wall_seconds: Callable[[], float],
        backlog: AuditBacklog | None = None,
    ) -> None:
        """Set up auditing for a gateway.

        Args:
            member: the member's name.
            read_share: the fraction of successful reads to log.
            random: returns a random number in the range [0, 1).
            wall_seconds: returns the current Unix time.
            backlog: the queue that receives the lines. The default queue has no rate limit.
        """
        self._member = member
        self._read_share = read_share
        self._random = random
        self._wall_seconds = wall_seconds
        #: Returns a request's protocol and client address, or empty strings if they are unknown.
        self.origin_of: Callable[[int, Credentials], tuple[str, str]] = no_origin
        #: Returns the user that a token belongs to. This is used for requests that finish before they have been
        #: authorized.
        self.user_of: Callable[[str], str] = no_user
        self.backlog = backlog or AuditBacklog()
        #: How many of the unlogged rejections have already been reported in a summary line.
        self._omitted_count = 0
        #: The earliest time at which the next summary of unlogged rejections may be written.
        self._omitted_at = 0.0

    # --- requests ---------------------------------------------------------------------------------

    def check_backlog(self, request: Message) -> None:
        """Reject the request if it would have to be audited. This is called while the backlog is blocked.

        Raises:
            CannotAudit: the request requires an audit line, which cannot be written at the moment.
        """
        if type(request) not in _NEVER_REFUSED and (self._read_share >= 1 or not is_read(request)):
            raise CannotAudit(_BLOCKED)

    def succeeded(self, pending: Pending, response: Message) -> None:
        """Record a successful request."""
        if self._should_log(pending):
            self._record(pending, response)

    def succeeded_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Record a successful request, given its encoded response."""
        if self._should_log(pending):
            is_write = type(pending.request) in _WRITES
            self._record(pending, _decode_response(body) if is_write else None)

    def _should_log(self, pending: Pending) -> bool:
        return not is_read(pending.request) or self._random() < self._read_share

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Record a request that was rejected or failed."""
        self._record(pending, None, error.code, error.text)

    def failed_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Record a rejected request, given its encoded `ErrorBody`."""
        error = _decode_error(body)
        self._record(pending, None, Code(error.code), error.text)

    def cancelled(self, pending: Pending) -> None:
        """Record a request that the client abandoned. An abandoned write may still be executed."""
        if self._should_log(pending):
            self._record(pending, None, Code.CANCELED, "the client did not wait for the result")

    def call_refused(
        self, requested: tuple[int, Credentials, Message], method: str, error: ZetcdError
    ) -> None:
        """Record a multi-step call that was rejected before its first step.

        Args:
            requested: the call id, the caller's credentials, and the request that represents the call.
            method: the call's gRPC method path.
            error: the reason why the call was rejected.
        """
        call, credentials, request = requested
        if self.backlog.reserve(LineClass.REFUSAL):
            line = self._start_line(call, credentials, None) | describe_request(
                request, is_brief=True
            )
            line["request"] = method.rpartition("/")[2]
            self._add(LineClass.REFUSAL, line, error.code, error.text)

    def record_authorization(
        self,
        requested: tuple[int, Credentials, Message],
        then: CallerCallback,
        verdict: Caller | ZetcdError,
    ) -> None:
        """Log whether a watch was allowed or denied, and pass the result on to ``then``.

        Args:
            requested: the call id, the caller's credentials, and the request.
            then: the callback that receives the result.
            verdict: the result of `Authorizer.authorize_request`. It is replaced with an error if the watch cannot
                be audited.
        """
        call, credentials, request = requested
        if type(request) is WatchCreateRequest:
            if self.backlog.is_blocked and isinstance(verdict, Caller):
                verdict = CannotAudit(_BLOCKED)
            kind = LineClass.ACCESS
            caller = None
            code = Code.OK
            text = ""
            if isinstance(verdict, ZetcdError):
                kind = LineClass.REFUSAL
                code = verdict.code
                text = verdict.text
            else:
                caller = verdict
            if self.backlog.reserve(kind):
                line = self._start_line(call, credentials, caller) | describe_request(request)
                self._add(kind, line, code, text)
        then(verdict)

    def _record(
        self, pending: Pending, response: Message | None, code: Code = Code.OK, text: str = ""
    ) -> None:
        if pending.credentials is INTERNAL_CREDENTIALS:
            return
        request, kind = pending.request, _class_of(pending, code)
        if not self.backlog.reserve(kind):
            return
        line = self._start_line(pending.request_id, pending.credentials, pending.caller)
        line |= describe_request(request, response, is_brief=kind > LineClass.CHANGE)
        revision = 0
        if response is not None and has_written(request, response):
            revision = response.header.revision  # type: ignore[attr-defined]
        self._add(kind, line, code, text, revision)

    def _start_line(
        self, request_id: int, credentials: Credentials, caller: Caller | None
    ) -> dict[str, object]:
        protocol, address = self.origin_of(request_id, credentials)
        user = caller.user if caller is not None else self.user_of(credentials.token)
        return {
            "ts": self._timestamp(),
            "member": self._member,
            "protocol": protocol,
            "client": address,
            "user": text_of((user or credentials.common_name).encode()),
        }

    def _timestamp(self) -> str:
        moment = datetime.fromtimestamp(self._wall_seconds(), UTC)
        return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")

    # --- lines --------------------------------------------------------------------------------------

    def _add(
        self, kind: LineClass, line: dict[str, object], code: Code, text: str, revision: int = 0
    ) -> None:
        line["result"] = "ok" if code is Code.OK else code.name
        if text:
            line["error"] = text
        if revision:
            line["revision"] = revision
        self.backlog.add(kind, _encode(line))

    def take(self, now: float, *, is_last: bool = False) -> AuditLines | None:
        """Return the next batch of audit lines if one is due, or all remaining lines if ``is_last`` is set."""
        count = self.backlog.omitted_count - self._omitted_count
        if count and (is_last or now >= self._omitted_at):
            self._omitted_count = self.backlog.omitted_count
            self._omitted_at = now + _OMITTED_SECONDS
            if self.backlog.reserve(LineClass.ACCESS):
                line = self._start_line(0, NO_CREDENTIALS, None) | {
                    "request": "OmittedRefusals",
                    "count": count,
                }
                self._add(LineClass.ACCESS, line, Code.RESOURCE_EXHAUSTED, "")
        return self.backlog.take(now, is_last=is_last)


def _class_of(pending: Pending, code: Code) -> LineClass:
    request = pending.request
    if code is not Code.OK and not (pending.is_proposed and code in _UNKNOWN_OUTCOMES):
        return LineClass.VITAL_REFUSAL if is_vital(request) else LineClass.REFUSAL
    if type(request) is AuthenticateRequest or is_read(request):
        return LineClass.ACCESS
    return LineClass.ADMIN_CHANGE if is_vital(request) else LineClass.CHANGE
