"""Runs the log with its background work in seeded orders, and crashes it before every disk call."""

from __future__ import annotations

import errno
import itertools
import mmap
import random
from contextlib import closing, suppress

import pytest

from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from tests.doubles.log_files import MemoryLogFiles
from tests.doubles.tasks import SeededTasks
from zetcd.errors import DiskFailed
from zetcd.messages.raft import ConfState, EntryType, HardState, LogEntry, SnapshotMetadata
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.log_background import RESERVE_NAME, LogBackground
from zetcd.runtime.files.log_scan import PREPARED_NAME, segment_names
from zetcd.runtime.files.log_storage import LogOptions, open_log

DIRECTORY = "/wal"
#: The smallest segment size that has a reserve.
SEGMENT_BYTES = 8 * mmap.PAGESIZE
OPTIONS = LogOptions(1, 1, SEGMENT_BYTES, salt=lambda: 7, directory_id=lambda: 0)
#: Two entries of this size do not fit into one segment.
LARGE = SEGMENT_BYTES * 2 // 3
SEEDS = range(20)


class Writer:
    """Uses a log as the wal actor does, and remembers what it has acknowledged."""

    def __init__(self, seed: int = 0) -> None:
        self.disk, self.clock = MemoryFileSystem(), ManualClock()
        self.files = MemoryLogFiles(self.disk)
        self.tasks = SeededTasks(random.Random(seed), self.clock.now)
        self.log = open_log(self.disk, DIRECTORY, OPTIONS)
        self.log.background = self.background = LogBackground(
            DIRECTORY, SEGMENT_BYTES, files=self.files, now=self.clock.now, tasks=self.tasks
        )
        self.disk.preempt = self.tasks.preempt
        #: The acknowledged entries that have not been released.
        self.entries: tuple[LogEntry, ...] = ()

    def append(self, size: int = 10) -> None:
        entry = LogEntry(EntryType.NORMAL, 1, self.log.last_index + 1, b"x" * size)
        self.log.append([StorageAppend((entry,), HardState(1, 1, entry.index))])
        self.entries += (entry,)

    def release_all_but_the_last_entry(self) -> None:
        mark = SnapshotMetadata(index=self.log.last_index - 1, term=1, conf_state=ConfState((1,)))
        self.log.append([StorageAppend(snapshot=mark)])
        self.entries = self.entries[-1:]
        assert self.log.release(mark.index)

    def report_batches(self, count: int, seconds: float) -> None:
        self.files.latency = seconds
        for _ in range(count):
            self.clock.advance(seconds)
            self.background.record_batch(100, seconds, needs_spare=True)

    def fill_reserve(self) -> None:
        self.report_batches(64, 0.0)
        self.tasks.settle()

    def close(self) -> None:
        self.tasks.kill()


def switch_segments(writer):
    for _ in range(3):
        writer.append(LARGE)


def delete_segments(writer):
    switch_segments(writer)
    writer.release_all_but_the_last_entry()
    writer.append()


def delete_only_the_previous_segment(writer):
    writer.append(LARGE)
    writer.append(LARGE)
    writer.release_all_but_the_last_entry()


def use_spare_segments(writer):
    for _ in range(2):
        writer.report_batches(8, 0.2)
        writer.tasks.settle()
        writer.append(LARGE)


def interrupt_the_filling(writer):
    writer.append(LARGE)
    for count, seconds in ((8, 0.2), (64, 0.0)):
        writer.report_batches(count, seconds)
        writer.append()
        writer.append(LARGE)


def keep_the_reserve(writer):
    writer.fill_reserve()
    switch_segments(writer)


def use_the_reserve(writer):
    writer.append()
    writer.fill_reserve()
    writer.report_batches(1, 1.0)
    writer.append(LARGE)
    writer.append(LARGE)
    writer.release_all_but_the_last_entry()


def measure_the_reserve(writer):
    writer.append(LARGE)
    writer.fill_reserve()
    writer.report_batches(3, 0.2)
    writer.append()
    writer.append(LARGE)


SCENARIOS = (
    switch_segments,
    delete_segments,
    delete_only_the_previous_segment,
    use_spare_segments,
    interrupt_the_filling,
    keep_the_reserve,
    use_the_reserve,
    measure_the_reserve,
)


def power_losses(disk):
    """Yield the disk with every subset of its unsynced directory operations, and all or none of its unsynced pages."""
    operations, names = disk.unsynced_operations(DIRECTORY), disk.unsynced_names()
    for count in range(len(operations) + 1):
        for lost in itertools.combinations(operations, count):
            yield disk.crash(lambda *_: False, names_kept=names, lost_operations=lost)
            yield disk.crash(lambda *_: True, names_kept=names, lost_operations=lost)


def contents(disk):
    return {name: disk.content_of(f"{DIRECTORY}/{name}") for name in disk.list_names(DIRECTORY)}


def assert_recovers(disk, entries):
    assert not contents(disk).get(RESERVE_NAME, b"").strip(b"\0")
    log = open_log(disk, DIRECTORY, OPTIONS)
    if entries:
        assert log.read(entries[0].index, entries[-1].index + 1, 1 << 30) == entries


def record_power_losses(scenario, seed, outcomes):
    """Add each distinct disk that a power loss could leave to ``outcomes``, with the entries that it must hold."""

    def record(kind):
        # The other calls only add outcomes, which the next of these calls records.
        if kind in ("pwrite", "fdatasync", "sync_directory"):
            for disk in power_losses(writer.disk):
                key = (*contents(disk).items(), *(each.index for each in writer.entries))
                outcomes[key] = disk, writer.entries

    with closing(Writer(seed)) as writer:
        writer.disk.observer = record
        scenario(writer)
        writer.background.wait()
        writer.log.close()
        writer.disk.sync_directory(DIRECTORY)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_acknowledged_entries_survive_a_power_loss_at_every_step(scenario):
    outcomes = {}
    for seed in SEEDS:
        record_power_losses(scenario, seed, outcomes)
    assert outcomes
    for disk, entries in outcomes.values():
        assert_recovers(disk, entries)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_a_restart_after_a_disk_failure_at_every_step_leaves_a_durable_log(scenario):
    for step in itertools.count(1):
        with closing(Writer()) as writer, suppress(DiskFailed, OSError):
            last_call = sum(writer.disk.calls.values()) + step
            writer.disk.fail_call(step)
            scenario(writer)
            writer.background.wait()
        restarted = writer.disk.process_crash()
        assert_recovers(restarted, writer.entries)
        assert_recovers(restarted.crash(lambda *_: False), writer.entries)
        if sum(writer.disk.calls.values()) < last_call:
            break


@pytest.fixture
def writer():
    with closing(Writer()) as made:
        yield made


def test_a_very_slow_disk_keeps_entries_and_the_previous_segment_until_the_name_is_synced(writer):
    writer.append()
    writer.fill_reserve()
    writer.report_batches(1, 1.0)
    writer.append(100)
    writer.release_all_but_the_last_entry()
    writer.tasks.settle()
    assert len(segment_names(writer.disk, DIRECTORY)) == 2
    left = writer.disk.crash(lambda *_: False)
    assert b"x" * 100 in contents(left)[PREPARED_NAME]
    assert_recovers(left, writer.entries)

    writer.clock.advance(3.0)
    writer.tasks.settle()
    left = writer.disk.crash(lambda *_: False)
    assert len(segment_names(left, DIRECTORY)) == 1
    assert PREPARED_NAME not in contents(left)


def test_a_failed_deletion_stops_the_log_and_all_later_deletions(writer):
    def fail_once(kind):
        if kind == "unlink":
            writer.disk.before_call = None
            raise OSError(errno.EIO, "injected failure")

    switch_segments(writer)
    writer.disk.before_call = fail_once
    writer.release_all_but_the_last_entry()
    writer.background.wait()
    assert len(segment_names(writer.disk, DIRECTORY)) == 3
    with pytest.raises(DiskFailed):
        writer.append()
