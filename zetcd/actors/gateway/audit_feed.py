"""Brings the lines of a gateway's audit log to the actor that writes them."""

from __future__ import annotations

import random
import time

import structlog

from zetcd.actors.actor import AUDIT
from zetcd.config import Config
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.backlog import Backlog
from zetcd.messages.node import AuditLines
from zetcd.runtime.mailbox import Mailbox


def audit_of(config: Config) -> Audit | None:
    """Return the audit log of a gateway; None: there is none."""
    if not config.audit.file:
        return None
    return Audit(
        config.name,
        read_share=config.audit.read_share,
        random=random.random,
        wall_seconds=time.time,
        backlog=Backlog(
            refusal_bytes_per_second=config.audit.refusal_bytes_per_second,
            is_required=config.audit.required,
        ),
    )


class AuditFeed:
    """Sends a batch at a time."""

    def __init__(self, audit: Audit, mailbox: Mailbox) -> None:
        """Send what ``audit`` collects."""
        self._audit = audit
        self._mailbox = mailbox
        self._has_told = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def send(self, now: float, *, is_last: bool = False) -> None:
        """Send what is due; ``is_last``: all that there is, since the gateway ends."""
        audit = self._audit
        self._send(audit.take(now, is_last=is_last))
        if audit.backlog.lost_count and not self._has_told:
            self._has_told = True
            self._log.error("lines of the audit log are lost: they are not written fast enough")

    def again(self) -> None:
        """Send to a new process what the old one may not have written."""
        self._send(self._audit.backlog.unwritten())

    def _send(self, batch: AuditLines | None) -> None:
        if batch is not None:
            # If the audit actor is down, `again` sends the batch later.
            self._mailbox.send(AUDIT, batch)
