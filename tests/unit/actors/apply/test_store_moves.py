"""Moves a real store between memory and disk while the test controls the time and the machine's free memory."""

import os
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.waiting import wait_until
from zetcd.actors.apply.background_work import BackgroundWork
from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.actors.apply.store_moves import StoreMoves
from zetcd.actors.apply.store_opening import open_store
from zetcd.actors.apply.store_return import WAIT_SECONDS_MAX, WAIT_SECONDS_MIN, ReturnRule
from zetcd.actors.apply_actor import open_applier
from zetcd.config import Config
from zetcd.config.sections import MIB, ApplyConfig
from zetcd.core.mvcc.backend import Table
from zetcd.runtime.clock import SystemClock
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.memory_budget import Budget
from zetcd.runtime.lmdb.memory_directory import default_bases, with_memory_directory
from zetcd.runtime.lmdb.placement import MemoryPlacement, note_refusal
from zetcd.runtime.lmdb.places import Places
from zetcd.runtime.processes.memory import Memory


class Member:
    """The parts of an apply actor that move its store. The store needs a little over 16 MiB of free memory."""

    def __init__(self, config, proc):
        self.config, self._proc, self.now = config, proc, 0.0
        self.set_free(8000)
        self.start()
        self.grow(b"first", 2)

    def start(self):
        config = self.config
        self.placement = MemoryPlacement(config, Places.of(config), Memory(self._proc, self._proc))
        self.store = DefragmentableStore(
            open_store(config), Path(config.store_dir()), 64 * MIB, placement=self.placement
        )
        self.background = BackgroundWork(
            config,
            SystemClock(),
            self.store,
            open_applier(config, self.store),
            ApplyMetrics(),
            on_compacted=lambda: None,
            on_defragmented=lambda failure: self.moves.file_ended(failure, self.now),
        )
        self.moves = StoreMoves(self.store, self.placement, self.background, lambda: None)

    def close(self):
        self.store.close()

    def set_free(self, mebibytes):
        (self._proc / "meminfo").write_text(f"MemAvailable: {mebibytes << 10} kB\n")

    def grow(self, key, mebibytes):
        with self.store.write() as transaction:
            transaction.table(Table.META).put(key, os.urandom(mebibytes * MIB))

    def is_in_memory_after(self, seconds):
        """Let time pass, finish any move that starts, and return whether the store is in memory."""
        self.now += seconds
        self.moves.advance(self.now)
        while self.store.is_defragmenting:
            self.background.advance(float("inf"))
        return self.placement.places.is_in_memory()

    def stays_on_disk(self, seconds):
        return not any(self.is_in_memory_after(0.25) for _ in range(int(4 * seconds)))

    def await_return(self):
        wait_until(lambda: self.is_in_memory_after(0.25), "the store returns")


@pytest.fixture
def member(tmp_path):
    (tmp_path / "data/wal").mkdir(parents=True)
    with ExitStack() as stack:
        base = stack.enter_context(tempfile.TemporaryDirectory(dir=default_bases()[0]))
        config = Config(
            name="a",
            data_dir=f"{tmp_path}/data",
            wal_dir=f"{tmp_path}/data/wal",
            initial_cluster="a=tcp://a:1",
            apply=ApplyConfig(store_location=base),
        )
        running = stack.enter_context(with_memory_directory(config))
        yield stack.enter_context(closing(Member(running, tmp_path)))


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
    assert note_refusal(member.config)
    member.start()
    assert member.stays_on_disk(WAIT_SECONDS_MIN)
    member.await_return()
    assert note_refusal(member.config)


def test_a_store_that_fills_its_budget_is_in_memory_after_a_defragmentation(member):
    member.set_free(16)
    assert member.is_in_memory_after(1)
    member.background.begin_defragmentation()
    assert not member.is_in_memory_after(1)
    member.set_free(18)
    member.await_return()


def test_growth_is_noticed_before_the_next_timed_check(member):
    member.set_free(20)
    assert member.is_in_memory_after(1)
    member.grow(b"second", 8)
    assert not member.is_in_memory_after(0)


def test_the_wait_starts_over_after_a_dip_and_has_an_upper_bound():
    rule, roomy, exact = ReturnRule(), Budget(400, 600), Budget(300, 450)
    assert rule.is_due(300, exact, 0)
    for _ in range(2000):
        rule.evicted()
    assert not rule.is_due(300, roomy, 0)
    assert not rule.is_due(300, exact, 10)
    assert not rule.is_due(300, roomy, 20)
    assert not rule.is_due(300, roomy, 19 + WAIT_SECONDS_MAX)
    assert rule.is_due(300, roomy, 20 + WAIT_SECONDS_MAX)
