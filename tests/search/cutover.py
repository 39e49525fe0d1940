"""Explores every ordering of events in a cutover, using the real command and member cores.

python -m tests.search.cutover      with the long bounds

A command can start at any time, and replicators can act on arbitrarily stale reads. A request that times out may arrive
later or not at all. Members may be slow to see changes to their cluster's role record. A crashed process is modeled as
one that takes no more steps, so every state is also checked with all processes crashed.
"""

from __future__ import annotations

import sys
import time
from collections import deque
from functools import cache
from typing import NamedTuple

from zetcd.core.standby import ClientMode, client_mode, switch, unconfirmed
from zetcd.messages.cluster import Member
from zetcd.messages.standby import Outcome, Phase, StandbyRecord, StandbyStatus, SwitchRequest
from zetcd.messages.standby import SwitchAction as Action
from zetcd.standby import cutover
from zetcd.standby.cutover import CutoverStep, LiftFence, SourceState


class Bounds(NamedTuple):
    from_etcd: bool
    commands: int = 2
    members: int = 1
    writes: int = 1
    #: The maximum number of requests that time out but remain in flight.
    late: int = 1


#: The bounds used in CI: either one command with writes and delayed requests, or two commands without them.
SHORT = [
    bounds
    for from_etcd in (True, False)
    for bounds in (Bounds(from_etcd, commands=1), Bounds(from_etcd, writes=0, late=0))
]
LONG = [
    Bounds(from_etcd=True, members=2),
    Bounds(from_etcd=True, late=2),
    Bounds(from_etcd=False),
]


class Cluster(NamedTuple):
    """The state of one cluster, whose id is its index in `World.clusters`."""

    #: The role record, or None for an etcd cluster.
    record: StandbyRecord | None
    #: Each member's view of the role record.
    known: tuple[StandbyRecord, ...] = ()
    revision: int = 1
    alarms: frozenset[int] = frozenset()

    @property
    def takes_writes(self):
        return not self.alarms if self.record is None else _is_serving(self.record)

    @property
    def is_standby(self):
        return self.record is not None and self.record.is_standby


class World(NamedTuple):
    clusters: tuple[Cluster, Cluster]
    #: The remaining budget for each bounded event.
    left: Bounds
    #: The running commands, each paired with the cluster that it runs on.
    commands: frozenset[tuple[int, cutover.Attempt]] = frozenset()
    #: The cluster on which a replicator or a finished command is resolving an attempt, and the remaining actions.
    settling: tuple[int, tuple] = (0, ())
    #: Delayed requests, each paired with its destination cluster. An integer stands for a request to set the fence for
    #: that attempt.
    late: frozenset[tuple[int, object]] = frozenset()

    def having(self, at, cluster):
        return self._replace(
            clusters=(cluster, self.clusters[1]) if at == 0 else (self.clusters[0], cluster)
        )

    def using(self, bound):
        return self._replace(left=self.left._replace(**{bound: getattr(self.left, bound) - 1}))


def _is_serving(record):
    return not record.is_standby and record.phase is Phase.OPEN


def first_world(bounds):
    primary, standby = StandbyRecord(), StandbyRecord(is_standby=True, peer=0)
    source = Cluster(None) if bounds.from_etcd else Cluster(primary, (primary,) * bounds.members)
    return World((source, Cluster(standby, (standby,) * bounds.members)), bounds)


# --- cluster behavior ---------------------------------------------------------------------------------


@cache
def execute(cluster, at, request):
    """Apply a request, and return the new cluster state and the rejection reason, if any."""
    if cluster.record is None:
        if isinstance(request, LiftFence):
            return cluster._replace(alarms=cluster.alarms - {request.attempt}), ""
        raised = {request} if isinstance(request, int) else set()
        return cluster._replace(alarms=cluster.alarms | raised), ""
    if not isinstance(request, SwitchRequest):
        if cluster.is_standby:
            return cluster, "only a primary takes it over the network"
        request = cutover.zetcd_request(request, 1 - at)
    record, refusal = switch(cluster.record, request, range(len(cluster.known)), cluster.revision)
    return cluster._replace(record=record), refusal


@cache
def source_state(cluster):
    record = cluster.record
    if record is None:
        return SourceState(cluster.revision, tuple(sorted(cluster.alarms)))
    if record.is_standby:
        return SourceState(cluster.revision, obstacles=("it is a standby",))
    fences = (record.attempt,) if record.phase is Phase.HELD else ()
    missing = tuple(map(str, unconfirmed(record, range(len(cluster.known)))))
    return SourceState(cluster.revision, fences, (), record.attempt, missing)


@cache
def status(cluster, refusal):
    outcome = Outcome.REFUSED if refusal else Outcome.DONE
    members = tuple(Member(each) for each in range(len(cluster.known)))
    return StandbyStatus(outcome, refusal, cluster.record, cluster.revision, 0, 0, 0, 0, members)


def deliver(world, to, request):
    return world.having(to, execute(world.clusters[to], to, request)[0])


def learn(world, at, member):
    """Let a member apply the rest of its log and, if the cluster is on hold, confirm the hold."""
    cluster = world.clusters[at]
    record = cluster.record
    if record.phase is Phase.HELD:
        confirm = SwitchRequest(Action.CONFIRM, record.attempt, record.peer, 0, member)
        cluster = execute(cluster, at, confirm)[0]
    # Drop the record's other fields, which do not affect how a member handles clients.
    seen = StandbyRecord(record.is_standby, 0, 0, record.phase, revision=min(record.revision, 1))
    known = (*cluster.known[:member], seen, *cluster.known[member + 1 :])
    return world.having(at, cluster._replace(known=known))


def replay(world, at):
    cluster = world.clusters[at]
    if cluster.is_standby and cluster.revision < world.clusters[1 - at].revision:
        return world.having(at, cluster._replace(revision=cluster.revision + 1))
    return world


# --- command and replicator behavior ------------------------------------------------------------------


def request_of(at, attempt):
    """Return the target cluster and the request for the current step, or None if the step is read-only."""
    if attempt.step in (CutoverStep.HOLD, CutoverStep.PROMOTE):
        return at, attempt.switch()
    return (1 - at, attempt.number) if attempt.step is CutoverStep.FENCE else None


def take_step(world, at, attempt):
    refusal = ""
    if sent := request_of(at, attempt):
        cluster, refusal = execute(world.clusters[sent[0]], *sent)
        world = world.having(sent[0], cluster)
    if attempt.step in (CutoverStep.FENCE, CutoverStep.VERIFY):
        return world, attempt.after(source_state(world.clusters[1 - at]))
    return world, attempt.after(status(world.clusters[at], refusal))


def begin(world, at):
    """Return the attempt that a command would start if its preliminary checks ran now."""
    return cutover.begin(world.clusters[at].record, source_state(world.clusters[1 - at]))


def addressed(at, action):
    return at if isinstance(action, SwitchRequest) else 1 - at, action


class Search:
    """Visits every state within the bounds. On a violation, `run` fails with the events that led to it."""

    def __init__(self, bounds, settle=cutover.settle):
        self._bounds, self._settle = bounds, settle
        self._finished = set()
        #: The number of states in which cluster 0 and cluster 1, respectively, have been promoted.
        self.promoted = [0, 0]

    def run(self):
        """Run the search and return the number of states visited."""
        first = first_world(self._bounds)
        parents, waiting = {first: None}, deque([first])
        while waiting:
            world = waiting.popleft()
            try:
                self._check(world)
            except AssertionError as error:
                while parents[world] is not None:
                    world, event = parents[world]
                    error.add_note(f"after {event}")
                raise
            for event, after in self._events(world):
                if after not in parents:
                    parents[after] = world, event
                    waiting.append(after)
        return len(parents)

    def _events(self, world):
        for at, cluster in enumerate(world.clusters):
            if world.left.writes and cluster.takes_writes:
                written = cluster._replace(revision=cluster.revision + 1)
                yield ("write", at), world.having(at, written).using("writes")
            for member in range(len(cluster.known)):
                yield ("learn", at, member), learn(world, at, member)
            if cluster.record is not None:
                yield ("replay", at), replay(world, at)
                yield from self._beginnings(world, at)
        for sent in world.late:
            yield ("arrival", sent), deliver(world._replace(late=world.late - {sent}), *sent)
        for command in world.commands:
            yield from self._steps(world._replace(commands=world.commands - {command}), *command)
        at, actions = world.settling
        if actions:
            sent, idle = addressed(at, actions[0]), world._replace(settling=(0, ()))
            rest = world._replace(settling=(at, actions[1:])) if actions[1:] else idle
            yield ("settling", sent), deliver(rest, *sent)
            yield from self._time_out(idle, sent)

    def _beginnings(self, world, at):
        if world.left.commands and (attempt := begin(world, at)):
            commands = world.commands | {(at, attempt)}
            yield ("command", at), world._replace(commands=commands).using("commands")
        if not world.settling[1]:
            # A replicator's view of the fences can be arbitrarily stale, so try every fence that may ever have existed.
            record = world.clusters[at].record
            for fence in range(self._bounds.commands - world.left.commands + 1):
                if actions := self._settle(record, (fence,) if fence else (), record.attempt):
                    yield ("decision", at, actions), world._replace(settling=(at, actions))

    def _steps(self, world, at, attempt):
        after, advanced = take_step(world, at, attempt)
        if advanced.step is not CutoverStep.END:
            advanced = cutover.Attempt(
                advanced.number, advanced.source, advanced.step, advanced.last
            )
            after = after._replace(commands=after.commands | {(at, advanced)})
        yield (attempt.step.name, attempt.number), after
        if sent := request_of(at, attempt):
            yield from self._time_out(world, sent)

    def _time_out(self, world, sent):
        if world.left.late:
            yield ("time-out", sent), world._replace(late=world.late | {sent}).using("late")

    # --- invariants -----------------------------------------------------------------------------------

    def _check(self, world):
        self._check_safety(world)
        for at, cluster in enumerate(world.clusters):
            self.promoted[at] += bool(
                cluster.takes_writes and cluster.record and cluster.record.revision
            )
        dead = World(world.clusters, self._bounds, late=world.late)
        if dead not in self._finished:
            self._finished.add(dead)
            self._check_the_end(dead)

    def _check_safety(self, world):
        source, standby = world.clusters
        served = [any(map(_is_serving, each.known)) for each in world.clusters]
        if source.record is None:
            served[0] = any(
                client_mode(each, is_current=True) is ClientMode.PASSED for each in standby.known
            )
        serving = [
            each for at, each in enumerate(world.clusters) if served[at] or each.takes_writes
        ]
        assert len(serving) <= 1, "two clusters serve"
        newest = max(source.revision, standby.revision)
        assert all(each.revision == newest for each in serving), "an acknowledged write is lost"

    def _check_the_end(self, world):
        """Check that the replicators alone leave exactly one cluster serving, and that a new cutover succeeds."""
        world = self._settled(world)
        for sent in sorted(world.late, key=repr):
            world = self._settled(deliver(world, *sent))
        source, standby = world.clusters
        assert source.takes_writes != standby.takes_writes, "no cluster serves"
        at = int(source.takes_writes)
        if world.clusters[at].record is None:
            return
        attempt = begin(world, at)
        assert attempt is not None, "the other cluster is no standby that is ready"
        for _ in range(2 * len(CutoverStep)):
            if attempt.step is not CutoverStep.END:
                world, attempt = take_step(self._caught_up(world), at, attempt)
        world = self._settled(world)
        self._check_safety(world)
        assert world.clusters[at].takes_writes, f"it cannot be finished: {attempt.reason}"

    def _settled(self, world):
        for _ in range(3):
            for at, cluster in enumerate(world.clusters):
                if (record := world.clusters[at].record) is not None and cluster.known:
                    fences = source_state(world.clusters[1 - at]).fences
                    for action in self._settle(record, fences, record.attempt):
                        world = deliver(world, *addressed(at, action))
        return self._caught_up(world)

    def _caught_up(self, world):
        for at, cluster in enumerate(world.clusters):
            for member in range(len(cluster.known)):
                world = learn(world, at, member)
            for _ in range(self._bounds.writes):
                world = replay(world, at)
        return world


def main():
    for bounds in LONG:
        started = time.process_time()
        states = Search(bounds).run()
        print(
            f"cutover: {bounds}\n    {states} states, {time.process_time() - started:.0f} s of CPU",
            flush=True,
        )
    return 0


if __name__ == "__main__":
    sys.exit(main())
