"""Changes the membership of the running cluster one step at a time, as an administrator would.

A requested change may be applied late, twice or not at all. Nodes are therefore started and stopped according to the
membership in the committed log.
"""

from __future__ import annotations

from typing import Final

from tests.simulation.invariants.durable_member import durable_log
from tests.simulation.invariants.reference import Reference
from tests.simulation.lost_disks import is_whole
from tests.simulation.node import SimulatedNode
from tests.simulation.world import World
from zetcd.common.scalars import NodeID
from zetcd.core.raft.quorum import has_majority
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.raft import ConfChange, ConfChangeType

_LOOK_SECONDS: Final = 0.1


class Membership:
    """Randomly adds learners, promotes them and removes members."""

    def __init__(
        self,
        world: World,
        nodes: list[SimulatedNode],
        reference: Reference,
    ) -> None:
        """Manage the membership of ``nodes``, some of which are not members yet."""
        self._world = world
        self._rng = world.rng("membership")
        self._nodes = nodes
        self._reference = reference
        self._pause_mean = self._rng.choice((0.2, 0.7))
        self._is_used = self._rng.random() < 0.5
        self.is_over = False

    def start(self) -> None:
        """Start tracking the membership and, in half of the runs, start changing it."""
        self._look()
        if self._is_used:
            self._world.after(1.0, self._next)

    @property
    def members(self) -> list[SimulatedNode]:
        """The current members."""
        ids = self._ids()
        return [node for node in self._nodes if node.node_id in ids]

    def _ids(self) -> tuple[NodeID, ...]:
        conf = self._reference.conf_states[1]
        return conf.voters + conf.learners

    # --- machines ---------------------------------------------------------------------------------

    def _look(self) -> None:
        """Start the nodes that have been added, and stop those that have been removed."""
        members = self.members
        for node in self._nodes:
            if node in members and not node.is_wanted:
                node.is_wanted = True
                if not node.is_up and not node.is_held:
                    node.start()
            elif members and node not in members and node.is_wanted and self._is_known_gone(node):
                node.is_wanted = False
                self._world.after(self._rng.uniform(0, 1), lambda node=node: self._stop(node))  # type: ignore[misc]
        self._world.after(_LOOK_SECONDS, self._look)

    def _is_known_gone(self, removed: SimulatedNode) -> bool:
        """Return whether a majority of the voters know that ``removed`` is no longer a member.

        Until they do, the removed member's vote may still be needed. If one of two voters is removed, the other cannot
        lead alone until it learns that the removal is committed, and a power loss could erase that knowledge.
        """
        voters = self._reference.conf_states[1].voters
        knowing = [
            node.node_id
            for node in self._nodes
            if removed.node_id not in node.applied_ids()
            and durable_log(node).hard_state.commit >= self._reference.conf_index
        ]
        return has_majority(voters, knowing)

    @staticmethod
    def _stop(node: SimulatedNode) -> None:
        if not node.is_wanted:
            node.crash(is_power_loss=False)

    # --- changes ----------------------------------------------------------------------------------

    def _next(self) -> None:
        if self.is_over:
            return
        change = self._change()
        nodes = [each for each in self._nodes if each.ports]
        if change is not None and nodes:
            self._world.note("change", f"{change.type.name} {change.node_id:x}")
            self._rng.choice(nodes).propose_change(change)
        self._world.after(self._rng.expovariate(1 / self._pause_mean), self._next)

    def _change(self) -> ConfChange | None:
        """Return the next membership change, or None if there is nothing to do."""
        conf = self._reference.conf_states[1]
        members = self.members
        # A removed member never rejoins, so neither its id nor its data is reused.
        gone = self._reference.removed_ids
        outside = [node for node in self._nodes if node not in members and node.node_id not in gone]
        draw = self._rng.random()
        voters = [node for node in members if node.node_id in conf.voters]
        if len(voters) == 2 and any(node.has_lost_disk for node in voters):
            # If one of two voters loses its disk, the other cannot tell whether a third member has joined.
            return None
        if draw < 0.4 and outside:
            return addition(ConfChangeType.ADD_LEARNER, self._rng.choice(outside))
        learners = [node for node in members if node.node_id in conf.learners]
        if not self._world.is_mild:
            # Like a real leader, do not promote a learner that is still recovering. Also skip any learner that has lost
            # its store, because it might have to be wiped when the cluster cannot afford to lose it.
            learners = [
                node for node in learners if is_whole(node) and not durable_log(node).is_recovering
            ]
        if draw < 0.8 and learners:
            learner = self._rng.choice(learners)
            learner.is_promotion_requested = True
            return addition(ConfChangeType.ADD_NODE, learner)
        if len(conf.voters) > 2 or (conf.voters and self._rng.random() < 0.2):
            removed = self._rng.choice(conf.voters)
            if self._world.is_mild or self._can_do_without(removed):
                return ConfChange(ConfChangeType.REMOVE_NODE, removed)
        return None

    def _can_do_without(self, removed: NodeID) -> bool:
        """Return whether enough of the remaining voters can vote, as a leader checks before removing a voter."""
        rest = [each for each in self._reference.conf_states[1].voters if each != removed]
        nodes = [node for node in self._nodes if node.node_id in rest]
        counting = [
            node.node_id for node in nodes if is_whole(node) and not durable_log(node).is_recovering
        ]
        return has_majority(rest, counting)


def addition(kind: ConfChangeType, node: SimulatedNode) -> ConfChange:
    """Build a membership change that adds or promotes a node.

    The change always includes the peer URLs, because the member may be removed before it is committed.
    """
    is_learner = kind is ConfChangeType.ADD_LEARNER
    member = Member(node.node_id, "", node.config.listen_peer_urls, is_learner=is_learner)
    return ConfChange(kind, node.node_id, encode(member))
