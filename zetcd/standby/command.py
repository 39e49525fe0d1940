"""Code shared by ``zetcd standby cutover`` and ``promote``."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic, sleep
from typing import Final

from zetcd.errors import NotConnected
from zetcd.messages.standby import Outcome, StandbyQuery, StandbyStatus, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket

#: How long a command waits for the standby to elect a leader, or for a cutover attempt's outcome to become known.
TIMEOUT_SECONDS: Final = 10.0
RETRY_HINT: Final = "Run this command again."

PrintLine = Callable[[str], None]


class CommandFailed(Exception):
    """Raised when a command cannot complete. The message explains why and what to do next."""


def confirmed_status(member: MemberSocket) -> StandbyStatus:
    """Return the standby's state, confirmed through its Raft log."""
    end = monotonic() + TIMEOUT_SECONDS
    try:
        member.request(StandbyQuery())
        while (
            status := member.request(SwitchRequest(), TIMEOUT_SECONDS)
        ).outcome is not Outcome.DONE:
            if monotonic() >= end:
                raise CommandFailed(
                    f"The standby does not have a quorum: {status.reason}. Check zetcd status."
                )
            sleep(0.1)
    except NotConnected as error:
        raise CommandFailed(
            f"The standby is not responding: {error.detail}. Check zetcd status."
        ) from None
    return status
