"""Tests for the memory budget. All sizes in the tables are in MiB."""

import pytest

from zetcd.config import Config
from zetcd.config.sections import MIB, RaftConfig, WalConfig
from zetcd.runtime.memory_budget import budget_of, fit_batches, usable_space, wal_window_bytes


def budget(free, tmpfs=1 << 20):
    return budget_of(free_bytes=free * MIB, reserved_bytes=512 * MIB, tmpfs_bytes=tmpfs * MIB)


@pytest.mark.parametrize(
    ("free", "tmpfs", "soft", "hard", "uses_reserve"),
    [
        (8000, 64, 32, 48, False),
        (2012, 4000, 500, 750, False),
        (450, 4000, 32, 64, True),
        (128, 64, 16, 32, True),
        (16, 64, 2, 4, True),
        (-1, 64, 0, 0, False),
    ],
)
def test_only_a_small_store_uses_the_reserve(free, tmpfs, soft, hard, uses_reserve):
    assert budget(free, tmpfs) == (soft * MIB, hard * MIB, uses_reserve)


def test_members_that_share_a_limit_take_at_most_a_quarter_of_the_remaining_reserve():
    for free in range(0, 4000, 4):
        assert free - budget(free).hard_bytes / MIB >= min(free, 512) * 3 / 4


@pytest.mark.parametrize(("tmpfs", "index", "usable"), [(64, 5, 64), (64, 12, 32), (128, 30, 128)])
def test_only_a_small_tmpfs_keeps_extra_room_for_a_large_index(tmpfs, index, usable):
    assert usable_space(tmpfs * MIB, index * MIB) == usable * MIB


def test_a_copy_that_is_alone_has_the_whole_budget_and_a_second_one_needs_room_to_grow():
    found = budget(2012)
    assert found.fits_copy(500 * MIB, 0)
    assert not found.fits_copy(501 * MIB, 0)
    assert found.fits_copy(300 * MIB, 300 * MIB)
    assert not found.fits_copy(350 * MIB, 350 * MIB)


@pytest.mark.parametrize(("limit", "batch", "window"), [(256, 8, 16), (767, 8, 16), (768, 32, 32)])
def test_batches_shrink_only_under_a_small_limit(limit, batch, window):
    config = fit_batches(Config(), limit * MIB)
    assert config.wal.batch_bytes_max == config.raft.applying_bytes_max == batch * MIB
    assert wal_window_bytes(config) == window * MIB


def test_a_small_limit_keeps_a_smaller_batch_and_room_for_one_transaction():
    config = Config(raft=RaftConfig(apply_bytes_max=32 * MIB), wal=WalConfig(batch_bytes_max=MIB))
    assert fit_batches(config, 512 * MIB) == config
