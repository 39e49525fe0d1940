"""Feeds constructed counters to three members, and checks which cause the verdict names, if any."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest

from zetcd.health import Status, assess
from zetcd.health.latency.durations import Durations
from zetcd.health.latency.readings import Reading, Readings, Scheduling
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, Follower, MemberReport, NodeCondition
from zetcd.telemetry.metrics import DEFINITIONS, Histogram

METRICS = {
    "reads": "zetcd_gateway_call_seconds",
    "large_reads": "zetcd_gateway_call_seconds",
    "writes": "zetcd_gateway_call_seconds",
    "syncs": "etcd_disk_wal_fsync_duration_seconds",
    "late_ticks": "zetcd_raft_tick_lateness_seconds",
}
IDS = (1, 2, 3)


@dataclass(frozen=True)
class Period:
    """Ten seconds at one member. Durations map milliseconds to counts."""

    reads: dict | None = None
    large_reads: dict | None = None
    writes: dict | None = None
    syncs: dict | None = None
    late_ticks: dict | None = None
    #: The round trips to the leader, which is member 1.
    trips: dict | None = None
    #: The seconds for which each of four processes ran and waited.
    run: float = 0.02
    wait: float = 0.002
    turns: int = 500
    throttled: float = 0.0
    logged: float = 0.0
    had_leader: bool = True


def durations(metric, spans):
    histogram = Histogram.of(metric)
    for span in spans:
        for milliseconds, count in (span or {}).items():
            histogram.observe_many(milliseconds / 1000, count)
    return Durations(DEFINITIONS[metric].buckets, tuple(histogram.counts), histogram.sum)


def readings_of(periods):
    readings = Readings()
    for end in range(len(periods) + 1):
        past, last = periods[:end], periods[max(0, end - 1)]
        run, wait, turns, throttled, logged = (
            sum(getattr(each, name) for each in past)
            for name in ("run", "wait", "turns", "throttled", "logged")
        )
        roles = enumerate(("gateway", "raft", "wal", "apply"))
        trips = durations("etcd_network_peer_round_trip_time_seconds", (e.trips for e in past))
        readings.add(
            Reading(
                10.0 * end,
                **{k: durations(v, (getattr(e, k) for e in past)) for k, v in METRICS.items()},
                round_trips={1: trips},
                processes={pid: Scheduling(role, run, wait, turns) for pid, role in roles},
                throttled_seconds=throttled,
                logged_bytes=logged,
                floors_ms={1: min(last.trips or [1])},
                had_leader=last.had_leader,
            )
        )
    return readings


def verdict_of(*periods, old=()):
    """Return the verdict after the periods, each of which has a `Period` for every member."""
    reports = []
    for number in IDS:
        readings = readings_of([each[number - 1] for each in periods])
        condition = NodeCondition(slow_calls=readings.slow, waits=readings.waits())
        reports.append(
            MemberReport(
                number,
                f"m{number}",
                "0.14.0",
                leader=1,
                condition=NodeCondition() if number in old else condition,
                followers=(Follower(2), Follower(3)) if number == 1 else (),
            )
        )
    members = tuple(Member(each, f"m{each}") for each in IDS)
    return assess(ClusterView(7, reports[0], members, tuple(reports[1:]), IDS), 0)


def named(*periods, old=()):
    verdict = verdict_of(*periods, old=old)
    assert verdict.status is Status.HEALTHY
    return [(each.code, "".join(each.members)) for each in verdict.findings]


IDLE = Period()
QUIET = (IDLE,) * 3
FAST = Period(writes={2: 3000}, reads={1: 3000}, syncs={0.5: 3000}, run=1.5, wait=0.3, turns=20_000)
SLOW_DISK = Period(syncs={300: 30})
WAITS = Period(writes={320: 30}, syncs={1: 30})
FLOODED = Period(syncs={8: 500}, run=1.5, wait=2.5, turns=3000)
STARVED = Period(syncs={30: 60}, trips={1: 2, 60: 18}, late_ticks={20: 100}, run=0.05, wait=2.0)
THROTTLED = Period(syncs={1: 900, 90: 50}, trips={1: 5, 90: 15}, run=0.2, throttled=8.0)
FAR = Period(trips={80: 20}, syncs={1: 60})

CAUSES = {
    "disks of a majority": ((WAITS, SLOW_DISK, SLOW_DISK), "calls-slow-disk", "23"),
    "disks that stall": (
        (
            Period(writes={2: 2000, 1200: 200}, syncs={1: 2000, 1500: 1}),
            Period(syncs={1: 2000, 1500: 1}),
            FAST,
        ),
        "calls-slow-disk",
        "12",
    ),
    "slow disks under many writers": (
        (replace(SLOW_DISK, writes={500: 5000}, run=0.5, wait=0.5), SLOW_DISK, SLOW_DISK),
        "calls-slow-disk",
        "123",
    ),
    "slow disks on a busy machine": (
        (
            Period(writes={120: 50}, syncs={19: 50}, wait=3.5, turns=440),
            *(Period(syncs={98: 50}, wait=3.5, turns=440),) * 2,
        ),
        "calls-slow-disk",
        "23",
    ),
    "a follower's link": (
        (IDLE, Period(writes={110: 90}, trips={100: 20}), IDLE),
        "calls-slow-network",
        "21",
    ),
    "a link on a busy machine with late timers": (
        (STARVED, replace(STARVED, writes={185: 50}, trips={177: 20}, late_ticks={120: 80}), IDLE),
        "calls-slow-network",
        "21",
    ),
    "the leader's links": ((Period(writes={85: 100}), FAR, FAR), "calls-slow-network", "21"),
    "lost packets": (
        (IDLE, Period(reads={1: 300, 210: 40}, trips={1: 16, 210: 4}), IDLE),
        "calls-slow-network",
        "21",
    ),
    "neighbors": (
        (replace(STARVED, writes={150: 60}), STARVED, STARVED),
        "calls-slow-cores",
        "123",
    ),
    "neighbors that lengthen round trips": (
        (STARVED, replace(STARVED, writes={56: 100}, trips={12: 20}, syncs={1: 100}), STARVED),
        "calls-slow-cores",
        "123",
    ),
    "neighbors of many writers": (
        (replace(STARVED, writes={900: 700}, run=0.3, wait=6.0), IDLE, IDLE),
        "calls-slow-cores",
        "1",
    ),
    "a quota": (
        (replace(THROTTLED, writes={2: 900, 90: 90}), THROTTLED, IDLE),
        "calls-slow-throttled",
        "12",
    ),
    "a flood": (
        (FLOODED, replace(FLOODED, writes={200: 40_000}), FLOODED),
        "calls-slow-writes",
        "123",
    ),
    "a flood that would be too much even without neighbors": (
        (Period(writes={1300: 500}, run=0.4, wait=4.0), STARVED, STARVED),
        "calls-slow-writes",
        "1",
    ),
    "neighbors that stretch an occasional list": (
        (replace(STARVED, writes={150: 60}, large_reads={2500: 1}), IDLE, IDLE),
        "calls-slow-cores",
        "1",
    ),
    "large values": (
        tuple(Period(writes={150: 200}, syncs={90: 100}, logged=6e8) for _ in IDS),
        "calls-slow-writes",
        "1",
    ),
    "a flood of reads": (
        (IDLE, Period(reads={90: 90_000}, run=2.0), IDLE),
        "calls-slow-reads",
        "2",
    ),
    "lists": ((IDLE, Period(large_reads={400: 20}, run=1.0), IDLE), "calls-slow-reads", "2"),
    "lists that delay writes": (
        (Period(large_reads={900: 40}, writes={70: 100}, run=2.0, wait=0.5), IDLE, IDLE),
        "calls-slow-reads",
        "1",
    ),
    "nothing that is measured": ((WAITS, IDLE, IDLE), "calls-slow", ""),
    "the same, beside one follower's slow disk": ((WAITS, SLOW_DISK, IDLE), "calls-slow", ""),
    "the same, beside a starved follower": ((WAITS, IDLE, STARVED), "calls-slow", ""),
    "slow reads beside slow disks": (
        (Period(reads={300: 30}), SLOW_DISK, SLOW_DISK),
        "calls-slow",
        "",
    ),
}


@pytest.mark.parametrize(("period", "code", "members"), CAUSES.values(), ids=CAUSES)
def test_a_cause_is_named_until_it_is_gone(period, code, members):
    assert named(QUIET, period) == []
    before = (QUIET, period, period, period)
    assert named(*before) == [(code, members)]
    assert named(*before, (FAST,) * 3) == []
    assert named(*before, QUIET) == [(code, members)] * (code != "calls-slow")
    assert named(*before, QUIET, QUIET) == []


HARMLESS = {
    "idle": QUIET,
    "under load": (FAST,) * 3,
    "rare hiccups": (replace(FAST, writes={2: 3000, 400: 20}), FAST, FAST),
    "one slow call now and then": (Period(writes={200: 1}), IDLE, IDLE),
    "one follower's slow disk": (FAST, replace(FAST, syncs={300: 30}), FAST),
    "one distant follower": (FAST, FAR, FAST),
    "a starved follower without clients": (FAST, STARVED, FAST),
    "an occasional list": (replace(FAST, large_reads={800: 2}), FAST, FAST),
    "elections": (Period(writes={3000: 50}, had_leader=False), IDLE, IDLE),
    "moderate distance": (Period(writes={85: 100}), FAR, FAR),
}


@pytest.mark.parametrize("period", HARMLESS.values(), ids=HARMLESS)
def test_there_is_no_note_about(period):
    assert named(period, period) == []
    assert [each for each in named(period, period, period) if each[0] != "calls-slow"] == []


def test_members_that_have_always_been_distant_are_not_called_faulty():
    period = (IDLE, replace(FAR, writes={165: 60}), FAR)
    assert named(period, period, period) == [("calls-slow-distance", "21")]


def test_distance_does_not_hide_a_flood():
    far = replace(FLOODED, trips={80: 20})
    period = (FLOODED, replace(far, writes={380: 40_000}), far)
    assert named(period, period) == [("calls-slow-writes", "123")]


@pytest.mark.parametrize("wait", [0.1, 1.5])
@pytest.mark.parametrize(
    ("read_ms", "code"), [(165, "calls-slow-distance"), (600, "calls-slow-reads")]
)
@pytest.mark.parametrize("place", [0, 1])
def test_two_round_trips_for_each_of_many_reads_are_no_flood(place, read_ms, code, wait):
    period = [IDLE, FAR, FAR]
    period[place] = replace(period[place], reads={read_ms: 22_000}, run=1.2, wait=wait, turns=9000)
    assert [each for each, _ in named(period, period, period)] == [code]


def test_a_member_that_reports_no_waits_is_not_blamed():
    period = (WAITS, SLOW_DISK, SLOW_DISK)
    assert named(period, period, period, old=(2,)) == [("calls-slow", "")]


@pytest.mark.parametrize("syncs", [{}, {3: 10}])
def test_a_process_may_be_missing_from_a_reading(syncs):
    readings = Readings()
    readings.add(Reading(0.0, syncs=durations(METRICS["syncs"], [syncs])))
    readings.add(Reading(10.0))
    assert readings.waits().load.disk_ms == 0


def test_the_overview_has_the_percentiles_and_the_mean_waits_of_a_minute():
    period = Period(writes={4: 970, 300: 30}, syncs={3: 10}, trips={20: 20}, wait=0.5)
    ended = readings_of([period] * 7)._readings[-1]
    latency = readings_of([period] * 6).latency(ended, [1], 1)
    assert latency.read_median_ms is None
    assert latency.write_median_ms == pytest.approx(4, rel=0.25)
    assert latency.write_p99_ms == pytest.approx(300, rel=0.25)
    assert (latency.disk_ms, latency.network_ms, latency.core_ms) == (3, 20, 7)


def test_a_restarted_process_adds_no_durations():
    assert Durations((1.0,), (2, 0), 1.0).since(Durations((1.0,), (5, 0), 2.0)).total == 0
