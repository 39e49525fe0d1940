"""Moves a real store between memory and disk while the test controls the time and the machine's free memory."""

import os
import tempfile
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from tests.waiting import wait_until
from zetcd.actors.apply.background_work import BackgroundWork
from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.actors.apply.store_moves import StoreMoves
from zetcd.actors.apply.store_opening import open_store
from zetcd.actors.apply_actor import open_applier
from zetcd.config import Config
from zetcd.config.sections import MIB, ApplyConfig
from zetcd.core.mvcc.backend import Table
from zetcd.runtime.clock import SystemClock
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.memory_directory import default_bases, with_memory_directory
from zetcd.runtime.lmdb.placement import MemoryPlacement
from zetcd.runtime.lmdb.places import StoreDirectories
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
        self.placement = MemoryPlacement(
            config, StoreDirectories.of(config), Memory(self._proc, self._proc)
        )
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
            on_defragmented=lambda failure: self.moves.defragmentation_ended(failure, self.now),
        )
        self.moves = StoreMoves(self.store, self.placement, self.background, lambda: None)

    def close(self):
        self.store.close()

    def set_free(self, mebibytes):
        """Replace the file atomically, because a snapshot's thread may be reading it."""
        (self._proc / "next").write_text(f"MemAvailable: {mebibytes << 10} kB\n")
        (self._proc / "next").replace(self._proc / "meminfo")

    def grow(self, key, mebibytes):
        with self.store.write() as transaction:
            transaction.table(Table.META).put(key, os.urandom(mebibytes * MIB))

    def is_in_memory_after(self, seconds):
        """Let time pass, finish any move that starts, and return whether the store is in memory."""
        self.now += seconds
        self.moves.advance(self.now)
        while self.store.is_defragmenting:
            self.background.advance(float("inf"))
        return self.placement.directories.is_in_memory()

    def stays_on_disk(self, seconds):
        return not any(self.is_in_memory_after(0.25) for _ in range(int(4 * seconds)))

    def await_return(self):
        wait_until(lambda: self.is_in_memory_after(0.25), "the store returns")


@contextmanager
def moving_store(disk, proc):
    """Yield a `Member` that keeps its data under ``disk`` and reads the free memory from ``proc``."""
    (disk / "data/wal").mkdir(parents=True)
    with ExitStack() as stack:
        base = stack.enter_context(tempfile.TemporaryDirectory(dir=default_bases()[0]))
        config = Config(
            name="a",
            data_dir=f"{disk}/data",
            wal_dir=f"{disk}/data/wal",
            initial_cluster="a=tcp://a:1",
            apply=ApplyConfig(store_location=base),
        )
        running = stack.enter_context(with_memory_directory(config))
        yield stack.enter_context(closing(Member(running, proc)))
