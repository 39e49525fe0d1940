"""Code shared by ``zetcd standby cutover`` and ``promote``."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic, sleep
from typing import Final

from zetcd.errors import NotConnected
from zetcd.messages.standby import Outcome, StandbyQuery, StandbyStatus, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket

#: How long a command waits for the standby to elect a leader, or for a cutover attempt's outcome to become known.
PATIENCE_SECONDS: Final = 10.0
AGAIN: Final = "Run this command again."

Say = Callable[[str], None]


class NotDone(Exception):
    """Raised when a command cannot complete. The message explains why and what to do next."""


def confirmed(member: MemberSocket) -> StandbyStatus:
    """Return the standby's state, confirmed through its Raft log."""
    end = monotonic() + PATIENCE_SECONDS
    try:
        member.ask(StandbyQuery())
        while (status := member.ask(SwitchRequest(), PATIENCE_SECONDS)).outcome is not Outcome.DONE:
            if monotonic() >= end:
                raise NotDone(
                    f"The standby does not have a quorum: {status.reason}. Check zetcd status."
                )
            sleep(0.1)
    except NotConnected as error:
        raise NotDone(
            f"The standby is not responding: {error.detail}. Check zetcd status."
        ) from None
    return status
