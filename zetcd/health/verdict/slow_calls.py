"""Names the largest cause of slow calls, or says that the measurements show none.

Each rule looks only at the members that the slow calls depend on: their own, the leader, and the last one that a quorum
needs. The first rule that explains the time wins. Their order matters, because one cause raises the figures of
another: a flood makes syncs longer and cores scarce, and a lack of CPU makes syncs and round trips seem longer.

Invariants
    - The finding is a note.
    - A member that reports no waits is never blamed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from zetcd.health.latency.readings import PERIODS, SLOW_MS
from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names, label, mebibytes, milliseconds
from zetcd.messages.health import LinkWaits, Load, SlowCalls

#: One slow period, or a few slow calls, may be an accident.
_PERIODS_MIN: Final = 2
_CALLS_MIN: Final = 3
#: A note that suggests no repair is worth reading only if calls take this long.
_NOTABLE_MS: Final = 100
_NO_REPAIR: Final = (codes.CALLS_SLOW, codes.CALLS_SLOW_DISTANCE)
#: The share of a call's time that one sync or round trip must take. A call often waits for the one before its own too.
_MOST: Final = 0.4
_MUCH: Final = 0.25
#: The share that the wait for a core must take. It is lower, because the threads of ZeroMQ are not measured.
_CORE_SHARE: Final = 0.15
#: The share of a write's turns on a member that a round trip needs too.
_RAFT_SHARE: Final = 2 / 7
_THROTTLED_MIN: Final = 0.1
#: With this many reads open at once, a round is nearly always in flight.
_OVERLAPPING: Final = 2
#: A quorum of this size confirms a follower's read without a further round trip.
_LEADER_AND_FOLLOWER: Final = 2
#: A flood has this many calls open at once, or keeps a member's processes running for this share of the time.
_FLOOD_CALLS: Final = 8
_FLOOD_RUNNING: Final = 0.7
#: A member is busy if its processes run, or wait to run, for this share of the time.
_BUSY: Final = 0.4
#: One that runs for less than this share of that time is starved.
_RUNNING_MIN: Final = 0.15
_FLOOD_BYTES_PER_SECOND: Final = 20 * 2**20

_TOP: Final = Step(
    "Find the busiest client, and limit it if its load is not legitimate:", "zetcdctl top"
)
_MANUAL: Final = 'See "{}" in `zetcd manual troubleshooting`.'


class _Cause(NamedTuple):
    code: str
    #: The end of the sentence that begins with the calls' duration.
    text: str
    members: tuple[MemberHealth, ...] = ()
    steps: tuple[Step, ...] = ()


class _Calls:
    """One kind of slow call at one member, and the measurements of the members that it depends on."""

    def __init__(
        self, roster: Roster, leader: MemberHealth, member: MemberHealth, slow: SlowCalls
    ) -> None:
        self.roster, self.leader, self.member, self.slow = roster, leader, member, slow
        self.is_write = slow.write_ms >= max(1, slow.read_ms / 2)
        #: How long the calls take. Large reads count only if nothing else is slow.
        self.ms = slow.write_ms if self.is_write else slow.read_ms or slow.large_read_ms
        self.is_large = not (slow.write_ms or slow.read_ms)
        self.voting = [each for each in roster.members if each.votes]

    def load(self, member: MemberHealth) -> Load:
        report = self.roster.reports.get(member.id)
        waits = report.condition.waits if report else None
        return waits.load if waits else Load()

    def total(self, measure: Callable[[Load], float]) -> float:
        """Return the sum of a measure over all members."""
        return sum(measure(self.load(each)) for each in self.roster.members)

    def link(self, member: MemberHealth) -> LinkWaits:
        """Return the round trips between a member and the leader."""
        report = self.roster.reports.get(member.id)
        waits = report.condition.waits if report else None
        links = waits.links if waits else ()
        return next((each for each in links if f"{each.id:x}" == self.leader.id), LinkWaits(0))

    def deciding(self, cost: Callable[[MemberHealth], float]) -> MemberHealth:
        """Return the last member that the cheapest quorum needs."""
        return sorted(self.voting, key=cost)[self.roster.quorum - 1]

    def worst(self, measure: Callable[[Load], float]) -> tuple[float, tuple[MemberHealth, ...]]:
        """Return the highest measure among the members that the calls need, and all members that come close to it."""

        def of(member: MemberHealth) -> float:
            return measure(self.load(member))

        value = max(map(of, (self.member, self.leader, self.deciding(of))))
        return value, tuple(each for each in self.roster.members if of(each) >= value / 2)

    def disk_ms(self, member: MemberHealth) -> float:
        return self.load(member).disk_ms if self.is_write else 0.0

    def last_to_answer(self, trip: Callable[[MemberHealth], float]) -> MemberHealth:
        """Return the member whose answer completes the quorum, if a round trip takes as long as ``trip`` says."""
        return self.deciding(lambda each: self.disk_ms(each) + trip(each))

    def late_ms(self, member: MemberHealth) -> float:
        """Return by how much the processes at the two ends of a link can lengthen a round trip."""
        return self.load(member).late_ms + self.load(self.leader).late_ms

    def floor_ms(self, member: MemberHealth) -> float:
        """Return the time that every round trip takes, without its waits for a core."""
        link = self.link(member)
        core_ms = _RAFT_SHARE * (self.load(member).core_ms + self.load(self.leader).core_ms)
        return max(link.best_ms, link.floor_ms - core_ms)

    def core_wait(self) -> tuple[float, tuple[MemberHealth, ...]]:
        """Frequent calls wait for the same share of their time as the processes, and rare ones once for each turn."""
        return self.worst(lambda each: max(each.core_ms, self.ms * min(1, each.waiting)))

    def crossed(self, trip: Callable[[MemberHealth], float]) -> tuple[float, MemberHealth]:
        """Return the time of the calls' round trips, and the member at the far end of the longest."""
        ends = (self.member, self.last_to_answer(trip))
        return sum(map(trip, ends)), max(ends, key=trip)


def slow_call_findings(roster: Roster) -> Iterator[Finding]:
    """Yield at most one note, about the member with the slowest calls that can be explained."""
    if roster.leader is None or not roster.has_quorum or roster.is_stalled:
        return
    slow = [
        _Calls(roster, roster.leader, each, found)
        for each in roster.members
        if (report := roster.reports.get(each.id))
        and (found := report.condition.slow_calls)
        and found.periods >= _PERIODS_MIN
        and found.count >= _CALLS_MIN
    ]
    slow.sort(key=lambda each: (each.is_large, -each.ms))
    causes = [
        (each, cause)
        for each in slow
        if (cause := _cause_of(each)) and (cause.code not in _NO_REPAIR or each.ms >= _NOTABLE_MS)
    ]
    if causes:
        calls, cause = min(causes, key=lambda each: each[1].code in _NO_REPAIR)
        kind = "Writes" if calls.is_write else "Large reads" if calls.is_large else "Reads"
        text = f"{kind} at {label(calls.member)} often take {milliseconds(calls.ms)}, {cause.text}."
        ids = tuple(each.id for each in cause.members)
        yield Finding(cause.code, Severity.NOTE, text, cause.steps, ids)


def _cause_of(calls: _Calls) -> _Cause | None:
    return (
        _disk_or_network(calls, max(_MOST, calls.worst(lambda each: each.core_ms)[0] / calls.ms))
        or _distant_reads(calls)
        or _quota(calls)
        or _flood(calls)
        or _large_reads(calls)
        or _disk_or_network(calls, max(_MUCH, calls.core_wait()[0] / calls.ms))
        or _cores(calls)
        or _unsteady_network(calls)
        or _unexplained(calls)
    )


def _disk_or_network(calls: _Calls, share: float) -> _Cause | None:
    disk_ms = calls.disk_ms(calls.last_to_answer(calls.floor_ms))
    network_ms, far = calls.crossed(calls.floor_ms)
    if max(disk_ms, network_ms) < share * calls.ms:
        return None
    if network_ms > disk_ms:
        link = calls.link(far)
        if calls.floor_ms(far) >= 1.5 * link.best_ms:
            return _network(calls, far, link.floor_ms)
        # Nothing can be done about distance, so it must not hide another cause.
        return _distance(calls, far) if network_ms >= 1.5 * share * calls.ms else None
    if calls.total(lambda each: each.open_writes) > 1 and (flood := _written_bytes(calls)):
        return flood
    slow = tuple(each for each in calls.voting if calls.disk_ms(each) >= disk_ms / 2)
    text = (
        f"mostly because a sync of the disk takes {milliseconds(disk_ms)} on {join_names(slow)}: "
        "give the log a faster disk, or one of its own"
    )
    return _Cause(codes.CALLS_SLOW_DISK, text, slow, (Step(_MANUAL.format("A slow disk")),))


def _network(calls: _Calls, far: MemberHealth, trip_ms: float) -> _Cause:
    text = (
        f"mostly because a round trip between {label(far)} and the leader {label(calls.leader)} takes "
        f"{milliseconds(trip_ms)}, up from {max(1, calls.link(far).best_ms)} ms: check that link for congestion and "
        "packet loss"
    )
    return _Cause(codes.CALLS_SLOW_NETWORK, text, (far, calls.leader))


def _distance(calls: _Calls, far: MemberHealth) -> _Cause:
    text = (
        f"mostly because a round trip between {label(far)} and the leader {label(calls.leader)} has always taken about "
        f"{calls.link(far).best_ms} ms: nothing is wrong if they are that far apart, and otherwise check their link"
    )
    return _Cause(codes.CALLS_SLOW_DISTANCE, text, (far, calls.leader))


def _distant_reads(calls: _Calls) -> _Cause | None:
    """Blame distance for reads that overlap, because each waits for the round before its own too."""
    if calls.is_write or calls.is_large or calls.load(calls.member).open_reads < _OVERLAPPING:
        return None
    network_ms, far = calls.crossed(lambda each: calls.link(each).best_ms)
    if calls.member != calls.leader and calls.roster.quorum <= _LEADER_AND_FOLLOWER:
        network_ms, far = calls.link(calls.member).best_ms, calls.member
    return _distance(calls, far) if 2 * network_ms >= 1.5 * _MOST * calls.ms else None


def _unsteady_network(calls: _Calls) -> _Cause | None:
    """Blame a link that delays only some messages, unless the processes at its ends were late too."""

    def trip_ms(member: MemberHealth) -> float:
        typical_ms = calls.link(member).typical_ms
        return typical_ms if typical_ms > 3 * calls.late_ms(member) else 0.0

    network_ms, far = calls.crossed(trip_ms)
    is_longer = trip_ms(far) >= 2 * calls.link(far).best_ms
    return (
        _network(calls, far, trip_ms(far)) if is_longer and network_ms >= _MOST * calls.ms else None
    )


def _quota(calls: _Calls) -> _Cause | None:
    share, members = calls.worst(lambda each: each.throttled)
    if share < _THROTTLED_MIN:
        return None
    text = (
        f"mostly because a CPU quota keeps pausing {join_names(members)}: raise or remove the CPU limit of the "
        "container or service"
    )
    return _Cause(codes.CALLS_SLOW_THROTTLED, text, members, (Step(_MANUAL.format("Slow calls")),))


def _cores(calls: _Calls) -> _Cause | None:
    wait_ms, members = calls.core_wait()
    if wait_ms < _CORE_SHARE * calls.ms:
        return None
    text = (
        f"mostly because the processes of {join_names(members)} wait for a CPU core: move other programs off the "
        "machine, or add cores"
    )
    is_crowded = calls.total(lambda each: each.open_writes + each.open_reads) >= _FLOOD_CALLS
    steps = (Step(_MANUAL.format("Slow calls")), *([_TOP] if is_crowded else []))
    return _Cause(codes.CALLS_SLOW_CORES, text, members, steps)


def _is_starved(load: Load) -> bool:
    return load.running < _RUNNING_MIN * (load.running + load.waiting)


def _own_work_ms(call_ms: float, load: Load) -> float:
    """Return how long calls would take on a busy member if it never waited for a core.

    Return 0 if the member is not busy, or if it is starved and that alone makes the calls slow.
    """
    wanted = load.running + load.waiting
    work_ms = call_ms * load.running / wanted if wanted >= _BUSY else 0.0
    return 0.0 if _is_starved(load) and work_ms < SLOW_MS else work_ms


def _flood(calls: _Calls) -> _Cause | None:
    work_ms, members = calls.worst(lambda each: _own_work_ms(calls.ms, each))
    if work_ms < SLOW_MS / 2 or calls.is_large:
        return None
    own = calls.load(calls.member)
    writes = calls.total(lambda each: each.open_writes)
    # Reads cost only the member that serves them, and each of them costs less than a write.
    if own.open_reads >= max(_FLOOD_CALLS, 2 * writes) and own.reads > own.writes:
        text = f"mostly because it cannot keep up with {own.reads:,.0f} reads a second: limit the busiest client"
        return _Cause(codes.CALLS_SLOW_READS, text, (calls.member,), (_TOP,))
    is_saturated = calls.worst(lambda each: each.running)[0] >= _FLOOD_RUNNING
    if writes < (0.5 if is_saturated else _FLOOD_CALLS) or _has_more_large_reads(calls):
        return None
    rate = calls.total(lambda each: each.writes)
    text = f"mostly because the members cannot keep up with {rate:,.0f} writes a second: limit the busiest client"
    return _written_bytes(calls) or _Cause(codes.CALLS_SLOW_WRITES, text, members, (_TOP,))


def _has_more_large_reads(calls: _Calls) -> bool:
    """Return whether large reads outweigh the writes. An open one is at work, whereas most open writes only wait."""
    large = calls.load(calls.member).open_large_reads
    return bool(calls.slow.large_read_ms) and 16 * large > calls.total(lambda e: e.open_writes)


def _written_bytes(calls: _Calls) -> _Cause | None:
    rate = calls.load(calls.leader).logged_bytes
    if rate < _FLOOD_BYTES_PER_SECOND:
        return None
    text = f"mostly because clients write {mebibytes(rate)} a second: limit the busiest client"
    return _Cause(codes.CALLS_SLOW_WRITES, text, (calls.leader,), (_TOP,))


def _large_reads(calls: _Calls) -> _Cause | None:
    load = calls.load(calls.member)
    is_costly = _own_work_ms(calls.slow.large_read_ms, load) > 0
    if _is_starved(load):
        # Starvation stretches occasional lists too.
        is_cause = is_costly and load.open_large_reads >= _BUSY
    else:
        # Those of a slow client cost little, so they do not explain other calls.
        is_cause = is_costly or calls.is_large
    if not is_cause:
        return None
    text = (
        f"{'and' if calls.is_large else 'because'} clients list many keys {60 * load.large_reads:,.0f} times "
        "a minute: make them watch instead, or limit them"
    )
    return _Cause(codes.CALLS_SLOW_READS, text, (calls.member,), (_TOP,))


def _unexplained(calls: _Calls) -> _Cause | None:
    """Admit that no cause is known, but only once the other members have measured a whole period of the slowness."""
    if calls.slow.periods < PERIODS:
        return None
    step = Step("Compare the members' waits and processes:", "zetcdctl overview")
    return _Cause(codes.CALLS_SLOW, "and the measurements do not show why", (), (step,))
