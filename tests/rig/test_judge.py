"""Checks which differences the judge calls worse, which it repeats, and which results never pass."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from tests.rig import layouts, report, table
from tests.rig.judge import RUNS_MAX, Counts, Judge, Outcome, Run, longest_pause
from tests.rig.run import move_cost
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


UNFINISHED = Outcome(error="the event did not happen", is_void=True)
STUCK = Outcome(error="the cluster did not recover")
CRASHED = Outcome(outcome(Counts(60)).strikes, crashes=["apply-0 crashed"])


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([once(failed_calls=14)], "ok"),
        ([once(failed_calls=15), once(), once()], "noise"),
        ([once(failed_calls=15)] * 2, "worse than etcd"),
        ([once(surprises=1)] * 2, "worse than etcd"),
        ([once(memory_kills=1)] * 2, "worse than etcd"),
        ([once() | {"tree": STUCK}, once(), once()], "worse than etcd"),
        ([{"tree": STUCK, "etcd": STUCK}, once(), once()], "repeated"),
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


@pytest.mark.parametrize(("stuck", "expected"), [(1, "repeated"), (2, "worse than etcd")])
def test_a_forgiving_judge_forgives_only_once(stuck: int, expected: str) -> None:
    runs = [once(), *[once() | {"tree": STUCK}] * stuck]
    assert verdict(runs, replace(layouts.JUDGE, forgives_once=True)) == expected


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
    ("measure", "ours", "theirs", "ways"),
    [
        ("ended_watches", [1, 1], [0, 0], ["cluster ended watches"]),
        ("memory_kills", [1, 1], [0, 0], ["cluster memory kills"]),
        ("failed_calls", [41, 41], [0, 0], ["cluster failed calls in the worst strike"]),
        ("failed_calls", [40], [0], []),
        ("lost_leases", [8, 8], [0, 0], ["cluster lost leases in the worst strike"]),
        ("elections", [9, 9], [1, 1], ["cluster elections in the worst strike"]),
        ("pause", [60, 2, 60], [2, 2, 2], ["cluster pause in the worst strike"]),
        ("pause", [60, 2, 2], [2, 2, 2], []),
        ("pause", [60, 60], [2, 30], []),
    ],
)
def test_one_bad_strike_in_a_run_counts_if_it_is_far_worse_and_recurs(
    measure: str, ours: list[int], theirs: list[int], ways: list[str]
) -> None:
    def ending(cost: int) -> Outcome:
        return outcome(*[Counts()] * 7, Counts(**{measure: cost}))

    runs = [{"tree": ending(a), "etcd": ending(b)} for a, b in zip(ours, theirs, strict=True)]
    assert decide(table.JUDGE, iter(runs).__next__) == runs
    assert table.JUDGE.worse(runs, "etcd") == ways


@pytest.mark.parametrize(("strikes", "split"), [(2, 0.1), (2, 0.5), (5, 0.3), (10, 0.5)])
def test_split_votes_seldom_make_a_system_worse_than_itself(strikes: int, split: float) -> None:
    rng = random.Random(1)

    def strike() -> Counts:
        rounds = 1
        while rng.random() < split:
            rounds += 1
        pause = 1 + sum(rng.uniform(1, 2) for _ in range(rounds))
        return Counts(60, int(5 * max(0, pause - 5)), 4 * (pause > 5), 0, 0, rounds, pause)

    def next_run() -> Run:
        return {x: outcome(*(strike() for _ in range(strikes))) for x in ("tree", "etcd")}

    flagged = [table.JUDGE.worse(decide(table.JUDGE, next_run), "etcd") for _ in range(200)]
    assert sum(map(bool, flagged)) <= 2


def test_losses_are_listed_even_if_both_systems_have_them() -> None:
    costs = {
        "leader-killed/healthy": {"JSON-all": Counts(failed_calls=3)},
        "leader-killed/distance": {"JSON-one": Counts(failed_calls=3)},
        "leader-killed/slow-syncs": {"JSON-all": Counts(lost_leases=4)},
        "large-value/healthy": {"JSON-one": Counts(failed_calls=3)},
    }
    quiet = {each.name: Counts() for each in table.CELLS["leader-killed/healthy"].clients}
    results = {
        name: [dict.fromkeys(("tree", "etcd"), Outcome([quiet | cost])), {"tree": STUCK}]
        for name, cost in costs.items()
    }
    listed = report.losses(results, {name: table.CELLS[name].spared for name in costs})
    assert [line.split() for line in listed.splitlines()[2:]] == [
        ["leader-killed/distance", "0", "3", "1"],
        ["leader-killed/slow-syncs", "4", "0", "1"],
    ]


def test_the_published_table_names_etcd_first_and_shows_who_did_not_finish() -> None:
    ours = outcome(Counts(1500, failed_calls=1200, pause=1), Counts(600, lost_leases=3, pause=2))
    row = report.published({"a/b": [{"tree": ours, "etcd": STUCK}]}).splitlines()[2]
    assert (
        row.replace("unfinished", "-")
        == "| `a/b` | 2 | - / 1,200 of 2,100 | - / 3 | - / 0 | - / 1.5 |"
    )


@pytest.mark.parametrize(("requests", "elections", "extra"), [(0, 0, 0), (1, 1, 0), (5, 9, 8)])
def test_a_move_of_the_leader_is_charged_beyond_its_one_election(
    requests: int, elections: int, extra: int
) -> None:
    notes: list[str] = []
    assert move_cost(requests, elections, 20, notes.append) == Counts(elections=extra)
    assert len(notes) == bool(extra)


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
    half = [once() | {"etcd": STUCK}]
    for repeats, kept in ((True, []), (False, half)):
        Saved(systems, tmp_path, repeats=repeats).store("a/half", half)
        assert Saved(systems, tmp_path, repeats=repeats).load("a/half") == kept
    source.write_text("two")
    assert not Saved(systems, tmp_path).load("a/done")


def test_thirty_layouts_cover_every_value_and_every_fault_of_three_members() -> None:
    drawn = [layouts.draw(seed) for seed in range(1, 31)]
    for row, values in layouts.ROWS.items():
        assert {getattr(each, row) for each in drawn} == set(values)
    assert len({(each.disks, each.fault) for each in drawn if each.size == 3}) == 12
    assert len({each.scenario().event.variant for each in drawn if each.fault == "slow"}) == 3
