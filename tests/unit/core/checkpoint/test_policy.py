"""Tests for the checkpoint policy: the documented cases, boundary conditions, and long-term write cost."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from zetcd.core.checkpoint.policy import (
    LogGrowth,
    PolicyOptions,
    is_due,
    kept_count,
    replaces_log,
    worthwhile_wait,
)

MIB = 1 << 20
OPTIONS = PolicyOptions(entries_min=10_000, log_bytes_min=64 * MIB, log_bytes_max=1024 * MIB)
EARLY = PolicyOptions(10_000, 64 * MIB, 1024 * MIB, early_bytes_min=64 * MIB, catchup_entries=5_000)


@pytest.mark.parametrize(
    ("entries", "log_mib", "live_mib", "due"),
    [
        (9_999, 200, 100, False),
        (10_000, 60, 1, False),
        (10_000, 64, 1, True),
        (10_000, 70, 1, True),
        (50_000, 255, 1024, False),
        (50_000, 256, 1024, True),
        (2_000, 1024, 1, True),
        (2_000, 1126, 1024, True),
        (2_000, 1126, 8192, False),
    ],
)
def test_entries_and_bytes_decide(entries: int, log_mib: int, live_mib: int, *, due: bool) -> None:
    growth = LogGrowth(500 + entries, 500, log_mib * MIB, 500, live_mib * MIB)
    assert is_due(growth, OPTIONS) is due


@pytest.mark.parametrize("entries", [1, 2_500, 9_999])
@pytest.mark.parametrize(
    ("copy_mib", "file_mib", "is_slow", "due_mib"),
    [
        (1, 0, False, 64),
        (900, 200, False, 225),
        (300, 300, False, 300),
        (8192, 2048, False, 2048),
        (1, 1, True, 64),
        (20, 5, True, 160),
        (900, 200, True, 1024),
    ],
)
def test_bytes_bound_the_log_however_requests_are_batched(
    entries, copy_mib, file_mib, is_slow, due_mib
):
    growth = LogGrowth(500 + entries, 500, due_mib * MIB, 500, copy_mib * MIB)
    growth = growth._replace(file_bytes=file_mib * MIB, is_disk_slow=is_slow)
    assert is_due(growth, EARLY)
    assert not is_due(growth._replace(bytes_since_mark=due_mib * MIB - 1), EARLY)


def written_mib(options, volume_mib, entries_per_mib, store_mib_max):
    """Return how much can be written before a volume is full, up to 5,000 MiB. The values do not compress."""
    files, first = [(0, 0)], 0
    for mib in range(1, 5_000):
        (marked, file_mib), copy_mib = files[-1], min(mib, store_mib_max)
        free_mib = volume_mib - (mib - first) - sum(size for _, size in files)
        if free_mib < 0:
            return mib
        index = marked * entries_per_mib
        growth = LogGrowth(
            *(mib * entries_per_mib, index, (mib - marked) * MIB, index, copy_mib * MIB),
            file_bytes=file_mib * MIB,
            first_index=first * entries_per_mib,
            free_bytes=free_mib * MIB,
        )
        if is_due(growth, options) and copy_mib <= free_mib:
            files = [*files, (mib, copy_mib)][-kept_count(0, copy_mib * MIB) :]
            first = max(0, files[0][0] - EARLY.catchup_entries // entries_per_mib)
    return 5_000


@pytest.mark.parametrize("volume_mib", [300, 800, 2_000, 4_000])
@pytest.mark.parametrize("entries_per_mib", [1, 5, 20, 100])
def test_early_checkpoints_cost_a_load_less_than_a_tenth_of_its_volume(volume_mib, entries_per_mib):
    early, late = (
        written_mib(each, volume_mib, entries_per_mib, 5_000) for each in (EARLY, OPTIONS)
    )
    assert early >= 0.9 * late


def test_early_checkpoints_keep_the_log_of_a_small_store_from_filling_its_volume():
    assert written_mib(OPTIONS, 800, 20, 50) < written_mib(EARLY, 800, 20, 50) == 5_000


def test_a_store_that_compresses_well_keeps_its_early_checkpoints_on_a_tight_volume():
    growth = LogGrowth(9_000, 8_000, 100 * MIB, 8_000, 300 * MIB, file_bytes=33 * MIB)
    growth = growth._replace(first_index=3_500, free_bytes=130 * MIB, used_bytes=60 * MIB)
    assert is_due(growth, EARLY)


def test_during_a_replay_only_the_applied_log_counts() -> None:
    """The checkpoint is followed by a million log entries that total 4 GiB."""
    replay = LogGrowth(501, 500, 4096 * MIB, 500, 1024 * MIB, last_index=1_000_500)
    assert not is_due(replay, OPTIONS)
    assert is_due(replay._replace(applied_index=100_500), OPTIONS)


@pytest.mark.parametrize(
    ("configured", "store_mib", "kept"), [(0, 128, 2), (0, 129, 1), (1, 1, 1), (3, 4096, 3)]
)
def test_a_large_store_keeps_one_checkpoint(configured: int, store_mib: int, kept: int) -> None:
    assert kept_count(configured, store_mib * MIB) == kept


def test_nothing_new_is_never_due() -> None:
    """This holds for any log size, because votes and checkpoint marks grow the log without adding entries."""
    assert not is_due(LogGrowth(500, 500, 1 << 50, 500, 1), OPTIONS)


def test_the_first_checkpoint_counts_from_the_beginning() -> None:
    assert is_due(LogGrowth(10_000, 0, 64 * MIB), OPTIONS)


def test_a_marked_checkpoint_without_its_file_is_replaced_at_once() -> None:
    """The log may start after the missing checkpoint, so the store cannot be restored until a new one exists."""
    assert is_due(LogGrowth(501, 500, 0, 0, 0), OPTIONS)
    assert is_due(LogGrowth(500, 500, 0, 400, 10), OPTIONS)
    assert not is_due(LogGrowth(499, 500, 0, 400, 10), OPTIONS)


@pytest.mark.parametrize("seed", range(5))
def test_checkpoints_write_at_most_four_times_the_log(seed: int) -> None:
    """The bound holds for entries of any size, whether the store grows, shrinks or stays the same."""
    rng = random.Random(seed)
    index = marked = log_bytes = since_mark = checkpoints = 0
    store_bytes = 0
    for _ in range(20_000):
        entries, size = rng.randint(1, 200), rng.randint(100, 4 * MIB)
        index, log_bytes, since_mark = index + entries, log_bytes + size, since_mark + size
        # A store grows by at most the amount written, and compaction may shrink it.
        store_bytes = max(0, store_bytes + rng.choice((size, size // 2, 0, -size)))
        if is_due(LogGrowth(index, marked, since_mark, marked, store_bytes), OPTIONS):
            checkpoints += store_bytes
            marked, since_mark = index, 0
    assert checkpoints > 0
    assert checkpoints <= 4 * log_bytes


PACED = replace(EARLY, write_bytes_per_second=64 * MIB, send_bytes_per_second=64 * MIB)
#: A store of 10 MiB, with 60 MiB of log after its checkpoint.
CHURNED = LogGrowth(
    applied_index=900,
    marked_index=500,
    bytes_since_mark=60 * MIB,
    checkpoint_index=500,
    copy_bytes=10 * MIB,
    file_bytes=8 * MIB,
    used_bytes=10 * MIB,
)


@pytest.mark.parametrize(
    ("changes", "waits"),
    [
        pytest.param({}, True, id="a small store under churn"),
        pytest.param({"used_bytes": 60 * MIB}, False, id="the store holds the whole log"),
        pytest.param({"used_bytes": 60 * MIB, "revision": 400_000}, True, id="small values"),
        pytest.param({"used_bytes": 2000 * MIB, "revision": 10**9}, False, id="a bump"),
        pytest.param({"bytes_since_mark": 7 * MIB, "used_bytes": MIB}, False, id="a short log"),
        pytest.param({"last_index": 5_000}, False, id="little is applied"),
        pytest.param({"checkpoint_index": 800}, False, id="a newer one awaits its mark"),
        pytest.param({"is_disk_slow": True}, False, id="a slow disk"),
        pytest.param({"free_bytes": 100 * MIB}, False, id="a nearly full disk"),
    ],
)
def test_a_new_member_waits_only_for_a_cheaper_checkpoint(changes, waits) -> None:
    assert (worthwhile_wait(CHURNED._replace(**changes), PACED) > 0) is waits


@pytest.mark.parametrize("limit", ["write_bytes_per_second", "send_bytes_per_second"])
def test_a_low_rate_limit_favors_the_log(limit: str) -> None:
    assert worthwhile_wait(CHURNED, replace(PACED, **{limit: MIB})) == 0


@pytest.mark.parametrize(
    ("changes", "replaces"),
    [
        pytest.param({}, True, id="a long log"),
        pytest.param({"file_bytes": 0}, False, id="no checkpoint"),
        pytest.param({"file_bytes": 70 * MIB}, False, id="values that do not compress"),
        pytest.param({"file_bytes": 99 * MIB, "checkpoint_revision": 10**6}, False, id="larger"),
    ],
)
def test_a_checkpoint_replaces_a_whole_log_only_if_it_is_smaller(changes, replaces) -> None:
    growth = CHURNED._replace(log_bytes=140 * MIB, first_index=1, **changes)
    assert replaces_log(growth, PACED) is replaces
