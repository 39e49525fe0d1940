"""Tests for the parts of the overview other than the verdict: events, data points and the slow process."""

from __future__ import annotations

import pytest

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.health import assess
from zetcd.health.overview import (
    ArchiveStatus,
    CallLatency,
    Event,
    MemberDetails,
    Overview,
    ProcessInfo,
    TimelinePoint,
)
from zetcd.health.overview.events import EVENTS_MAX, Events
from zetcd.health.overview.text import overview_text
from zetcd.health.overview.timeline import Sample, Timeline, Total, with_metrics

THREE = "a leader\nb\nc"


def events_of(*steps):
    """Return the events in chronological order, omitting the startup and first leader events."""
    events = Events("a", 0)
    for second, text in ((0, THREE), *steps):
        events.record_view(view_of(described(text)), second)
    return [(each.time, each.text) for each in events.newest_first()][::-1][2:]


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([(1, THREE)], []),
        ([(1, f"{THREE} down"), (2, THREE)], []),
        (
            [(1, f"{THREE} down"), (4, f"{THREE} down"), (8, f"{THREE} down"), (9, THREE)],
            [(1, "c stopped responding."), (9, "c is responding again.")],
        ),
        (
            [(1, f"{THREE} alarm=NOSPACE"), (2, THREE)],
            [(1, "The NOSPACE alarm is now on."), (2, "The NOSPACE alarm is now off.")],
        ),
        (
            [(1, f"{THREE}\nd learner unstarted"), (9, f"{THREE}\nd"), (10, THREE)],
            [(1, "a4 was added as a learner."), (9, "d was promoted."), (10, "d was removed.")],
        ),
        ([(1, f"{THREE} restarts=1"), (2, THREE)], [(1, "The apply-0 process on c restarted.")]),
    ],
)
def test_events(steps, expected):
    assert events_of(*steps) == expected


def test_only_the_newest_events_are_kept():
    steps = [(second, f"{THREE} restarts={second}") for second in range(1, 99)]
    assert len(events_of(*steps)) == EVENTS_MAX - 2


def test_a_replay_is_no_peak_of_writes_and_a_restart_no_negative_rate():
    timeline = Timeline()
    for at, is_current, revision, reads, fsyncs in (
        (0, False, 1, 0, Total()),
        (10, True, 9_000, 50, Total()),
        (20, True, 9_020, 80, Total(0.02, 10)),
        (30, True, 9_020, 3, Total(0.02, 10)),
    ):
        timeline.add(Sample(at, is_current, revision, reads, 7, {"wal": fsyncs}), 100 + at)
    assert timeline.points(0) == (
        TimelinePoint(110, 9_000, None, 5, None, 7),
        TimelinePoint(120, 9_020, 2, 3, 2, 7),
        TimelinePoint(130, 9_020, 0, None, None, 7),
    )
    assert len(timeline.points(120)) == 1


@pytest.mark.parametrize(
    ("process", "total", "problem"),
    [
        (ProcessInfo("apply-0", "ready"), Total(2.4, 10), "apply-0 is slow: a batch takes 240 ms."),
        (ProcessInfo("apply-0", "ready"), Total(2.4, 1), ""),
        (ProcessInfo("apply-0", "ready"), Total(0.1, 10), ""),
        (ProcessInfo("apply-0", "waiting"), Total(), "apply-0 is not ready."),
        (
            ProcessInfo("watch-0", "ready", cpu_percent=97),
            Total(9, 10),
            "watch-0 is busy: it is using 97",
        ),
    ],
)
def test_which_process_is_slow(process, total, problem):
    found = with_metrics(process, {"apply": total}, None).problem
    assert (found[: len(problem)] if problem else found) == problem


def test_the_text_has_processes_archive_charts_and_events_without_control_characters():
    details = MemberDetails(
        id="a1",
        uptime_seconds=5,
        memory_bytes=0,
        connections=0,
        fsync_ms=None,
        processes=(with_metrics(ProcessInfo("gateway-0", "ready"), {}, 1),),
        archive=ArchiveStatus(3, NOW, 0, "never proved", False, ("prune",)),
        latency=CallLatency(write_median_ms=2, write_p99_ms=300, disk_ms=1.5, core_ms=0),
    )
    overview = Overview(
        time=NOW,
        verdict=assess(view_of(described("a leader")), NOW),
        details=(details,),
        points=(TimelinePoint(NOW, 1, None, 0, None, 0), TimelinePoint(NOW + 10, 2, 1, 8, None, 0)),
        events=(Event(NOW, "\x1b[2J"),),
    )
    assert "a     -      2.0 ms / 300 ms  1.5 ms  -        0.0 ms  -\n" in overview_text(overview)
    assert overview_text(overview).partition("\na:\n")[2].splitlines() == [
        "  PROCESS    STATE  RESTARTS  CPU    MEMORY   MEASURE",
        "  gateway-0  ready  0         0.0 %  0.0 MiB  1 request queued",
        "  archive  lag 3s  restorable from 2030-01-01T00:00:00Z  gaps 0  never proved  prune FAILS",
        "",
        "Activity on a since 2030-01-01T00:00:00Z:",
        "Writes      █  now 1.0/s    highest 1.0/s",
        "Reads      ▁█  now 8.0/s    highest 8.0/s",
        "Disk sync  -",
        "Store      ▁▁  now 0.0 MiB  highest 0.0 MiB",
        "",
        "Events observed by a:",
        "2030-01-01T00:00:00Z  \\x1b[2J",
    ]
