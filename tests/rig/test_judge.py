"""Checks which differences the judge calls worse, which it repeats, and which results never pass."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from tests.rig import layouts, report, table
from tests.rig.judge import RUNS_MAX, Counts, Judge, Outcome, Run, longest_pause
from tests.rig.saved import Saved
from tests.rig.systems import TREE, System


def once(**counts: int) -> Run:
    ours, theirs = Counts(60, **counts), Counts(60, failed_calls=10)
    return {"tree": outcome(ours), "etcd": outcome(theirs)}


def outcome(*strikes: Counts) -> Outcome:
    return Outcome([{"cluster": each} for each in strikes])


def decide(judge: Judge, next_run: Callable[[], Run]) -> list[Run]:
    runs = [next_run()]
    while len(runs) < RUNS_MAX and judge.is_undecided(runs, "etcd"):
        runs.append(next_run())
    return runs


def verdict(runs: list[Run], judge: Judge) -> str:
    return report.conclusion(runs, judge).partition(" (")[0]


UNFINISHED = Outcome(error="the event did not happen")
CRASHED = Outcome(outcome(Counts(60)).strikes, crashes=["apply-0 crashed"])


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([once(failed_calls=14)], "ok"),
        ([once(failed_calls=15), once(), once()], "noise"),
        ([once(failed_calls=15)] * 2, "worse than etcd"),
        ([once(surprises=1)] * 2, "worse than etcd"),
        ([once(lost_leases=1), once(ended_watches=1), once()], "noise"),
        ([once(ended_watches=1), once(), once(ended_watches=1)], "worse than etcd"),
        ([once(lost_leases=1), *[once() | {"etcd": UNFINISHED}] * 2], "worse than etcd"),
        ([once() | {"tree": UNFINISHED}, once(), once()], "repeated"),
        ([once() | {"tree": UNFINISHED}, once(), once() | {"tree": UNFINISHED}], "worse than etcd"),
        ([{"tree": UNFINISHED, "etcd": UNFINISHED}] * 3, "could not run"),
        ([once() | {"etcd": UNFINISHED}] * 3, "could not run"),
        ([once() | {"tree": CRASHED}], "crashed"),
    ],
)
def test_a_difference_is_repeated_until_it_is_decided(runs: list[Run], expected: str) -> None:
    assert decide(layouts.JUDGE, iter(runs).__next__) == runs
    assert verdict(runs, layouts.JUDGE) == expected


def kills(rng: random.Random, skipped: float) -> Outcome:
    """Return ten elections of one to two timeouts, of which the share ``skipped`` takes a second round."""
    rounds = (1 + (rng.random() < skipped) for _ in range(10))
    pauses = (1 + sum(rng.uniform(1, 2) for _ in range(each)) for each in rounds)
    return outcome(*(Counts(elections=1, pause=each) for each in pauses))


@pytest.mark.parametrize(("skipped", "flagged"), [(0.1, range(3)), (0.8, range(170, 201))])
def test_scatter_is_noise_and_a_later_election_is_not(skipped: float, flagged: range) -> None:
    rng = random.Random(1)

    def next_run() -> Run:
        return {"tree": kills(rng, skipped), "etcd": kills(rng, 0.1)}

    assert (
        sum(bool(table.JUDGE.worse(decide(table.JUDGE, next_run), "etcd")) for _ in range(200))
        in flagged
    )


@pytest.mark.parametrize(
    ("last", "ways"),
    [(Counts(ended_watches=1), ["cluster ended watches"]), (Counts(failed_calls=30), [])],
)
def test_one_bad_strike_among_many_counts_only_for_watches(last: Counts, ways: list[str]) -> None:
    run = {"tree": outcome(*[Counts()] * 7, last), "etcd": outcome(*[Counts()] * 8)}
    assert table.JUDGE.worse([run, run], "etcd") == ways


def test_the_pause_includes_both_ends_of_its_period() -> None:
    assert longest_pause([0, 11, 14, 15, 99], 10, 16) == 3
    assert longest_pause([11], 10, 16) == 5
    assert longest_pause([], 10, 16) == 6


def test_only_finished_cells_of_the_same_builds_are_resumed(tmp_path) -> None:
    source = tmp_path / "zetcd/raft.py"
    source.parent.mkdir()
    source.write_text("one")
    systems = [System("tree", {"PYTHONPATH": str(tmp_path)}), TREE]
    Saved(systems, tmp_path).store("a/done", [once()])
    Saved(systems, tmp_path).store("a/open", [once() | {"tree": UNFINISHED}])
    assert [Saved(systems, tmp_path).load(x) for x in ("a/done", "a/open")] == [[once()], []]
    source.write_text("two")
    assert not Saved(systems, tmp_path).load("a/done")


def test_thirty_layouts_cover_every_value_and_every_fault_of_three_members() -> None:
    drawn = [layouts.draw(seed) for seed in range(1, 31)]
    for row, values in layouts.ROWS.items():
        assert {getattr(each, row) for each in drawn} == set(values)
    assert len({(each.disks, each.fault) for each in drawn if each.size == 3}) == 12
    assert len({each.scenario().event.variant for each in drawn if each.fault == "slow"}) == 3
