"""Finds the revision after which a watcher "from now" begins: one read index for all that wait.

A follower may not have applied a write that its client was answered elsewhere. A watcher that began at the follower's
revision would get that write as news. So it waits, as a linearizable read does, until an index is applied that was
asked for after its request came. A member without a quorum gets no index: its watchers begin at its own revision.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from zetcd.gateway.service import Service
from zetcd.gateway.watches.session import Stream
from zetcd.scalars import Revision

#: Election timeouts for which a read index is waited for: enough for an election that must be repeated.
_ELECTION_TIMEOUTS: Final = 3


class SharedReadIndex:
    """The streams of one gateway that wait for a read index."""

    def __init__(
        self, service: Service, election_timeout_seconds: float, wake: Callable[[Stream], None]
    ) -> None:
        """Start without streams; ``wake`` takes each whose wait is over."""
        self._service = service
        self._wait_seconds = _ELECTION_TIMEOUTS * election_timeout_seconds
        self._wake = wake
        #: Those for which no index has been asked yet.
        self.collected: list[Stream] = []
        #: The highest revision at which a watcher was let in. It stays true if the store is rebuilt meanwhile.
        self.revision: Revision = 0

    def add(self, stream: Stream) -> None:
        """Let a stream wait for the next index."""
        stream.is_undecided = True
        self.collected.append(stream)

    def ask(self, now: float) -> None:
        """Let the streams that have collected take part in the next read round."""
        then, self.collected = partial(self._answered, self.collected), []
        self._service.gate.confirm(now, now + self._wait_seconds, then, awaits_leader=True)

    def note_revision(self) -> None:
        """Let no later watcher begin before the store's present revision."""
        self.revision = max(self.revision, self._service.header().revision)

    def _answered(self, streams: list[Stream], is_confirmed: bool) -> None:
        if not is_confirmed and self._service.has_leader and self._service.waits_for_apply:
            # There is an index, and this member is on its way to it.
            self.collected += [stream for stream in streams if stream.is_open]
            return
        self.note_revision()
        for stream in streams:
            stream.is_confirmed, stream.is_undecided = True, False
            self._wake(stream)
