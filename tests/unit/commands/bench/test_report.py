"""The verdict of `zetcd bench` claims no more than its figures show."""

import pytest

from tests.wording import mentions
from zetcd.commands.bench.report import Report, Row, conclude, row_of, text_of
from zetcd.commands.zetcdctl.put_load import Tally


def rows(system, rate, *, failed=0, limited=False, delay_ms=0):
    latency = 12.0 if rate else None
    return [
        Row(system, delay_ms, 1, 80.0, 12.0, 20.0, 0, False),
        Row(system, delay_ms, 100, rate, latency, latency, failed, limited),
    ]


def concluded(*groups, tmpfs=False, load=0.1, seconds=8.0, fsync_ms=10.0, longest=0.02):
    report = Report(
        "/disk",
        tmpfs,
        fsync_ms,
        load,
        seconds,
        {"zetcd": "1"},
        [row for each in groups for row in each],
    )
    report.record_sync(longest)
    report.record_sync(fsync_ms / 1000)
    conclude(report)
    return report


@pytest.mark.parametrize(
    ("own", "other", "verdict"),
    [
        (rows("zetcd", 3000), rows("etcd", 1000), "zetcd helps"),
        (rows("zetcd", 3000, limited=True), rows("etcd", 1000), "zetcd helps"),
        (rows("zetcd", 30), rows("etcd", 0, failed=100), "zetcd helps"),
        (rows("zetcd", 1200), rows("etcd", 1000), "etcd is about as good"),
        (rows("zetcd", 1000), rows("etcd", 1200), "etcd is about as good"),
        (rows("zetcd", 1000), rows("etcd", 3000), "etcd is better"),
        (rows("zetcd", 3000, failed=1), rows("etcd", 1000), "etcd fails fewer"),
        (
            rows("zetcd", 3000),
            rows("etcd", 1000, limited=True),
            "Choose zetcd, because it is faster",
        ),
        (
            rows("zetcd", 1000, limited=True),
            rows("etcd", 3000),
            "Choose zetcd, because it is faster",
        ),
        (
            rows("zetcd", 1000),
            rows("etcd", 1200, limited=True),
            "Choose zetcd, because it is faster",
        ),
        (rows("zetcd", 0, failed=100), rows("etcd", 0, failed=100), "Neither"),
    ],
)
def test_the_verdict_follows_the_rates_and_the_failures(own, other, verdict):
    assert text_of(concluded(own, other)).splitlines()[-1].startswith(verdict)


@pytest.mark.parametrize(
    ("other", "fsync_ms", "verdict"),
    [
        (rows("etcd", 3000, limited=True), 0.5, "Choose etcd unless"),
        ([], 0.5, "Choose zetcd only if"),
        ([], 10, "Choose zetcd, because"),
    ],
)
def test_the_disk_decides_if_the_generator_was_the_limit(other, fsync_ms, verdict):
    report = concluded(rows("zetcd", 3000, limited=True), other, fsync_ms=fsync_ms)
    assert report.verdict.startswith(verdict)


@pytest.mark.parametrize("other", [[], rows("etcd", 9000), rows("etcd", 3000, limited=True)])
def test_a_sync_of_a_second_decides_whatever_the_rates(other):
    brief, stalled = (
        concluded(rows("zetcd", 3000), other, fsync_ms=0.5, longest=each) for each in (0.999, 1.0)
    )
    assert "999 ms" in text_of(brief)
    assert not brief.verdict.startswith("Choose zetcd")
    assert stalled.verdict.startswith("Choose zetcd")
    assert mentions(stalled.verdict, "1 s", "3,000")


def test_delayed_rows_are_not_compared():
    report = concluded(rows("zetcd", 3000), rows("etcd", 1000), rows("zetcd", 500, delay_ms=100))
    assert report.ratio_to_etcd == 3
    assert mentions(report.verdict, "3,000", "1,000")


def test_without_etcd_nothing_is_said_about_it():
    report = concluded(rows("zetcd", 3000))
    assert report.ratio_to_etcd is None
    assert "etcd" not in report.verdict.replace("zetcd", "")


def test_a_busy_machine_is_noted():
    assert concluded(rows("zetcd", 3000)).notes == []
    (note,) = concluded(rows("zetcd", 3000), load=2.5).notes
    assert mentions(note, "2.5")


def test_a_load_of_only_a_few_puts_is_noted():
    (note,) = concluded(rows("zetcd", 3000), seconds=0.04).notes
    assert "--seconds" in note


def test_a_tmpfs_gets_no_verdict_on_a_disk():
    verdict = concluded(rows("zetcd", 3000), rows("etcd", 1000), tmpfs=True).verdict
    assert "tmpfs" in verdict
    assert "helps" not in verdict


@pytest.mark.parametrize(("idle_seconds", "is_limited"), [(0.1, True), (1.9, False)])
def test_a_generator_that_rarely_waits_is_named_as_the_limit(idle_seconds, is_limited):
    tally = Tally([each / 1000 for each in range(200, 0, -1)], {"timeout": 3})
    row = row_of("zetcd", 0, 100, tally, seconds=2.0, idle_seconds=idle_seconds)
    assert row == Row("zetcd", 0, 100, 100.0, 100.0, 198.0, 3, is_limited)
    text = text_of(concluded([row]))
    assert ("*100" in text, "load generator" in text) == (is_limited, is_limited)
