"""Tests for the generated values and the results table of the large-store benchmark."""

from __future__ import annotations

from random import Random

import pytest
import zstandard

from bench.large_store.__main__ import (
    beside_etcd,
    costs_of,
    growth,
    manual_table,
    medians,
)
from bench.large_store.steps import Sizes, Times, churn_periods, pods

SIZES, TIMES = Sizes(*[1e6] * 5), Times(*[1.0] * 6)
ONES = costs_of(SIZES, {"loaded": TIMES})


def missed(rows) -> list[str]:
    return [row[0] for row in rows if row[-1] == "MISSED"]


@pytest.mark.slow
def test_values_shrink_as_pods_do() -> None:
    values = pods()[:100]
    assert 3.5 < sum(map(len, values)) / sum(len(zstandard.compress(each)) for each in values) < 4.5


def test_each_cost_is_held_against_its_target() -> None:
    sizes = SIZES._replace(quota=1.1e6, files=2e6, memory_max=9e6)
    ours = costs_of(sizes, {"loaded": TIMES._replace(start=1.6, restore=1.9)})
    assert missed(beside_etcd(10, ours, ONES)) == [
        "counted by the quota after loading, MB",
        "loaded: start after a power loss, s",
    ]


def test_a_store_under_churn_has_stricter_targets() -> None:
    states = ("just loaded", "under churn")
    ours = costs_of(SIZES, dict.fromkeys(states, TIMES._replace(catch_up=1.4)))
    theirs = costs_of(SIZES, dict.fromkeys(states, TIMES))
    assert missed(beside_etcd(10, ours, theirs)) == ["under churn: catch-up of a new member, s"]


def test_the_churn_is_interrupted_at_three_random_moments() -> None:
    periods = churn_periods(90, Random(1))
    assert len(set(periods)) == 3
    assert sum(periods) == pytest.approx(90)
    assert churn_periods(0, Random(1)) == []


def test_on_a_slow_disk_no_step_may_take_longer_than_etcds() -> None:
    ours = costs_of(SIZES, {"loaded": TIMES._replace(restore=1.1, put_p99=5)}, is_slow=True)
    assert missed(beside_etcd(10, ours, ONES)) == ["loaded: restore and start, s"]


def test_the_manual_shows_etcd_and_then_zetcd_without_a_target() -> None:
    ours = costs_of(SIZES, {"loaded": TIMES._replace(restore=3)})
    assert "| loaded: restore and start, s | 1.00 | 3.00 |" in manual_table({10: ours}, {10: ONES})


def test_each_cost_is_the_median_of_its_rounds() -> None:
    rounds = [{10: costs_of(SIZES, {"loaded": TIMES._replace(restore=s)})} for s in (9, 0.5, 1)]
    assert medians(rounds) == {10: ONES}


def test_times_may_grow_with_the_data_and_memory_besides_the_store_may_not() -> None:
    sizes = SIZES._replace(memory_max=9e6, heap_max=2e6)
    large = costs_of(sizes, {"loaded": TIMES._replace(start=11.9, snapshot=12.1)})
    assert missed(growth((10, 100), ONES, large)) == [
        "peak memory without the store, MB",
        "loaded: snapshot save, s",
    ]
