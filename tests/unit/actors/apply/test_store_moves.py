"""Tests for when a store leaves memory and when it returns."""

import pytest

from tests.moving_store import moving_store
from zetcd.actors.apply.store_return import WAIT_SECONDS_MAX, WAIT_SECONDS_MIN, ReturnRule
from zetcd.runtime.lmdb.placement import record_tmpfs_failure
from zetcd.runtime.memory_budget import MemoryBudget


@pytest.fixture
def member(tmp_path):
    with moving_store(tmp_path, tmp_path) as found:
        yield found


def test_a_small_store_stays_while_a_neighbour_uses_the_reserve(member):
    member.set_free(450)
    assert member.is_in_memory_after(1)
    assert member.moves.wake_at() < member.now + 1


@pytest.mark.parametrize("free", [1, 10], ids=["at once", "by a copy"])
def test_an_evicted_store_returns_after_a_wait_that_grows(member, free):
    for wait in (WAIT_SECONDS_MIN, 2 * WAIT_SECONDS_MIN):
        member.set_free(free)
        assert member.stays_on_disk(1)
        assert member.moves.shortages == ("machine",)
        member.set_free(8000)
        assert member.stays_on_disk(wait)
        member.await_return()


def test_a_store_returns_after_a_refused_write(member):
    member.close()
    assert record_tmpfs_failure(member.config)
    member.start()
    assert member.stays_on_disk(WAIT_SECONDS_MIN)
    member.await_return()
    assert record_tmpfs_failure(member.config)


def test_a_store_that_fills_its_budget_is_in_memory_after_a_defragmentation(member):
    member.set_free(16)
    assert member.is_in_memory_after(1)
    member.background.begin_defragmentation()
    assert not member.is_in_memory_after(1)
    # The machine has regained the memory that the store used.
    member.set_free(18)
    member.await_return()


def test_growth_is_noticed_before_the_next_timed_check(member):
    member.set_free(20)
    assert member.is_in_memory_after(1)
    member.grow(b"second", 8)
    assert not member.is_in_memory_after(0)


def test_the_wait_starts_over_after_a_dip_and_has_an_upper_bound():
    rule, roomy, exact = ReturnRule(), MemoryBudget(400, 600), MemoryBudget(300, 450)
    assert rule.is_due(300, exact, 0)
    for _ in range(2000):
        rule.evicted()
    assert not rule.is_due(300, roomy, 0)
    assert not rule.is_due(300, exact, 10)
    assert not rule.is_due(300, roomy, 20)
    assert not rule.is_due(300, roomy, 19 + WAIT_SECONDS_MAX)
    assert rule.is_due(300, roomy, 20 + WAIT_SECONDS_MAX)
