"""Explores every event ordering of a scenario breadth-first, checking the invariants after each step.

Messages and syncs are processed in the order in which they were generated. When none are left, the cluster is *quiet*.
A *lane* is either a member's disk or one of the two connections from one member to another, and any lane may stall at
any step. Messages sent on a stalled connection are queued. Whenever the cluster is quiet, one of the following can
happen:

* a stalled disk syncs, a queued message is delivered and all earlier ones are dropped, or a stalled lane resumes;
* a member times out, or a leader sends heartbeats;
* a member loses power, gets a new disk, or swaps its disk for the one that was set aside;
* a member receives a read request;
* a leader receives one of the scenario's proposals.

A `Story` limits how often each of these events can occur.
"""

from __future__ import annotations

import operator
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from tests.search.member import FOUNDED, Broken, Caused, Disk, Member, Seen, States
from zetcd.messages.raft import EntryType

#: The maximum number of steps that a cluster may take to become quiet.
_STEPS_MAX = 400


class NewDisk(NamedTuple):
    """A replacement disk for a member, which can be used at most once."""

    member: int
    disk: Disk
    lineage: str = ""
    #: Distinguishes between multiple starts from the same log.
    start: int = 0


class Story(NamedTuple):
    """A search scenario, consisting of an initial state and the search bounds."""

    #: The initial disks of members 1, 2, and so on.
    disks: tuple[Disk, ...]
    #: Setup steps that run without faults, as (member, event) pairs. An "aside" event sets the member's disk aside and,
    #: if the event includes a replacement disk, restarts the member from that disk.
    prologue: tuple = ()
    proposals: tuple[tuple[EntryType, bytes], ...] = ()
    new_disks: tuple[NewDisk, ...] = ()
    #: The maximum number of replacement disks that may be used.
    lost_disks: int = 0
    stalls: int = 0
    timeouts: int = 0
    heartbeats: int = 0
    power_losses: int = 0
    #: The maximum number of remounts. If nonzero, a replaced disk is set aside for later use.
    remounts: int = 0
    reads: int = 0
    #: Members whose lanes may stall, and members that may time out.
    stalls_of: tuple[int, ...] = (1, 2, 3)
    timeouts_of: tuple[int, ...] = (1, 2, 3)
    #: Whether writes may be lost because no member can tell that a disk copy is outdated. If so, only reads are
    #: checked.
    may_lose_writes: bool = False


class State(NamedTuple):
    """The state of a cluster after all deliverable events have been processed."""

    members: tuple[int, ...]
    #: The stalled lanes, as sorted (lane, queued events) pairs.
    stalled: tuple
    #: The number that identifies this state's `Past`.
    past: int
    left: Left


class Past(NamedTuple):
    """Facts accumulated from all earlier states."""

    #: Every entry ever committed, as (lineage, term, entry). The term is that of the first member to see the commit.
    committed: frozenset = frozenset()
    #: Every leader so far, as (lineage, term, member).
    leaders: frozenset = frozenset()
    aside: NewDisk | None = None


class Left(NamedTuple):
    """The remaining budget for each of a scenario's bounded events."""

    proposals: frozenset
    new_disks: frozenset
    lost_disks: int
    stalls: int
    timeouts: int
    heartbeats: int
    power_losses: int
    remounts: int
    reads: int


class Result(NamedTuple):
    """Statistics for a completed search."""

    quiet_states: int
    steps: int
    member_states: int


class Search:
    """An exhaustive search of one scenario."""

    def __init__(self, story: Story) -> None:
        self._story = story
        self._states = States()
        self._seen = self._states.seen
        self._steps = 0
        self._pasts = [Past()]
        self._past_numbers = {Past(): 0}
        self._reached: dict[tuple, list[Left]] = {}
        self._checked: dict[tuple, int] = {}
        self._starts: dict[tuple, tuple[int, tuple]] = {}

    def run(self) -> Result:
        """Visit every state.

        Raises:
            Broken: an invariant was violated. An exception note lists the events that led to the violation.
        """
        parents: dict[State, tuple[State, tuple] | None] = dict.fromkeys(self._after_prologue())
        frontier = deque(parents)
        while frontier:
            state = frontier.popleft()
            for action in self._actions(state):
                try:
                    for following in self._perform(state, action):
                        if self._is_new(following):
                            parents[following] = (state, action)
                            frontier.append(following)
                except AssertionError as error:
                    error.add_note(self._path(parents, state, action))
                    raise
        return Result(len(parents), self._steps, len(self._seen))

    def _is_new(self, state: State) -> bool:
        """Return True unless this cluster state was already reached with at least the same remaining budget."""
        reached = self._reached.setdefault(state[:3], [])
        if any(all(map(operator.ge, each, state.left, strict=False)) for each in reached):
            return False
        reached.append(state.left)
        return True

    def _after_prologue(self) -> list[State]:
        story = self._story
        nothing = Left(frozenset(), frozenset(), 0, 0, 0, 0, 0, 0, 0)
        state = State((), (), 0, nothing)
        queue: tuple = ()
        for node_id, disk in enumerate(story.disks, 1):
            number, caused = self._start(NewDisk(node_id, disk))
            state = state._replace(members=(*state.members, number))
            queue += caused
        if story.prologue:
            (state,) = self._settle(state, queue)
            for node_id, event in story.prologue:
                if event[0] == "aside":
                    state = self._put_aside(state, node_id, "first")
                    (state,) = self._restart(state, event[1]) if event[1:] else (state,)
                else:
                    (state,) = self._perform(state, ("event", node_id, event))
            state, queue = self._relabelled(state), ()
        left = Left(
            frozenset(range(len(story.proposals))),
            frozenset(range(len(story.new_disks))),
            *story[4:11],
        )
        return self._settle(state._replace(left=left), queue)

    def _relabelled(self, state: State) -> State:
        """Rename the prologue's lineage in ``state`` to "first", to distinguish it from later bootstraps."""
        rename = self._states.event("rename", FOUNDED, "first")
        members = tuple(self._states.after(each, rename)[0] for each in state.members)
        past = self._numbered(Past(aside=self._pasts[state.past].aside))
        return state._replace(members=members, past=self._check(members, past))

    def _put_aside(self, state: State, node_id: int, lineage: str = "") -> State:
        seen = self._seen[state.members[node_id - 1]]
        aside = NewDisk(node_id, seen.disk, lineage or _lineage_on_disk(seen), start=1)
        return state._replace(past=self._numbered(self._pasts[state.past]._replace(aside=aside)))

    # --- possible actions -----------------------------------------------------------------------

    def _actions(self, state: State) -> Iterator[tuple]:
        left = state.left
        for lane, waiting in state.stalled:
            yield ("resume", lane)
            for position in range(len(waiting)):
                yield ("release", lane, position)
        for node_id, number in enumerate(state.members, 1):
            if left.timeouts and node_id in self._story.timeouts_of:
                yield ("timeout", node_id)
            if left.power_losses:
                yield ("power loss", node_id)
            if left.reads:
                yield ("read", node_id)
            if self._seen[number].leads:
                if left.heartbeats:
                    yield ("heartbeat", node_id)
                for proposal in left.proposals:
                    yield ("propose", node_id, proposal)
        for choice in left.new_disks if left.lost_disks else ():
            yield ("lost disk", choice)
        if left.remounts and self._pasts[state.past].aside is not None:
            yield ("remount",)

    def _perform(self, state: State, action: tuple) -> list[State]:
        """Return every quiet state that ``action`` may lead to."""
        kind, left = action[0], state.left
        if kind in ("resume", "release"):
            return self._unstall(state, action)
        if kind == "lost disk":
            left = left._replace(
                new_disks=left.new_disks - {action[1]}, lost_disks=left.lost_disks - 1
            )
            new = self._story.new_disks[action[1]]
            state = self._put_aside(state, new.member) if left.remounts else state
            return self._restart(state._replace(left=left), new)
        if kind == "remount":
            old = self._pasts[state.past].aside
            left = left._replace(remounts=left.remounts - 1)
            state = self._put_aside(state, old.member) if left.remounts else state
            return self._restart(state._replace(left=left), old)
        node_id = action[1]
        if kind == "power loss":
            seen = self._seen[state.members[node_id - 1]]
            left = left._replace(power_losses=left.power_losses - 1)
            disk = NewDisk(node_id, seen.disk, _lineage_on_disk(seen))
            return self._restart(state._replace(left=left), disk)
        if kind == "propose":
            left = left._replace(proposals=left.proposals - {action[2]})
            event = ("propose", self._story.proposals[action[2]])
        elif kind == "event":
            event = action[2]
        else:
            left = left._replace(**{f"{kind}s": getattr(left, f"{kind}s") - 1})
            event = (kind,)
        return self._happen(state._replace(left=left), node_id, self._states.event(*event))

    def _unstall(self, state: State, action: tuple) -> list[State]:
        lanes = dict(state.stalled)
        lane = action[1]
        waiting = lanes.pop(lane)
        if action[0] == "resume":
            # Unlike queued messages, pending disk syncs are never dropped.
            queue = tuple((lane, each) for each in waiting if lane[0] == lane[1])
            return self._settle(state._replace(stalled=tuple(sorted(lanes.items()))), queue)
        lanes[lane] = waiting[action[2] + 1 :]
        state = state._replace(stalled=tuple(sorted(lanes.items())))
        return self._happen(state, lane[1], waiting[action[2]])

    def _restart(self, state: State, new: NewDisk) -> list[State]:
        """Restart a member from the given disk. Messages that it sent earlier may still be delivered."""
        number, caused = self._start(new)
        members = (*state.members[: new.member - 1], number, *state.members[new.member :])
        stalled = tuple(
            each for each in state.stalled if each[0] != (new.member, new.member, False)
        )
        return self._settle(
            State(members, stalled, self._check(members, state.past), state.left), caused
        )

    def _start(self, new: NewDisk) -> tuple[int, tuple]:
        if new not in self._starts:
            self._starts[new] = self._states.started(Member(*new))
        return self._starts[new]

    # --- running until the cluster is quiet -----------------------------------------------------

    def _happen(self, state: State, node_id: int, event: int) -> list[State]:
        number, caused = self._states.after(state.members[node_id - 1], event)
        members = (*state.members[: node_id - 1], number, *state.members[node_id:])
        past = self._check(members, state.past)
        return self._settle(State(members, state.stalled, past, state.left), caused)

    def _settle(self, state: State, caused: Caused) -> list[State]:
        """Return all reachable quiet states, with and without additional stalls."""
        quiet: list[State] = []
        members, past, left = state.members, state.past, state.left
        lanes, queue, after = dict(state.stalled), list(caused), self._states.after
        for position, (lane, event) in enumerate(queue):
            if position == _STEPS_MAX:
                raise Broken(f"the members still talk after {_STEPS_MAX} steps")
            if lane in lanes:
                if lanes[lane][-1:] != (event,):
                    lanes[lane] += (event,)
                continue
            if left.stalls and lane[0] in self._story.stalls_of:
                stalled = (*lanes.items(), (lane, (event,)))
                branch = State(members, stalled, past, left._replace(stalls=left.stalls - 1))
                quiet += self._settle(branch, tuple(queue[position + 1 :]))
            place = lane[1] - 1
            number, more = after(members[place], event)
            queue += more
            if number != members[place]:
                members = (*members[:place], number, *members[place + 1 :])
                past = self._check(members, past)
        self._steps += len(queue)
        return [*quiet, State(members, tuple(sorted(lanes.items())), past, left)]

    def _check(self, members: tuple[int, ...], past: int) -> int:
        """Check the invariants, and return the number of a `Past` that includes the current state."""
        number = self._checked.get((members, past))
        if number is None:
            seen, now = [self._seen[each] for each in members], self._pasts[past]
            _check_reads(seen)
            if not self._story.may_lose_writes:
                now = _checked(seen, now)
            number = self._checked[members, past] = self._numbered(now)
        return number

    def _numbered(self, past: Past) -> int:
        number = self._past_numbers.setdefault(past, len(self._pasts))
        if number == len(self._pasts):
            self._pasts.append(past)
        return number

    def _path(self, parents: dict, state: State, action: tuple) -> str:
        """Format the actions that led to a state, showing the events queued on stalled lanes before each one."""
        lines = []
        step: tuple[State, tuple] | None = (state, action)
        while step is not None:
            state, action = step
            lines.append(str(action))
            for lane, waiting in state.stalled:
                lines.append(
                    f"    stalled {lane}: {[self._states.events[each][:2][-1] for each in waiting]}"
                )
            step = parents[state]
        return "\n".join(reversed(lines))


def _lineage_on_disk(seen: Seen) -> str:
    disk = seen.disk
    is_empty = disk.life.is_recovering and disk.hard_state.term <= 1 and not disk.snapshot.index
    return "" if is_empty else seen.lineage


def _check_reads(members: list[Seen]) -> None:
    """Check that a member that is ready to serve a read has the same entries as the confirming leader."""
    for node_id, member in enumerate(members, 1):
        leader_id, term, index = member.read
        leader = members[leader_id - 1]
        is_due = 0 < index <= member.committed and leader.leads == term
        if is_due and member.log[:index] != leader.log[:index]:
            raise Broken(f"stale read: member {node_id} has other entries than its leader")


def _checked(members: list[Seen], past: Past) -> Past:
    """Check the invariants, and return the updated sets of committed entries and past leaders."""
    known = {(lineage, entry.index): (term, entry) for lineage, term, entry in past.committed}
    led = {(lineage, term): node_id for lineage, term, node_id in past.leaders}
    logs: dict[tuple, object] = {}
    for node_id, member in enumerate(members, 1):
        lineage = member.lineage
        for entry in member.log:
            if logs.setdefault((lineage, entry.index, entry.term), entry) != entry:
                raise Broken(f"log matching: two entries {entry.term}/{entry.index} differ")
            is_committed = lineage and entry.index <= member.committed
            if (
                is_committed
                and known.setdefault((lineage, entry.index), (member.term, entry))[1] != entry
            ):
                raise Broken(
                    f"committed immutable: member {node_id} commits another entry {entry.index}"
                )
        if member.leads:
            if led.setdefault((lineage, member.leads), node_id) != node_id:
                raise Broken(f"election safety: two members have led term {member.leads}")
            for (whose, index), (term, entry) in known.items():
                if whose == lineage and term < member.leads and entry not in member.log:
                    raise Broken(
                        f"leader completeness: member {node_id} leads without entry {index}"
                    )
        if member.history.divergence or (member.history.is_outdated and past.aside is None):
            raise Broken(f"member {node_id} stops counting for no reason")
        if member.must_stop and (lineage != FOUNDED or all(each[0] == FOUNDED for each in known)):
            raise Broken(f"member {node_id} of {lineage} stops for no reason")
    return Past(
        frozenset((key[0], *value) for key, value in known.items()),
        frozenset((*key, node_id) for key, node_id in led.items()),
        past.aside,
    )
