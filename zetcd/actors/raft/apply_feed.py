"""Sends committed entries to the apply actor, batching them unless a client may be waiting.

Every message wakes up the apply actor, so entries are batched until the next tick if no local client is waiting for
them.
"""

from __future__ import annotations

from typing import Final

from zetcd.actors.actor import APPLY
from zetcd.messages.storage import StorageApply
from zetcd.runtime.mailbox import Mailbox

#: After a request from a local client, committed entries are sent to the apply actor without batching for this many
#: seconds.
_UNBATCHED_SECONDS: Final = 1.0
#: If no client is waiting, entries are sent on the next tick or as soon as this many have accumulated.
_BATCHED_ENTRIES_MAX: Final = 64


class ApplyFeed:
    """Buffers committed entries for the apply actor."""

    def __init__(self, mailbox: Mailbox, tick_seconds: float) -> None:
        self._mailbox = mailbox
        self._unbatched_ticks_max = int(_UNBATCHED_SECONDS / tick_seconds) + 1
        #: Whether a client has a watch on this member.
        self.is_watched = False
        #: The number of remaining ticks during which a local client is assumed to be waiting for a response.
        self._unbatched_ticks = 0
        #: Committed entries that are being buffered because no client is waiting for them.
        self.batched: list[StorageApply] = []
        self._batched_count = 0
        #: The incarnation of the apply actor that the batched entries are meant for.
        self._batched_for = 0

    def add(self, committed: StorageApply, *, is_urgent: bool) -> None:
        """Queue committed entries. ``is_urgent`` means that other members may be waiting for them."""
        self.batched.append(committed)
        self._batched_for = self._mailbox.incarnation_of(APPLY)
        self._batched_count += len(committed.entries)
        if (
            is_urgent
            or self.is_watched
            or self._unbatched_ticks > 0
            or self._batched_count >= _BATCHED_ENTRIES_MAX
        ):
            self.flush()

    def flush(self) -> None:
        """Send all batched entries to the apply actor.

        If the pipe is full, the entries remain buffered and are sent together once there is room.
        """
        if not self.batched or self._mailbox.backlog(APPLY):
            return
        if self._mailbox.incarnation_of(APPLY) != self._batched_for:
            # The apply actor has restarted. Do not send it any entries until it has reported its applied index. Its
            # `Hello` will be handled later in this event loop iteration.
            return
        if len(self.batched) == 1:
            self._mailbox.send(APPLY, self.batched[0])
        else:
            entries = tuple(entry for each in self.batched for entry in each.entries)
            self._mailbox.send(APPLY, StorageApply(entries, self.batched[-1].committed))
        self.forget()

    def forget(self) -> None:
        """Discard the batched entries. They have been sent, will be resent, or are covered by a snapshot."""
        self.batched.clear()
        self._batched_count = 0

    def expect_response(self) -> None:
        """Record that a local client is waiting for a response."""
        self._unbatched_ticks = self._unbatched_ticks_max
        self.flush()

    def watch(self, *, is_wanted: bool) -> None:
        """Record whether this node has any watchers."""
        self.is_watched = is_wanted
        self.flush()

    def tick(self) -> None:
        """Send the entries that have accumulated since the last tick."""
        if self._unbatched_ticks:
            self._unbatched_ticks -= 1
        self.flush()
