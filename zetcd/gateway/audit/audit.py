"""Responsible for the audit log of one gateway: which requests get a line, and the lines that are not written yet.

Another process writes them, since a disk may take its time. It has one batch at a time. What collects meanwhile is
bounded: lines beyond that are lost, and counted. Requests never wait.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

import msgspec

from zetcd.errors import Code, ZetcdError
from zetcd.gateway.audit.lines import described, has_written, is_read, is_vital, text_of
from zetcd.gateway.auth.guard import Verdict
from zetcd.gateway.pending import INSIDE, Credentials, Pending
from zetcd.gateway.request_kinds import Audited, kinds_with
from zetcd.messages.auth import Caller
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, UnaryResponse
from zetcd.messages.codec import UnionDecoder, decoder_of
from zetcd.messages.node import AuditLines
from zetcd.messages.watch import WatchCreateRequest

#: Bytes of lines that may wait; as many again for log-ins and changes of users, members and alarms.
WAITING_BYTES_MAX: Final = 4 * 1024 * 1024
#: A batch is sent when it is this large, or this old.
_BATCH_BYTES: Final = 256 * 1024
_BATCH_SECONDS: Final = 0.2

_WRITES: Final = kinds_with(Audited.WRITE)
_decode_response: Final = UnionDecoder(UnaryResponse).decode
_decode_error: Final = decoder_of(ErrorBody).decode
_encode: Final = msgspec.json.Encoder().encode


def _not_known(_request_id: int) -> tuple[str, str]:
    return "", ""


def _nobody(_token: str) -> str:
    return ""


class Audit:
    """The lines of one gateway."""

    def __init__(
        self,
        member: str,
        *,
        read_share: float,
        random: Callable[[], float],
        wall_seconds: Callable[[], float],
    ) -> None:
        """Start without lines.

        Args:
            member: its name.
            read_share: of successful reads, the part that gets a line.
            random: returns a number from 0 to 1, exclusive.
            wall_seconds: Unix time.
        """
        self._member = member
        self._read_share = read_share
        self._random = random
        self._wall_seconds = wall_seconds
        #: Returns the protocol of a request and the address of its client; empty = not known.
        self.origin_of: Callable[[int], tuple[str, str]] = _not_known
        #: Returns whose token it is; for requests that end before they are admitted.
        self.user_of: Callable[[str], str] = _nobody
        self._lines: list[bytes] = []
        self._waiting_bytes = 0
        self._due_at = 0.0
        #: Sent, and not confirmed.
        self._sent: AuditLines | None = None
        #: For want of room.
        self.lost_count = 0

    # --- requests ---------------------------------------------------------------------------------

    def answered(self, pending: Pending, response: Message) -> None:
        """Note a request that has succeeded."""
        if self._is_wanted(pending):
            self._note(pending, response)

    def answered_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Note a request that has succeeded, by its encoded response."""
        if self._is_wanted(pending):
            is_write = type(pending.request) in _WRITES
            self._note(pending, _decode_response(body) if is_write else None)

    def _is_wanted(self, pending: Pending) -> bool:
        return not is_read(pending.request) or self._random() < self._read_share

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Note a request that was refused, or has failed."""
        self._note(pending, None, error.code, error.text)

    def failed_encoded(self, pending: Pending, body: bytes | msgspec.Raw) -> None:
        """Note a request that was refused, by its encoded `ErrorBody`."""
        error = _decode_error(body)
        self._note(pending, None, Code(error.code), error.text)

    def cancelled(self, pending: Pending) -> None:
        """Note a request whose client waits no longer; a write may still happen."""
        if self._is_wanted(pending):
            self._note(pending, None, Code.CANCELED, "the client did not wait for the result")

    def call_refused(
        self, asked: tuple[int, Credentials, Message], method: str, error: ZetcdError
    ) -> None:
        """Note a call of several steps that was refused before its first one.

        Args:
            asked: the id of the call, who called, and the request as which it counts.
            method: its gRPC path.
            error: why it was refused.
        """
        call, credentials, request = asked
        line = self._begun(call, credentials, None) | described(request)
        line["request"] = method.rpartition("/")[2]
        self._end(line, error.code, error.text)
        self._add(line, is_vital=False)

    def judged(
        self,
        asked: tuple[int, Credentials, Message],
        then: Verdict,
        verdict: Caller | ZetcdError,
    ) -> None:
        """Note whether somebody may watch, then pass the verdict on.

        Args:
            asked: the id of the call, who called, and for what.
            then: takes the verdict.
            verdict: as of `Guard.ask`.
        """
        call, credentials, request = asked
        if type(request) is WatchCreateRequest:
            caller, code, text = None, Code.OK, ""
            if isinstance(verdict, ZetcdError):
                code, text = verdict.code, verdict.text
            else:
                caller = verdict
            line = self._begun(call, credentials, caller) | described(request)
            self._end(line, code, text)
            self._add(line, is_vital=False)
        then(verdict)

    def _note(
        self, pending: Pending, response: Message | None, code: Code = Code.OK, text: str = ""
    ) -> None:
        if pending.credentials is INSIDE:
            return
        request = pending.request
        line = self._begun(pending.request_id, pending.credentials, pending.caller)
        line |= described(request, response)
        self._end(line, code, text)
        if response is not None and has_written(request, response):
            line["revision"] = response.header.revision  # type: ignore[attr-defined]
        self._add(line, is_vital=is_vital(request))

    def _begun(
        self, request_id: int, credentials: Credentials, caller: Caller | None
    ) -> dict[str, object]:
        moment = datetime.fromtimestamp(self._wall_seconds(), UTC)
        protocol, address = self.origin_of(request_id)
        user = caller.user if caller is not None else self.user_of(credentials.token)
        return {
            "ts": moment.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "member": self._member,
            "protocol": protocol,
            "client": address,
            "user": text_of((user or credentials.common_name).encode()),
        }

    @staticmethod
    def _end(line: dict[str, object], code: Code = Code.OK, text: str = "") -> None:
        line["result"] = "ok" if code is Code.OK else code.name
        if text:
            line["error"] = text

    # --- lines --------------------------------------------------------------------------------------

    def _add(self, line: dict[str, object], *, is_vital: bool) -> None:
        room = WAITING_BYTES_MAX * 2 if is_vital else WAITING_BYTES_MAX
        if self._waiting_bytes >= room:
            self.lost_count += 1
            return
        octets = _encode(line)
        self._lines.append(octets)
        self._waiting_bytes += len(octets) + 1

    def take(self, now: float, *, is_last: bool = False) -> AuditLines | None:
        """Return the next batch, if it is time for one; ``is_last``: all that there is."""
        if not self._lines or not (is_last or self._is_due(now)):
            return None
        self._due_at = now + _BATCH_SECONDS
        self._sent = AuditLines(len(self._lines), b"\n".join([*self._lines, b""]))
        self._lines, self._waiting_bytes = [], 0
        return self._sent

    def _is_due(self, now: float) -> bool:
        is_full = self._waiting_bytes >= _BATCH_BYTES
        return self._sent is None and (is_full or now >= self._due_at)

    def written(self) -> None:
        """Note that the batch has been dealt with."""
        self._sent = None

    def unwritten(self) -> AuditLines | None:
        """Return the batch that nobody has confirmed, for a new process that writes."""
        return self._sent
