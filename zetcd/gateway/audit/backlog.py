"""Buffers a gateway's audit lines and sends them to the audit actor one batch at a time.

Each class of audit line has its own buffer space, so a flood of reads or rejected requests cannot crowd out the lines
that record changes. Lines for rejected requests are also rate-limited. Otherwise, anyone who can connect could force
all earlier lines to be rotated out of the log.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from zetcd.common.token_bucket import TokenBucket
from zetcd.messages.node import AuditLines

#: Maximum total size of the queued lines in each class.
WAITING_BYTES_MAX: Final = 4 * 1024 * 1024
#: The burst allowance for logging rejected requests, expressed in seconds at the allowed rate.
BURST_SECONDS: Final = 256
#: A batch is considered unwritten if the audit actor has not confirmed it within this time.
STALLED_SECONDS: Final = 5.0
#: A batch of audit lines is flushed when it reaches this size.
_BATCH_BYTES: Final = 256 * 1024
#: A batch of audit lines is flushed after this many seconds.
_BATCH_SECONDS: Final = 0.2
_RETRY_SECONDS: Final = 0.5


class LineClass(IntEnum):
    """A category of audit lines. Lines in the same category share buffer space."""

    #: Changes to users, roles, limits, members and alarms.
    ADMIN_CHANGE = 0
    #: Non-administrative changes, and writes whose outcome is unknown.
    CHANGE = 1
    #: Successful logins, watches and reads.
    ACCESS = 2
    #: Rejected logins and rejected administrative requests.
    VITAL_REFUSAL = 3
    REFUSAL = 4


_REFUSALS: Final = (LineClass.VITAL_REFUSAL, LineClass.REFUSAL)


class AuditBacklog:
    """The queue of audit lines that have not been written yet."""

    def __init__(self, *, refusal_bytes_per_second: int = 0, is_required: bool = False) -> None:
        """Create an empty backlog.

        Args:
            refusal_bytes_per_second: the logging rate limit for each class of rejected requests, or 0 for no limit.
            is_required: if true, only the lines for rejected requests may be dropped. The caller must not accept
                requests while `is_blocked` is set.
        """
        self._rate = refusal_bytes_per_second
        self._is_required = is_required
        self._lines: list[bytes] = []
        self._bytes = [0] * len(LineClass)
        self._credit = [TokenBucket(self._rate, self._rate * BURST_SECONDS) for _ in LineClass]
        self._now = 0.0
        self._due_at = 0.0
        #: The batch that has been sent but not yet confirmed.
        self._sent: AuditLines | None = None
        self._sent_at = 0.0
        self._retry_at = float("inf")
        self._has_failed = False
        #: Whether to send the next batch even if it is empty, to verify that the file is writable before any request
        #: depends on it.
        self._must_probe = is_required
        #: Whether the audit log is required but currently cannot be written.
        self.is_blocked = False
        #: The number of lines dropped because the buffer was full.
        self.lost_count = 0
        #: The number of rejected requests that were not logged because of the rate limit.
        self.omitted_count = 0

    def probe(self) -> None:
        """If auditing is required, send the next batch even if it is empty, to check that the file is writable."""
        self._must_probe = self._is_required

    def reserve(self, kind: LineClass) -> bool:
        """Return whether a line may be added. If not, count the line as lost or omitted."""
        is_refusal = kind in _REFUSALS
        if is_refusal and self._rate and self._credit[kind].tokens <= 0:
            self.omitted_count += 1
            return False
        if self._bytes[kind] >= WAITING_BYTES_MAX and (is_refusal or not self._is_required):
            self.lost_count += 1
            return False
        return True

    def add(self, kind: LineClass, line: bytes) -> None:
        """Add a line to the backlog. The caller must first have called `reserve` successfully."""
        self._lines.append(line)
        self._bytes[kind] += len(line) + 1
        if kind in _REFUSALS:
            self._credit[kind].tokens -= len(line) + 1
        elif self._is_required and self._bytes[kind] >= WAITING_BYTES_MAX:
            self.is_blocked = True

    def take(self, now: float, *, is_last: bool = False) -> AuditLines | None:
        """Return the next batch of audit lines if one is due, or all remaining lines if ``is_last`` is set."""
        self._advance_time(now)
        if self._sent is not None and not is_last:
            if now < self._retry_at:
                return None
            self._retry_at = float("inf")
            return self._sent
        is_due = is_last or now >= self._due_at or sum(self._bytes) >= _BATCH_BYTES
        refused = self._sent if self._retry_at < float("inf") else None
        if not is_due or not (self._lines or self._must_probe or refused is not None):
            return None
        count, lines = len(self._lines), b"\n".join([*self._lines, b""])
        if refused is not None:
            count, lines = refused.count + count, refused.lines + lines
        self._sent = AuditLines(count, lines)
        self._sent_at = now
        self._due_at = now + _BATCH_SECONDS
        self._lines = []
        self._bytes = [0] * len(LineClass)
        self._must_probe = False
        self._retry_at = float("inf")
        return self._sent

    def _advance_time(self, now: float) -> None:
        for kind in _REFUSALS:
            self._credit[kind].fill(now)
        self._now = now
        if self._is_required:
            is_stalled = self._sent is not None and now - self._sent_at >= STALLED_SECONDS
            is_full = max(self._bytes[: LineClass.VITAL_REFUSAL]) >= WAITING_BYTES_MAX
            self.is_blocked = self._has_failed or is_stalled or is_full

    def written(self, *, has_failed: bool = False) -> None:
        """Handle the audit actor's response to a batch. If auditing is required, a failed batch is retried."""
        self._has_failed = has_failed and self._is_required
        if self._has_failed:
            self._retry_at = self._now + _RETRY_SECONDS
        else:
            self._sent = None
            self._retry_at = float("inf")
        self._advance_time(self._now)

    def unwritten(self) -> AuditLines | None:
        """Return the unconfirmed batch, so that it can be resent after the audit actor restarts."""
        self._retry_at = float("inf")
        return self._sent
