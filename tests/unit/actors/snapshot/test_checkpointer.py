"""Tests for scheduling, marking and abandoning a member's checkpoints."""

from __future__ import annotations

import struct
from pathlib import Path

import pytest

from tests.doubles.backend import MemoryBackend, MemoryTransaction
from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from zetcd.actors.snapshot.checkpointer import Checkpointer, CheckpointPauses
from zetcd.config import Config, SnapshotConfig
from zetcd.core.apply.tables import save_conf_state
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.core.mvcc.backend import BackendSize
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.damage import DamageFound, Part
from zetcd.messages.raft import ConfState, SnapshotMetadata
from zetcd.messages.snapshot import (
    CatchUpAdvice,
    CheckpointMark,
    CheckpointMarked,
    CheckpointsKept,
    LogSize,
)
from zetcd.runtime.files.archive_hold import ArchiveHold, write_summary
from zetcd.runtime.files.checkpoints import CheckpointFiles, TablesDescription

CONF_STATE = ConfState((1, 2, 3))


class Copy:
    """A fake 16-byte copy of the store that is read in four slices."""

    bytes_total = 16

    def __init__(self, content: bytes, clock: ManualClock) -> None:
        self._content = content
        self._clock = clock
        self.is_open = True
        #: The time at which each slice finished being read. Every read advances the clock.
        self.read_at: list[float] = []
        #: How long each read also waits for a core.
        self.waited_seconds = 0.0

    def pread(self, size: int, offset: int) -> bytes:
        assert self.is_open, "read after its store was closed"
        self._clock.advance(0.004 + self.waited_seconds)
        self._clock.waited_seconds += self.waited_seconds
        self.read_at.append(self._clock.now())
        return self._content[offset : offset + size]

    def close(self) -> None:
        self.is_open = False


class Store:
    """A fake store that contains only an index and a term."""

    def __init__(self, disk: MemoryFileSystem, clock: ManualClock) -> None:
        self._disk = disk
        self._clock = clock
        self._backend = MemoryBackend()
        self.copies: list[Copy] = []
        self.used_bytes = Copy.bytes_total

    def apply(self, index: int) -> None:
        with self._backend.write() as transaction:
            state = load_state(transaction)
            state.consistent_index, state.applied_term = index, 1
            save_state(transaction, state)
            save_conf_state(transaction, CONF_STATE)

    def read(self) -> MemoryTransaction:
        return self._backend.read()

    def size(self) -> BackendSize:
        return BackendSize(self.used_bytes, self.used_bytes)

    def begin_copy(self) -> Copy:
        with self.read() as transaction:
            state = load_state(transaction)
        content = struct.pack(">QQ", state.consistent_index, state.applied_term)
        self.copies.append(Copy(content, self._clock))
        return self.copies[-1]

    def describe(self, path: str) -> TablesDescription:
        index, term = struct.unpack(">QQ", self._disk.open(path).pread(16, 0))
        return TablesDescription(SnapshotMetadata(index, term, CONF_STATE), index, 0)


class Bench:
    """A harness that runs a checkpointer, with the test acting as the wal actor."""

    def __init__(self) -> None:
        self.disk = MemoryFileSystem()
        self.files = CheckpointFiles(self.disk, "/snap", 1, slice_bytes=4)
        self.clock = ManualClock()
        self.store = Store(self.disk, self.clock)
        self.marks: list[CheckpointMark] = []
        #: The indexes reported to the wal actor, above which the retained checkpoints still need the log.
        self.kept: list[int] = []
        self.is_wal_there = True
        self.advice: list[CatchUpAdvice] = []
        self.damage: list[DamageFound] = []
        self.checkpointer = self.restarted()

    def restarted(self, wal_dir: str = "/no/log") -> Checkpointer:
        return self.configured(
            Config(wal_dir=wal_dir, snapshot_count=10, snapshot=SnapshotConfig(log_bytes_min=0))
        )

    def configured(self, config: Config) -> Checkpointer:
        self.files.prepare()
        return Checkpointer(
            config,
            self.files,
            clock=self.clock,
            send_to_wal=self._send,
            send_to_raft=self._advise,
            report_damage=self.damage.append,
            pauses=CheckpointPauses(),
        )

    def _send(self, message: CheckpointMark | CheckpointsKept) -> bool:
        if isinstance(message, CheckpointMark):
            self.marks.append(message)
        else:
            self.kept.append(message.index)
        return self.is_wal_there

    def _advise(self, advice: CatchUpAdvice) -> bool:
        self.advice.append(advice)
        return True

    def log(self, marked_index: int = 0) -> None:
        self.checkpointer.log_size(LogSize(0, marked_index, 1000))

    def turns(self, count: int) -> None:
        for _ in range(count):
            self.clock.seconds = max(self.clock.seconds + 0.001, self.checkpointer.wake_at())
            self.checkpointer.advance(self.store, self.clock.seconds)

    def indexes(self) -> list[int]:
        return [name.index for name in self.files.names()]


@pytest.fixture
def bench() -> Bench:
    return Bench()


def test_a_checkpoint_is_made_and_its_mark_asked_for(bench: Bench) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(12)
    assert bench.indexes() == [20]
    assert bench.marks[0].snapshot == SnapshotMetadata(20, 1, CONF_STATE)


@pytest.mark.parametrize(
    ("pause", "log_growth", "wanted", "yields"),
    [(0.5, 0, 0, True), (0.001, 0, 0, False), (0.5, 100, 0, False), (0.5, 0, 20, False)],
    ids=["slow disk", "fast disk", "outgrown by the log", "awaited by a member"],
)
def test_a_checkpoint_yields_to_a_slow_log(bench, pause, log_growth, wanted, yields):
    bench.store.apply(20)
    bench.log()
    bench.turns(1)
    began = bench.clock.seconds
    bench.checkpointer.log_size(LogSize(0, 0, 1000 + log_growth, pause_seconds=pause))
    bench.checkpointer.peer_needed_index = wanted
    bench.turns(9)
    assert bench.indexes() == [20]
    assert int((bench.clock.seconds - began) / 0.5) == (4 if yields else 0)


def test_without_room_a_checkpoint_is_given_up_counted_and_made_later(bench: Bench) -> None:
    """The remaining disk space is left for the log and the store, and the copy is closed immediately.

    Closing the copy releases the store's pages.
    """
    bench.disk.room_bytes = Copy.bytes_total - 1
    bench.store.apply(20)
    bench.log()
    bench.turns(3)
    assert bench.disk.list_names("/snap") == []
    assert not any(copy.is_open for copy in bench.store.copies)
    failed_count = bench.checkpointer.failed_count
    assert failed_count > 0
    bench.disk.room_bytes += 1
    bench.turns(12)
    assert bench.indexes() == [20]
    assert bench.checkpointer.failed_count == failed_count


@pytest.mark.parametrize("fault", ["damaged", "removed"])
def test_a_marked_checkpoint_that_is_lost_is_made_again(bench: Bench, fault: str) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(12)
    bench.log(20)
    (name,) = bench.files.names()
    if fault == "damaged":
        bench.disk.replace_content(bench.files.path(str(name)), b"damaged")
        bench.checkpointer.record_damaged(name, CorruptCheckpoint("a receiver refuses it"))
        assert bench.damage == [DamageFound(Part.CHECKPOINT, "a receiver refuses it", str(name))]
    else:
        bench.files.remove(name)
    bench.turns(12)
    assert bench.files.verify(name).snapshot.index == 20


def test_a_copy_leaves_half_of_the_time_to_others(bench: Bench) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(12)
    assert bench.store.copies[0].read_at == pytest.approx([0.006, 0.014, 0.022, 0.030])


def test_a_copy_does_not_pause_for_its_wait_for_a_core(bench: Bench) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(1)
    (copy,) = bench.store.copies
    copy.waited_seconds = 0.001
    bench.turns(11)
    assert copy.read_at == pytest.approx([0.007, 0.015, 0.023, 0.031])


@pytest.mark.parametrize(
    ("count", "settings", "log_mib", "is_made"),
    [
        (10_000, {}, 63, False),
        (10_000, {}, 64, True),
        (5_000, {}, 64, True),
        (100_000, {}, 1023, False),
        (100_000, {}, 1024, True),
        (10_000, {"log_bytes_max": 2048 << 20}, 2047, False),
        (10_000, {"log_bytes_max": 8 << 20, "log_bytes_min": 0}, 8, True),
        (10_000, {"log_bytes_min": 0}, 63, False),
        (10_000, {"log_bytes_min": 256 << 20}, 255, False),
        (10_000, {"log_bytes_min": 256 << 20}, 256, True),
    ],
)
def test_a_few_large_entries_get_a_checkpoint_unless_a_setting_defers_it(
    bench, count, settings, log_mib, is_made
):
    config = Config(wal_dir="/no/log", snapshot_count=count, snapshot=SnapshotConfig(**settings))
    bench.checkpointer = bench.configured(config)
    bench.store.apply(2_500)
    bench.checkpointer.log_size(LogSize(2_500, 0, log_mib << 20))
    bench.turns(12)
    assert bench.indexes() == ([2_500] if is_made else [])


def test_an_early_checkpoint_waits_while_the_disk_is_slow(bench: Bench) -> None:
    bench.store.used_bytes = 100 << 20
    bench.store.apply(9)
    for pause, expected in ((0.05, []), (0.01, [9])):
        bench.checkpointer.log_size(LogSize(9, 0, 100 << 20, pause_seconds=pause))
        bench.turns(12)
        assert bench.indexes() == expected


def test_an_early_checkpoint_is_finished_even_if_it_slows_the_disk(bench: Bench) -> None:
    bench.store.used_bytes = 100 << 20
    bench.store.apply(9)
    bench.checkpointer.log_size(LogSize(9, 0, 100 << 20))
    bench.turns(2)
    bench.checkpointer.log_size(LogSize(9, 0, 101 << 20, pause_seconds=0.05))
    bench.turns(12)
    assert (bench.indexes(), len(bench.store.copies)) == ([9], 1)


@pytest.mark.parametrize(
    ("first_index", "room_mib", "is_made"),
    [(1, 500, True), (6_000, 500, False), (6_000, 999, True)],
)
def test_an_early_checkpoint_needs_ample_room_unless_it_releases_log(
    bench, first_index, room_mib, is_made
):
    bench.checkpointer = bench.configured(Config(wal_dir="/no/log"))
    bench.store.used_bytes, bench.disk.room_bytes = 40 << 20, room_mib << 20
    bench.store.apply(9_000)
    bench.checkpointer.log_size(LogSize(9_000, 0, 100 << 20, first_index=first_index))
    bench.turns(12)
    assert (len(bench.store.copies), bench.checkpointer.failed_count) == (int(is_made), 0)


def test_the_actor_sleeps_while_the_store_is_being_rebuilt(bench: Bench) -> None:
    bench.log()
    for now in (5.0, 10.0):
        bench.checkpointer.advance(None, now)
        assert bench.checkpointer.wake_at() > now


def test_other_work_counts_toward_the_rate_limit(bench: Bench) -> None:
    """The limit allows one slice per second, so only the first of four flushes needs no pause."""
    settings = SnapshotConfig(log_bytes_min=0, write_bytes_per_second=4)
    config = Config(wal_dir="/no/log", snapshot_count=10, snapshot=settings)
    bench.checkpointer = bench.configured(config)
    bench.store.apply(20)
    bench.log()
    bench.turns(5)
    bench.clock.advance(2.0)
    began = bench.clock.seconds
    bench.turns(5)
    assert bench.indexes() == [20]
    assert bench.clock.seconds - began == pytest.approx(3.0, abs=0.01)


def test_nothing_is_made_before_enough_entries(bench: Bench) -> None:
    bench.store.apply(9)
    bench.log()
    bench.turns(12)
    assert bench.indexes() == []


def test_the_archiver_gets_one_checkpoint_at_the_entry_it_wants(
    bench: Bench, tmp_path: Path
) -> None:
    ArchiveHold(tmp_path).close()
    write_summary(tmp_path, ArchiveSummary(checkpoint_wanted=5))
    bench.checkpointer = bench.restarted(str(tmp_path))
    for applied, marked, expected in ((4, 0, []), (6, 0, [6]), (9, 6, [6])):
        bench.store.apply(applied)
        bench.log(marked)
        bench.turns(12)
        assert bench.indexes() == expected


def test_a_mark_is_asked_for_again_until_it_is_confirmed(bench: Bench) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(14)
    assert len(bench.marks) > 1
    bench.checkpointer.marked(CheckpointMarked(bench.marks[0].snapshot, 1))
    count = len(bench.marks)
    bench.turns(5)
    assert len(bench.marks) == count


def begin_with_an_unmarked_one(bench: Bench) -> None:
    """Simulate a previous process that created a checkpoint at index 20 but never got it marked."""
    bench.store.apply(20)
    bench.log()
    bench.turns(12)
    bench.marks.clear()
    bench.checkpointer = bench.restarted()
    bench.log()


def test_what_an_earlier_process_made_is_verified_and_then_marked(bench: Bench) -> None:
    begin_with_an_unmarked_one(bench)
    bench.turns(12)
    assert bench.marks[0].snapshot.index == 20
    assert len(bench.store.copies) == 1


def test_what_was_verified_while_a_newer_one_was_marked_is_not_offered(bench: Bench) -> None:
    """The newer checkpoint was received from another member."""
    begin_with_an_unmarked_one(bench)
    bench.checkpointer.marked(CheckpointMarked(SnapshotMetadata(30, 1, CONF_STATE), 31))
    bench.turns(12)
    assert bench.marks == []


def test_a_copy_is_given_up_when_its_store_closes(bench: Bench) -> None:
    """The store's writer may reuse the pages being copied, so further reads would return torn data."""
    bench.store.apply(20)
    bench.log()
    bench.turns(2)
    assert [copy.is_open for copy in bench.store.copies] == [True]
    bench.checkpointer.before_store_close()
    assert [copy.is_open for copy in bench.store.copies] == [False]
    bench.turns(20)
    assert len(bench.store.copies) == 2
    assert bench.indexes() == [20]


def test_what_is_copied_is_finished_without_the_store(bench: Bench) -> None:
    bench.store.apply(20)
    bench.log()
    bench.turns(6)
    assert not bench.store.copies[0].is_open
    bench.checkpointer.before_store_close()
    bench.turns(8)
    assert len(bench.store.copies) == 1
    assert bench.indexes() == [20]


def test_a_mark_whose_confirmation_was_lost_is_seen_in_the_size_of_the_log(bench: Bench) -> None:
    """If a lost confirmation went unnoticed, the member would never create another checkpoint."""
    bench.store.apply(20)
    bench.log()
    bench.turns(12)
    bench.checkpointer.wal_started()
    bench.log(marked_index=20)
    bench.store.apply(40)
    bench.turns(14)
    assert bench.indexes() == [20, 40]


def make(bench: Bench, index: int) -> None:
    """Create a checkpoint and confirm that it has been marked in the log."""
    bench.store.apply(index)
    bench.clock.seconds += 10.0
    bench.turns(14)
    assert bench.indexes()[-1] == index
    bench.checkpointer.marked(CheckpointMarked(SnapshotMetadata(index, 1, CONF_STATE), 1))
    bench.log(index)


def test_the_log_is_kept_above_the_oldest_checkpoint_that_is(bench: Bench) -> None:
    """If the newest checkpoint is damaged, a restart loads the previous one and replays the log from there."""
    bench.log()
    for index in (20, 40, 60):
        make(bench, index)
    assert bench.indexes() == [40, 60]
    # Until the second checkpoint exists, the only fallback is to replay the entire log.
    assert bench.kept == [0, 0, 20, 40]


def test_a_new_wal_is_told_what_the_checkpoints_need(bench: Bench) -> None:
    bench.log()
    for index in (20, 40):
        make(bench, index)
    bench.kept.clear()
    bench.checkpointer.wal_started()
    bench.log(40)
    bench.log(40)
    assert bench.kept == [20]


def test_what_wal_could_not_be_told_is_said_again(bench: Bench) -> None:
    bench.is_wal_there = False
    bench.log()
    bench.is_wal_there = True
    bench.log()
    bench.log()
    assert bench.kept == [0, 0]


def advised(bench: Bench) -> Bench:
    """Let the log grow until a fresh checkpoint is cheaper for a new member, although none is due."""
    bench.store.apply(5)
    bench.log()
    bench.turns(12)
    assert (bench.indexes(), [each.wait_ticks > 0 for each in bench.advice]) == ([], [True])
    return bench


def test_an_advised_checkpoint_is_made_once_for_a_peer_that_waits(bench: Bench) -> None:
    advised(bench).checkpointer.follow_advice(1)
    bench.turns(12)
    bench.checkpointer.marked(CheckpointMarked(bench.marks[0].snapshot, 1))
    bench.store.apply(9)
    bench.log(5)
    bench.checkpointer.follow_advice(1)
    bench.turns(12)
    assert bench.indexes() == [5]


def test_a_slow_disk_withdraws_the_advice_and_gets_no_checkpoint(bench: Bench) -> None:
    advised(bench).checkpointer.follow_advice(1)
    bench.checkpointer.log_size(LogSize(0, 0, 1000, pause_seconds=0.05))
    bench.turns(12)
    assert (bench.indexes(), bench.advice[-1].wait_ticks) == ([], 0)


@pytest.mark.parametrize(("pause", "is_awaited"), [(0.05, True), (0.6, False)])
def test_a_begun_checkpoint_is_awaited_unless_pauses_make_it_late(bench, pause, is_awaited):
    advised(bench).checkpointer.follow_advice(1)
    bench.turns(1)
    bench.checkpointer.log_size(LogSize(0, 0, 1000, pause_seconds=pause))
    assert (bench.advice[-1].wait_ticks > 0) is is_awaited


def test_an_advised_checkpoint_that_fails_is_withdrawn_and_not_repeated(bench: Bench) -> None:
    advised(bench).checkpointer.follow_advice(1)
    bench.turns(1)
    bench.disk.unlink(bench.files.path("own.partial"))
    while not bench.checkpointer.failed_count:
        bench.turns(1)
        assert bench.indexes() == []
    assert bench.advice[-1].wait_ticks == 0
    bench.checkpointer.follow_advice(1)
    bench.turns(12)
    assert bench.indexes() == []


def test_a_restarted_raft_actor_is_advised_again(bench: Bench) -> None:
    advised(bench).checkpointer.raft_started()
    bench.turns(2)
    assert bench.advice == [bench.advice[0]] * 2
