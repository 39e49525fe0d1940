"""Batches proposals for the raft core, so that each peer receives them in one message.

A local proposal that the link to the leader does not accept is retried, and later ones wait behind it. A proposal that
the link has accepted may have arrived, so it is never sent again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from zetcd.actors.raft.deferred import DeferredProposals
from zetcd.actors.raft.setting import error_number
from zetcd.config import Config
from zetcd.core.raft.raw_node import RawNode
from zetcd.errors import NoLeader
from zetcd.messages.node import Propose, ProposeRefused
from zetcd.messages.raft import ForwardProposal
from zetcd.runtime.mailbox import Address, Mailbox


class Proposals:
    """Collects the proposals received in one event loop iteration, and passes them to the core as a batch."""

    def __init__(self, mailbox: Mailbox, config: Config) -> None:
        self._mailbox = mailbox
        #: The approximate maximum number of proposal bytes passed to the core in one call.
        self._group_bytes_max = config.raft.append_bytes_max
        self.deferred = DeferredProposals(config.request_timeout_seconds())
        #: Proposals from local actors, paired with their senders, in arrival order.
        self._own: list[tuple[Address, Propose]] = []
        #: Proposals forwarded by followers, in arrival order.
        self._forwarded: list[ForwardProposal] = []
        #: The local proposals that the core has forwarded in this iteration, but that the link has not accepted.
        self._unsent: list[tuple[Address, Propose]] = []
        self._has_send_failed = False
        self._retry_seconds = config.raft_tick_seconds()
        self._retry_at = 0.0
        self._blocked_seconds_max = config.election_timeout / 1000
        #: The time since which the link has accepted no proposal, or infinity if none is waiting for it.
        self._blocked_since = float("inf")

    @property
    def is_blocked(self) -> bool:
        """Whether proposals are still waiting for the link at the end of an iteration."""
        return bool(self._own)

    def add(self, sender: Address, proposal: Propose) -> None:
        """Queue a proposal from a local actor."""
        self._own.append((sender, proposal))

    def add_forwarded(self, message: ForwardProposal) -> None:
        """Queue proposals forwarded by a follower. To the core, the added delay looks like network latency."""
        self._forwarded.append(message)

    def forget(self, neighbour: Address) -> None:
        """Drop any proposals made by a previous incarnation of ``neighbour``."""
        self._own = [each for each in self._own if each[0] != neighbour]
        self._unsent = [each for each in self._unsent if each[0] != neighbour]

    def advance(self, core: RawNode, now: float) -> None:
        """Pass the deferred proposals to the core, followed by the newly received ones."""
        if self.deferred.messages:
            self.deferred.advance(core, now)
        if core.is_leader:
            self.deferred.last_leader_at = now
        if self._own or self._forwarded:
            self.flush(core, now)

    def flush(self, core: RawNode, now: float) -> None:
        """Pass all queued proposals to the core, in as few calls as possible.

        A follower forwards each group of proposals in a single frame. A group always fits, because
        `peer-frame-bytes-max` leaves room for ``append-bytes-max`` plus one additional batch.
        """
        for message in self._forwarded:
            self.deferred.offer(core, message, now)
        self._forwarded.clear()
        if now < self._retry_at:
            return
        proposals, self._own = self._own, []
        group: list[tuple[Address, Propose]] = []
        size = 0
        for each in proposals:
            if group and (
                size >= self._group_bytes_max or each[1].bound_term != group[0][1].bound_term
            ):
                self._propose(core, group)
                group, size = [], 0
            group.append(each)
            size += len(each[1].data)
        if group:
            self._propose(core, group)

    def _propose(self, core: RawNode, group: Sequence[tuple[Address, Propose]]) -> None:
        entries = [(proposal.entry_type, proposal.data) for _, proposal in group]
        refusal = core.propose(entries, group[0][1].bound_term)
        if refusal is not None:
            self._refuse(group, error_number(refusal))
        elif not core.is_leader:
            self._unsent.extend(group)

    def _refuse(self, group: Sequence[tuple[Address, Propose]], error: int) -> None:
        for sender, proposal in group:
            self._mailbox.send(sender, ProposeRefused(proposal.batch_id, error))

    def forward(self, message: ForwardProposal, send: Callable[[ForwardProposal], bool]) -> None:
        """Send the core's message to the leader, unless it would overtake one that could not be sent."""
        if self._has_send_failed or not send(message):
            self._has_send_failed = True
            return
        # A payload contains its origin and batch id, so it identifies its proposal.
        sent = [data for _, data in message.proposals]
        self._unsent = [each for each in self._unsent if each[1].data not in sent]
        self._blocked_since = float("inf")

    def finish_iteration(self, now: float) -> None:
        """Queue the unsent proposals again. If the link stays down, refuse them, so that clients can go elsewhere."""
        self._has_send_failed = False
        if self._unsent:
            self._blocked_since = min(self._blocked_since, now)
            if now - self._blocked_since < self._blocked_seconds_max:
                self._own = self._unsent + self._own
                self._retry_at = now + self._retry_seconds
            else:
                self._refuse(self._unsent, NoLeader.number)
            self._unsent = []
        if not self._own:
            self._blocked_since = float("inf")
