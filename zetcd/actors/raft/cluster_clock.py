"""Sends the cluster's clock offset to the gateways, so that all members agree on the age of a token."""

from __future__ import annotations

from typing import Final

from zetcd.actors.actor import gateway_addresses
from zetcd.config import Config
from zetcd.messages.clock import ClockOffset
from zetcd.messages.health import ClusterView
from zetcd.runtime.mailbox import Address, Mailbox

#: Offset changes smaller than this are ignored. Such changes may be noise, and tokens record time only in whole
#: seconds.
_CHANGE_MS_MIN: Final = 1_000


def clock_offset(view: ClusterView, before: int) -> int:
    """Return the offset in seconds from this member's clock to the cluster's median clock.

    ``before`` is the previously computed offset.

    If the number of clocks is even, the later of the two middle values is used, so that a single slow clock cannot make
    expired tokens valid again.
    """
    if any(report.times is None for report in view.reports):
        # A member that is still starting measures no offset, and so would apply none.
        return 0
    if not view.own.distances:
        return before
    clocks = sorted([0, *(each.clock_ahead_ms for each in view.own.distances)])
    median_ms = clocks[len(clocks) // 2]
    return round(median_ms / 1000) if abs(median_ms - 1000 * before) >= _CHANGE_MS_MIN else before


class ClusterClock:
    """Notifies the gateways whenever `clock_offset` changes. A new gateway assumes an offset of 0."""

    def __init__(self, mailbox: Mailbox, config: Config) -> None:
        self._mailbox = mailbox
        self._gateways = gateway_addresses(config)
        self._offset = 0

    def neighbour_started(self, neighbour: Address) -> None:
        if self._offset and neighbour in self._gateways:
            self._mailbox.send(neighbour, ClockOffset(self._offset))

    def update(self, view: ClusterView) -> None:
        """Update the offset from the latest clock measurements."""
        before, self._offset = self._offset, clock_offset(view, self._offset)
        if self._offset != before:
            for gateway in self._gateways:
                self._mailbox.send(gateway, ClockOffset(self._offset))
