"""Queues forwarded proposals until the leader can append them.

The leader has no way to notify a follower that its proposal was rejected, so the follower's clients would time out.
Proposals are therefore queued while the leader is at one of its limits or is transferring leadership. They are later
appended to the log or relayed to the new leader.

Invariants
    - A proposal is appended or relayed at most once. Time spent in the queue is equivalent to a network delay.
    - To prevent forwarding loops, a member relays proposals only if it was recently the leader.
    - A `BoundProposal` is never relayed, because its sender proposes it again.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import RefusalReason
from zetcd.messages.raft import BoundProposal, ForwardProposal

#: The maximum size of the queue. Followers stay well below this limit, because each gateway has only a few batches in
#: flight.
DEFERRED_BYTES_MAX: Final = 128 * 1024 * 1024
#: The per-message overhead, which is added to the size of the proposals.
_MESSAGE_BYTES: Final = 256


class DeferredProposals:
    """A queue of forwarded proposals, in order of arrival."""

    def __init__(self, seconds_max: float) -> None:
        """Create an empty queue. Proposals expire after ``seconds_max``, by which time the client has given up."""
        self._seconds_max = seconds_max
        #: The deferred messages, each with its expiry time and its size in bytes.
        self.messages: deque[tuple[ForwardProposal, float, int]] = deque()
        self._bytes = 0
        #: The most recent time at which this member was known to be the leader.
        self.last_leader_at = float("-inf")

    def offer(self, core: RawNode, message: ForwardProposal, now: float) -> None:
        """Pass a forwarded proposal to the core, or queue it for later."""
        if not self.messages and self._try_submit(core, message, now):
            return
        size = _MESSAGE_BYTES + sum([len(data) for _, data in message.proposals])
        if self._bytes + size <= DEFERRED_BYTES_MAX:
            self.messages.append((message, now + self._seconds_max, size))
            self._bytes += size

    def advance(self, core: RawNode, now: float) -> None:
        """Pass queued proposals to the core until it stops accepting them."""
        while self.messages:
            message, expires, size = self.messages[0]
            if now < expires and not self._try_submit(core, message, now):
                return
            self.messages.popleft()
            self._bytes -= size

    def _try_submit(self, core: RawNode, message: ForwardProposal, now: float) -> bool:
        """Try to pass a message to the core. Return False if it was rejected and should be retried."""
        refusal = core.step_forwarded(message)
        if refusal is None:
            return True
        if core.is_leader:
            return refusal is not RefusalReason.TRANSFERRING and not refusal.is_too_many_requests
        return (
            type(message) is BoundProposal
            or now >= self.last_leader_at + self._seconds_max
            or core.propose(message.proposals) is None
        )
