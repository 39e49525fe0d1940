"""Extends the cutover search with forced promotions, so that a disaster or rehearsal can occur in any state.

A replicator's step-down request can be delayed indefinitely, even until after the receiving cluster has itself been
promoted.
"""

from __future__ import annotations

from tests.search.cutover import Bounds, Search, deliver
from zetcd.core.standby import FORCED_REVISIONS
from zetcd.messages.standby import Conflict, SwitchRequest
from zetcd.messages.standby import SwitchAction as Action
from zetcd.standby import two_primaries
from zetcd.standby.two_primaries import ClusterState, claim, conflict_between


def sides_of(world):
    return [ClusterState(at, each.record, each.revision) for at, each in enumerate(world.clusters)]


def forced(world, at, *, is_rehearsal):
    """Return the state after running ``zetcd standby promote`` on a standby or on a primary that is on hold."""
    record, revision = world.clusters[at].record, world.clusters[at].revision
    for action in (Action.DEMOTE, Action.FORCE):
        world = deliver(world, at, SwitchRequest(action, record.attempt, record.peer, revision))
    raised = revision + FORCED_REVISIONS
    world = world.having(at, world.clusters[at]._replace(revision=raised))
    return world if is_rehearsal else deliver(world, at, claim(world.clusters[at].record, raised))


class DisasterSearch(Search):
    """Promotes either cluster in every cutover state, and explores all states that are reachable from there."""

    def __init__(self, step_down=two_primaries.step_down):
        super().__init__(Bounds(from_etcd=False, commands=1))
        self._step_down, self._seen = step_down, set()
        #: The number of states in which a replaced primary has become a standby.
        self.stopped = 0

    def _check(self, world):
        # The members' views of the role record are irrelevant to this search.
        clusters = tuple(each._replace(known=(None,)) for each in world.clusters)
        world = type(world)(clusters, self._bounds, late=world.late)
        for at, cluster in enumerate(clusters):
            if not cluster.takes_writes:
                rehearsal = forced(world, at, is_rehearsal=True)
                assert not self._orders(rehearsal), "a rehearsal stops a primary"
                self._visit(forced(world, at, is_rehearsal=False), at)

    def _orders(self, world):
        sides = sides_of(world)
        return [
            (at, order) for at in (0, 1) if (order := self._step_down(sides[at], sides[1 - at]))
        ]

    def _visit(self, world, new):
        if (world, new) in self._seen:
            return
        self._seen.add((world, new))
        old, orders = world.clusters[1 - new], self._orders(world)
        for each in world.clusters:
            assert each.takes_writes or not each.record.is_forced, "a promoted cluster is stopped"
        assert conflict_between(*sides_of(world)) is not Conflict.NONE, "the verdicts are silent"
        assert orders or old.is_standby or old.record.is_forced, "the old primary stays"
        self.stopped += old.is_standby and bool(old.record.revision)
        for order in orders:
            self._visit(deliver(world, *order), new)
            self._visit(world._replace(late=world.late | {order}), new)
        for sent in world.late:
            self._visit(deliver(world._replace(late=world.late - {sent}), *sent), new)
        if not old.takes_writes:
            for is_rehearsal in (True, False):
                self._visit(forced(world, 1 - new, is_rehearsal=is_rehearsal), new)
