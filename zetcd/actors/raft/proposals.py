"""The proposals that wait for the core: they form one round, and so one message to each peer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.actors.cpu_pressure import PAUSE_MAX, CpuPressure
from zetcd.actors.raft.deferred import Deferred
from zetcd.actors.raft.setting import error_number
from zetcd.config import Config
from zetcd.messages.node import Propose, ProposeRefused
from zetcd.messages.raft import ForwardProposal
from zetcd.raft.raw_node import RawNode
from zetcd.runtime.clock import Clock
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.scalars import Index

#: Longest wait of a proposal: in rounds, and in seconds for rounds that slow disks or networks make long.
_WAIT_ROUNDS_MAX: Final = 2
WAIT_SECONDS_MAX: Final = 0.015
#: Weight of the newest round in the time that a round usually takes.
_NEWEST_WEIGHT: Final = 0.25
_NEVER: Final = float("inf")


class ProposalBatching:
    """Decides when the leader lets proposals wait for each other, so that they share one round.

    A round (entries to the followers, an fdatasync and a transaction at each member) costs much more than a request in
    it. So under CPU pressure the next round waits until the last one is committed and its proposers have come back:

        A is under way, B and C arrive ──► A is committed: expect 3 ──► A's next proposal arrives: all three leave

    A proposal waits for two rounds at most. The only client is never held up: it is all that is expected.
    With free cores nothing waits, because rounds that overlap are then the faster way.
    """

    def __init__(self, clock: Clock) -> None:
        """Start without CPU pressure."""
        self._cpu_pressure = CpuPressure(clock)
        #: How long a proposal may wait; 0 = none does.
        self.wait_seconds = 0.0
        #: When the waiting proposals leave at the latest.
        self.leave_at = _NEVER
        #: Last index of the newest round, 0 = it is committed; and its number of proposals.
        self._last_index: Index = 0
        self._size = 0
        self._expected = 0
        #: One round at a time is timed: its last index (0 = none) and its start.
        self._timed_index: Index = 0
        self._timed_from = 0.0
        self._round_seconds = 0.0

    def tick(self) -> None:
        """Check the CPU pressure. The lower half of its scale does not count: waking an idle core takes time too."""
        pressure = max(0.0, 2 * self._cpu_pressure.pause_ratio() / PAUSE_MAX - 1)
        self.wait_seconds = pressure * min(WAIT_SECONDS_MAX, _WAIT_ROUNDS_MAX * self._round_seconds)

    def reset(self) -> None:
        """Forget the rounds under way: the leader has changed."""
        self.wait_seconds = 0.0
        self.leave_at = _NEVER
        self._last_index = self._timed_index = self._expected = 0

    def committed(self, index: Index, waiting: int, now: float) -> None:
        """Note the commit index, and how many proposals wait."""
        if 0 < self._timed_index <= index:
            self._timed_index = 0
            seconds = min(now - self._timed_from, WAIT_SECONDS_MAX)
            self._round_seconds += (seconds - self._round_seconds) * _NEWEST_WEIGHT
        if 0 < self._last_index <= index:
            self._last_index = 0
            self._expected = waiting + self._size

    def is_due(self, waiting: int, now: float) -> bool:
        """Return whether ``waiting`` proposals leave now; if not, they do at ``leave_at``."""
        self.leave_at = min(self.leave_at, now + self.wait_seconds)
        return now >= self.leave_at or (not self._last_index and waiting >= self._expected)

    def began(self, size: int, last_index: Index, now: float) -> None:
        """Note that ``size`` proposals have left, and that the log ends at ``last_index``."""
        self.leave_at = _NEVER
        self._last_index, self._size = last_index, size
        if not self._timed_index:
            self._timed_index, self._timed_from = last_index, now


class Proposals:
    """What was proposed since the last round. It waits until the end of the turn, or as `ProposalBatching` says."""

    def __init__(self, mailbox: Mailbox, clock: Clock, config: Config) -> None:
        """Start empty."""
        self._mailbox = mailbox
        #: About what one call of the core may hold.
        self._group_bytes_max = config.raft.append_bytes_max
        self.deferred = Deferred(config.request_timeout_seconds())
        self.batching = ProposalBatching(clock)
        #: Those of this node with their senders, and those of followers; each in order.
        self._own: list[tuple[Address, Propose]] = []
        self._forwarded: list[ForwardProposal] = []
        self._bytes = 0

    def add(self, sender: Address, proposal: Propose) -> None:
        """Take a proposal of an actor of this node."""
        self._own.append((sender, proposal))
        self._bytes += len(proposal.data)

    def add_forwarded(self, message: ForwardProposal) -> None:
        """Take the proposals of a follower. For the core it is as if the network had delayed them."""
        self._forwarded.append(message)
        for _, data in message.proposals:
            self._bytes += len(data)

    def forget(self, neighbour: Address) -> None:
        """Drop what a former incarnation of ``neighbour`` has proposed."""
        self._own = [each for each in self._own if each[0] != neighbour]

    def advance(self, core: RawNode, now: float) -> None:
        """Begin a round if it is due; one that fills a message to a peer is."""
        batching, count = self.batching, len(self._own) + len(self._forwarded)
        if self.deferred.messages:
            self.deferred.advance(core, now)
        if not core.is_leader:
            if count:
                self.hand_over(core, now)
            return
        self.deferred.led_at = now
        batching.committed(core.committed, count, now)
        if count and (batching.is_due(count, now) or self._bytes >= self._group_bytes_max):
            self.hand_over(core, now)
            batching.began(count, core.last_index, now)

    def wake_at(self) -> float:
        """Return when `advance` has something to do, infinity = never without input."""
        return self.batching.leave_at if self._own or self._forwarded else float("inf")

    def hand_over(self, core: RawNode, now: float) -> None:
        """Hand everything to the core, in as few calls as possible.

        What one call takes, a follower forwards in one frame: it must fit (`peer-frame-bytes-max`
        holds ``append-bytes-max`` and one more batch).
        """
        for message in self._forwarded:
            self.deferred.offer(core, message, now)
        self._forwarded.clear()
        proposals, self._own, self._bytes = self._own, [], 0
        group: list[tuple[Address, Propose]] = []
        size = 0
        for each in proposals:
            group.append(each)
            size += len(each[1].data)
            if size >= self._group_bytes_max:
                self._propose(core, group)
                group, size = [], 0
        if group:
            self._propose(core, group)

    def _propose(self, core: RawNode, group: Sequence[tuple[Address, Propose]]) -> None:
        refusal = core.propose([(proposal.entry_type, proposal.data) for _, proposal in group])
        if refusal is not None:
            error = error_number(refusal)
            for sender, proposal in group:
                self._mailbox.send(sender, ProposeRefused(proposal.batch_id, error))
