"""Writes the audit log from a separate process, so that a slow audit disk does not block other actors.

Lines that cannot be written are dropped and counted. If ``audit.required`` is set, the gateway retains and resends them
instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import structlog

from zetcd.actors.actor import SUPERVISOR, Actor, gateway_addresses
from zetcd.actors.run import ActorContext
from zetcd.config import Config
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import ActorGone, AuditLines, AuditWritten, Hello, MetricSample, Shutdown
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.disk_errors import describe_error, last_step
from zetcd.runtime.files.rotating_file import RotatingFile
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry.metrics import sample

_Inbox = Hello | Shutdown | ActorGone | AuditLines
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the addresses of the supervisor and of the gateways that send audit lines."""
    return (SUPERVISOR, *gateway_addresses(config))


class AuditActor(Actor):
    """Writes batches of audit lines from all gateways in the order in which they arrive."""

    def __init__(
        self, mailbox: Mailbox, clock: Clock, file: RotatingFile, *, is_required: bool = False
    ) -> None:
        super().__init__(mailbox, clock)
        self._file = file
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self._is_required = is_required
        self._is_failing = False
        self._written_count = 0
        self._lost_count = 0
        #: The number of lines lost since the last successful write.
        self._lost_now = 0

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Write a batch of audit lines, and request the next one."""
        if isinstance(message, AuditLines):
            self._write(message)
            self.mailbox.send(sender, AuditWritten(has_failed=self._is_failing))

    def _write(self, batch: AuditLines) -> None:
        try:
            self._file.write(batch.lines)
        except OSError as error:
            if not self._is_failing:
                self._log.error(
                    "the audit log cannot be written",
                    error=describe_error(error) + last_step(error),
                )
            self._is_failing = True
            if not self._is_required:
                self._lost_now += batch.count
                self._lost_count += batch.count
            return
        self._written_count += batch.count
        if self._is_failing:
            self._log.warning("audit logging resumed", lost_lines=self._lost_now)
            self._is_failing = False
            self._lost_now = 0

    def advance(self, now: float) -> None:
        """Check at startup that the file is writable. Batches are written by `handle` as they arrive."""
        if not self.is_ready:
            self._write(AuditLines(0, b""))
        self.become_ready()

    def report(self, now: float) -> None:
        """Report to the supervisor, and close the audit log file if it has been rotated."""
        self._file.close_if_rotated()
        super().report(now)

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (("lost", str(self._lost_count)), ("written", str(self._written_count)))

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the number of audit lines written and the number lost."""
        return (
            sample("zetcd_audit_lines_total", self._written_count, "written"),
            sample("zetcd_audit_lines_total", self._lost_count, "lost"),
        )

    def close(self) -> None:
        self._file.close()


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build the actor, which needs no sockets other than its mailbox."""
    audit = setting.config.audit
    file = RotatingFile(audit.file, bytes_max=audit.file_bytes_max, files_kept=audit.files_kept)
    return AuditActor(setting.mailbox, setting.clock, file, is_required=audit.required), ()
