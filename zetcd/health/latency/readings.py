"""Derives a member's latencies and waits from successive readings of its counters.

Invariant: adding a reading of an idle member computes almost nothing. The waits are derived only when they are wanted.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from itertools import pairwise, takewhile
from typing import Final, NamedTuple

from msgspec.structs import astuple

from zetcd.common.scalars import NodeID
from zetcd.health.latency.durations import Durations
from zetcd.health.overview import CallLatency
from zetcd.messages.health import LinkWaits, Load, SlowCalls, Waits

PERIOD_SECONDS: Final = 10
#: Calls are slow if both their 99th percentile and their `Durations.typical_ms` reach this.
SLOW_MS: Final = 50
#: The number of periods that a finding is based on.
PERIODS: Final = 3
_MINUTE_READINGS: Final = 7
#: Large reads are long by nature. They count as slow only if they are repeated for this share of the time.
_LARGE_SHARE_MIN: Final = 0.2
#: How often a write needs a turn on a core in each kind of process.
_TURNS: Final = {"gateway": 2, "raft": 2, "wal": 2, "apply": 1, "peer-tls": 2}
_NONE: Final = Durations()


class Scheduling(NamedTuple):
    """The kernel's counters for a process's main thread."""

    #: The kind of process. Both kinds of gateway count as ``gateway``.
    role: str
    run_seconds: float = 0.0
    wait_seconds: float = 0.0
    turns: int = 0


class Reading(NamedTuple):
    """The values of a member's counters at one time, or their growth over a period."""

    #: The monotonic time, or the length of the period.
    seconds: float
    reads: Durations = _NONE
    large_reads: Durations = _NONE
    writes: Durations = _NONE
    syncs: Durations = _NONE
    late_ticks: Durations = _NONE
    round_trips: Mapping[NodeID, Durations] = {}
    #: The processes that a call passes through, by process id.
    processes: Mapping[int, Scheduling] = {}
    throttled_seconds: float = 0.0
    logged_bytes: float = 0.0
    batches: float = 0.0
    queued_seconds: float = 0.0
    #: The shortest round trip to each peer in the last few seconds, in milliseconds. This is not a counter.
    floors_ms: Mapping[NodeID, int] = {}
    #: Whether the member has had a leader ever since the previous reading.
    had_leader: bool = True

    def since(self, earlier: Reading) -> Reading:
        """Return the growth since an earlier reading."""
        return self._replace(
            seconds=max(0.001, self.seconds - earlier.seconds),
            reads=self.reads.since(earlier.reads),
            large_reads=self.large_reads.since(earlier.large_reads),
            writes=self.writes.since(earlier.writes),
            syncs=self.syncs.since(earlier.syncs),
            late_ticks=self.late_ticks.since(earlier.late_ticks),
            round_trips={
                peer: each.since(earlier.round_trips.get(peer, _NONE))
                for peer, each in self.round_trips.items()
            },
            processes={
                pid: Scheduling(
                    each.role,
                    each.run_seconds - old.run_seconds,
                    each.wait_seconds - old.wait_seconds,
                    each.turns - old.turns,
                )
                for pid, each in self.processes.items()
                if (old := earlier.processes.get(pid))
            },
            throttled_seconds=max(0.0, self.throttled_seconds - earlier.throttled_seconds),
            logged_bytes=max(0.0, self.logged_bytes - earlier.logged_bytes),
            batches=max(0.0, self.batches - earlier.batches),
            queued_seconds=max(0.0, self.queued_seconds - earlier.queued_seconds),
        )


class Readings:
    """A member's readings of the last minute."""

    def __init__(self) -> None:
        self._readings: deque[Reading] = deque(maxlen=_MINUTE_READINGS)
        #: For each recent period, whether it had calls, and how slow they were.
        self._periods: deque[tuple[bool, SlowCalls | None]] = deque(maxlen=PERIODS)
        #: The shortest round trip that each peer has ever had, which is its distance.
        self.best_ms: dict[NodeID, int] = {}
        self._waits: Waits | None = None
        #: The member's slow calls, or None if its latest calls were fast, or it has had none lately.
        self.slow: SlowCalls | None = None

    def add(self, reading: Reading) -> None:
        """Add the reading that ends a period."""
        if self._readings:
            self._periods.append(_judge(reading, self._readings[-1]))
        self._readings.append(reading)
        self._waits = None
        self.best_ms = {
            peer: ms for peer, ms in self.best_ms.items() if peer in reading.round_trips
        }
        self.record_floors(reading.floors_ms)
        with_calls = (slow for has_calls, slow in reversed(self._periods) if has_calls)
        streak = [each for each in takewhile(bool, with_calls) if each]
        self.slow = _combined(streak) if streak else None

    def record_floors(self, floors_ms: Mapping[NodeID, int]) -> None:
        for peer, floor_ms in floors_ms.items():
            self.best_ms[peer] = min(floor_ms, self.best_ms.get(peer, floor_ms))

    def waits(self) -> Waits:
        """Return the highest figures of the recent periods.

        The members' periods do not begin together, so a mean would understate a cause that has just begun or ended.
        """
        if self._waits is None:
            recent = list(self._readings)[-PERIODS - 1 :]
            periods = [later.since(earlier) for earlier, later in pairwise(recent)]
            loads = [astuple(_load(each)) for each in periods]
            peers = periods[-1].floors_ms if periods else {}
            self._waits = Waits(
                Load(*map(max, zip(*loads, strict=True))),
                tuple(_link(peer, periods, self.best_ms[peer]) for peer in peers),
            )
        return self._waits

    def latency(self, reading: Reading, peers: list[NodeID], needed: int) -> CallLatency:
        """Return the figures of the minute before ``reading``. A call needs an answer from ``needed`` of ``peers``."""
        minute = reading.since(self._readings[0] if self._readings else reading)
        reads, writes = minute.reads.plus(minute.large_reads), minute.writes
        trips = [minute.round_trips.get(each, _NONE) for each in peers]
        trips_ms = sorted(each.mean_ms() for each in trips if each.total)
        return CallLatency(
            read_median_ms=_shown(reads.percentile_ms(0.5), reads.total),
            read_p99_ms=_shown(reads.percentile_ms(0.99), reads.total),
            write_median_ms=_shown(writes.percentile_ms(0.5), writes.total),
            write_p99_ms=_shown(writes.percentile_ms(0.99), writes.total),
            disk_ms=_shown(minute.syncs.mean_ms(), minute.syncs.total),
            network_ms=round(trips_ms[needed - 1], 2) if 0 < needed <= len(trips_ms) else None,
            core_ms=_shown(_core_ms(minute) + _throttled_ms(minute), len(minute.processes)),
            queue_ms=_shown(1000 * minute.queued_seconds / max(1, minute.batches), minute.batches),
        )


def _shown(milliseconds: float, count: float) -> float | None:
    return round(milliseconds, 2) if count else None


def _judge(reading: Reading, earlier: Reading) -> tuple[bool, SlowCalls | None]:
    """Return whether a period had calls, and how slow they were. Waiting for an election is not slowness."""
    if not reading.had_leader:
        return True, None
    reads, writes = reading.reads.since(earlier.reads), reading.writes.since(earlier.writes)
    large = reading.large_reads.since(earlier.large_reads)
    if not (reads.counts or writes.counts or large.counts):
        return False, None
    if large.seconds < _LARGE_SHARE_MIN * (reading.seconds - earlier.seconds):
        large = _NONE
    kinds = (reads, writes, large)
    read_ms, write_ms, large_ms = times = [_slow_ms(each) for each in kinds]
    count = sum(each.count_from(SLOW_MS) for each, ms in zip(kinds, times, strict=True) if ms)
    return True, SlowCalls(1, count, read_ms, write_ms, large_ms) if any(times) else None


def _slow_ms(calls: Durations) -> int:
    typical_ms = calls.typical_ms()
    return round(typical_ms) if min(typical_ms, calls.percentile_ms(0.99)) >= SLOW_MS else 0


def _combined(streak: list[SlowCalls]) -> SlowCalls:
    """Combine slow periods, given newest first. The latest says which calls are slow, and all say how slow."""

    def median(times: list[int]) -> int:
        slow = sorted(filter(None, times))
        return slow[(len(slow) - 1) // 2] if times[0] else 0

    return SlowCalls(
        periods=len(streak),
        count=sum(each.count for each in streak),
        read_ms=median([each.read_ms for each in streak]),
        write_ms=median([each.write_ms for each in streak]),
        large_read_ms=median([each.large_read_ms for each in streak]),
    )


def _busiest(period: Reading) -> dict[str, Scheduling]:
    """Return the busiest process of each kind, because a call passes through only one gateway."""
    ordered = sorted(period.processes.values(), key=lambda each: each.run_seconds)
    return {each.role: each for each in ordered}


def _core_ms(period: Reading) -> float:
    """Return the mean time for which a write's turns on this member wait for a core."""
    return sum(
        1000 * _TURNS[role] * each.wait_seconds / max(1, each.turns)
        for role, each in _busiest(period).items()
    )


def _throttled_ms(period: Reading) -> float:
    """Return the mean pause per call, as far as the kernel has not counted it as a wait for a core."""
    calls = period.reads.plus(period.writes)
    waited = sum(each.wait_seconds for each in _busiest(period).values())
    return calls.mean_ms() * min(1.0, max(0.0, period.throttled_seconds - waited) / period.seconds)


def _load(period: Reading) -> Load:
    seconds, processes = period.seconds, _busiest(period)
    # A sync also seems slow if its process cannot run when the disk has answered.
    wal = processes.get("wal", Scheduling("wal"))
    in_syncs = min(1.0, _TURNS["wal"] * period.syncs.total / max(1, wal.turns))
    lost = in_syncs * wal.wait_seconds + period.throttled_seconds
    on_disk = max(0.0, 1 - lost / period.syncs.seconds) if period.syncs.seconds else 0.0
    return Load(
        disk_ms=period.syncs.typical_ms() * on_disk,
        core_ms=_core_ms(period),
        late_ms=period.late_ticks.typical_ms(),
        running=sum(each.run_seconds for each in processes.values()) / seconds,
        waiting=sum(each.wait_seconds for each in processes.values()) / seconds,
        throttled=min(1.0, period.throttled_seconds / seconds),
        open_reads=period.reads.seconds / seconds,
        open_large_reads=period.large_reads.seconds / seconds,
        open_writes=period.writes.seconds / seconds,
        reads=period.reads.total / seconds,
        large_reads=period.large_reads.total / seconds,
        writes=period.writes.total / seconds,
        logged_bytes=period.logged_bytes / seconds,
    )


def _link(peer: NodeID, periods: list[Reading], best_ms: int) -> LinkWaits:
    return LinkWaits(
        peer,
        best_ms=best_ms,
        floor_ms=max(each.floors_ms.get(peer, 0) for each in periods),
        typical_ms=max(each.round_trips.get(peer, _NONE).typical_ms() for each in periods),
    )
