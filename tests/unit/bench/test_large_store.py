"""Tests for the generated values and the results table of the large-store benchmark."""

from __future__ import annotations

import zstandard

from bench.large_store.__main__ import beside_etcd, growth, manual_table
from bench.large_store.steps import Costs, pods

ONES = Costs(*[1e6] * 4, *[1.0] * 4)


def test_values_shrink_as_pods_do() -> None:
    values = pods()[:100]
    assert 3.5 < sum(map(len, values)) / sum(len(zstandard.compress(each)) for each in values) < 4.5


def test_each_cost_is_held_against_its_target() -> None:
    ours = ONES._replace(quota_bytes=1.1e6, file_bytes=2e6, memory_bytes=9e6, restore=2.1)
    missed = [row[0] for row in beside_etcd(10, ours, ONES) if row[-1] == "MISSED"]
    assert missed == ["counted by the quota after loading, MB", "restore and start, CPU s"]


def test_the_manual_shows_etcd_and_then_zetcd_without_a_target() -> None:
    table = manual_table({10: ONES._replace(restore=3)}, {10: ONES})
    assert table.endswith(" s | 1.00 | 3.00 |")


def test_times_may_grow_with_the_data_and_memory_may_not() -> None:
    large = ONES._replace(memory_bytes=2e6, start=11.9, snapshot=12.1)
    missed = [row[0] for row in growth((10, 100), ONES, large) if row[-1] == "MISSED"]
    assert missed == ["peak memory without the page cache, MB", "snapshot, CPU s"]
