"""Builds the status that a standby reports."""

from __future__ import annotations

from zetcd.messages.cluster import Member
from zetcd.messages.standby import Outcome, Phase, StandbyRecord, StandbyStatus


def status(outcome=Outcome.DONE, **record):
    held = StandbyRecord(**{"is_standby": True, "attempt": 1, "phase": Phase.HELD} | record)
    return StandbyStatus(outcome, "why", held, 9, 0, 1, 1, 1, (Member(1, "a"), Member(2, "b")))
