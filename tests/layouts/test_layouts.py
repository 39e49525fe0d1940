"""Runs two short comparisons with etcd, and checks the choice of layouts and the noise rule."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable
from tests.integration.devices import require_devices
from tests.layouts import report
from tests.layouts.clients import PROTOCOLS
from tests.layouts.comparison import compare, prepare
from tests.layouts.layout import ROWS, Layout, draw
from tests.layouts.verdict import (
    ETCD,
    RELEASE,
    TREE,
    Counts,
    Outcome,
    Run,
    is_incomplete,
    is_undecided,
    worse_than,
)

SHORT = {
    "hiccup": Layout("one", "disk", "all", "hiccups", seconds=4),
    "stalled-follower": Layout("three", "memory", "follower", "stalled", seconds=5),
}


@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", SHORT)
def test_clients_fare_no_worse_than_on_etcd(name: str, tmp_path: Path) -> None:
    require_devices()
    try:
        prepare((TREE, ETCD))
    except BuildUnavailable as error:
        pytest.skip(str(error))
    runs = compare(SHORT[name], (TREE, ETCD), tmp_path)
    assert not is_incomplete(runs), [each.read_text() for each in tmp_path.glob("*/*/run.log")]
    assert not worse_than(runs, ETCD), report.details(runs)
    # Clients that worked on neither system would not differ either.
    unharmed = {
        name.partition("-")[0]
        for run in runs
        for name, each in run[TREE].clients.items()
        if each.failed_calls + each.lost_leases + each.ended_watches == 0
    }
    assert unharmed.intersection(PROTOCOLS), report.details(runs)
    probes = [run[TREE].clients["probes"] for run in runs if run[TREE].clients]
    assert any(each.failed_calls < each.calls for each in probes), report.details(runs)


def test_thirty_seeds_cover_every_value_and_every_fault_of_three_members() -> None:
    layouts = [draw(seed) for seed in range(1, 31)]
    for row, values in ROWS.items():
        assert {getattr(each, row) for each in layouts} == set(values)
    assert len({(each.disks, each.fault) for each in layouts if each.size == 3}) == 12
    assert len({each.delay_seconds for each in layouts if each.fault == "slow"}) == 3


def run_with(other: str = ETCD, **counts: int) -> Run:
    ours, theirs = Counts(60, **counts), Counts(60, failed_calls=10)
    return {TREE: Outcome({"JSON-one": ours}), other: Outcome({"JSON-one": theirs})}


@pytest.mark.parametrize(
    ("runs", "conclusion"),
    [
        ([run_with(failed_calls=10)], "ok"),
        ([run_with(failed_calls=11), run_with(failed_calls=14)], "noise"),
        ([run_with(failed_calls=15)] * 2, "worse than etcd"),
        ([run_with(surprises=1)] * 2, "worse than etcd"),
        ([run_with(lost_leases=1), run_with(), run_with()], "noise"),
        ([run_with(ended_watches=1), run_with(), run_with(ended_watches=1)], "worse than etcd"),
        ([run_with() | {TREE: Outcome()}, run_with()], "a run did not finish"),
        (
            [run_with() | {TREE: Outcome({"JSON-one": Counts(60)}, oom_kills=1)}],
            "tree ran out of memory",
        ),
        ([run_with() | {ETCD: Outcome()}] * 3, "incomplete"),
    ],
)
def test_a_difference_is_repeated_until_it_is_decided(runs: list[Run], conclusion: str) -> None:
    needed = next((count for count in (1, 2) if not is_undecided(runs[:count], ETCD)), 3)
    assert needed == len(runs)
    assert report.conclusion(runs) == conclusion
    assert len(report.details(runs).splitlines()) == 1 + 2 * len(runs)


def test_the_summary_names_the_layouts_in_which_the_release_was_better() -> None:
    results = {"seed-1": [run_with(RELEASE)], "seed-2": [run_with(RELEASE, lost_leases=1)] * 2}
    listed = report.summary(results, [TREE, RELEASE]).splitlines()[-2:]
    assert listed == [f"{RELEASE} was better in 1 of 2 layouts.", "  seed-2: JSON-one lost leases"]
