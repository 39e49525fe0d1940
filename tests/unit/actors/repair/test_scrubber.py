"""Tests that the scrubber reads a member's files at a limited rate and reports only actual damage."""

from __future__ import annotations

import errno
from contextlib import closing
from pathlib import Path

import pytest

from tests.doubles.clock import ManualClock
from tests.unit.core.repair.scrub.stores import filled
from tests.unit.offline.check.member_files import CLUSTER_ID, MEMBER_ID, MemberFiles, entry, history
from zetcd.actors.repair.scrubber import PAUSE_FACTOR, Scrubber
from zetcd.config import Config
from zetcd.core.mvcc.backend import Table
from zetcd.messages.damage import Part
from zetcd.messages.kv import PutRequest
from zetcd.messages.snapshot import LogSize
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, open_log

ENTRIES = history()


class BusyClock(ManualClock):
    """A clock whose CPU time advances slightly each time it is read."""

    step = 0.0

    def cpu_seconds(self) -> float:
        self.worked_seconds += self.step
        return self.worked_seconds


class Scene:
    """A scrubber with a checkpoint, a store, and a log that is open for writing."""

    def __init__(self, directory: Path) -> None:
        self.files, self.clock, self.reports = MemberFiles(directory), BusyClock(), []
        paths = self.files.paths
        self.checkpoint = self.files.write_checkpoint(ENTRIES[:20])
        self.files.write_log(ENTRIES, commit=len(ENTRIES), marks=[30])
        options = LogOptions(CLUSTER_ID, MEMBER_ID, segment_bytes=8192)
        self.log = open_log(OSFileSystem(), str(paths.wal_dir), options)
        self.store = filled().backend
        self.scrubber = Scrubber(
            Config(data_dir=str(paths.data_dir), wal_dir=str(paths.wal_dir)),
            CheckpointFiles(OSFileSystem(), str(paths.checkpoint_dir), CLUSTER_ID),
            clock=self.clock,
            report=self.reports.append,
        )
        self.scrubber.set_store(self.store, 0.0)
        self.tell_log_size()

    def tell_log_size(self) -> None:
        self.scrubber.log_size(LogSize(0, 0, 0, 0, self.log.segment_ends()), self.clock.now())

    def run(self, seconds: int) -> None:
        """Advance the clock, reporting the log size once per second as the wal actor would."""
        for _ in range(seconds):
            self.clock.advance(1.0)
            while self.scrubber.wake_at() <= self.clock.now():
                self.scrubber.advance(self.clock.now())
            self.tell_log_size()

    def metric(self, name: str) -> dict[str, float]:
        return {each.labels[0]: each.value for each in self.scrubber.metrics() if name in each.name}


@pytest.fixture
def scene(tmp_path: Path):
    scene = Scene(tmp_path)
    with closing(scene.log), closing(scene.scrubber):
        yield scene


def test_a_log_that_is_written_and_released_meanwhile_is_not_damaged(scene: Scene) -> None:
    assert scene.log.release(30)
    scene.log.append([StorageAppend((entry(len(ENTRIES) + 1, PutRequest(b"k", bytes(9_000))),))])
    scene.run(5)
    assert scene.reports == []
    assert all(scene.metric("last_round").values())


def test_each_part_is_read_again_after_a_minute(scene: Scene) -> None:
    scene.run(1)
    assert scene.scrubber.wake_at() == 61.0
    intact_at = scene.metric("last_round")
    with scene.store.write() as transaction:
        transaction.table(Table.INDEX).delete(b"other")
    scene.files.flip_bit(scene.checkpoint, 100)
    scene.files.flip_bit(scene.files.segments()[0], 2_000)
    scene.run(65)
    found = {each.part: each for each in scene.reports}
    assert found[Part.STORE].reason == "table index: found 9 index entries for 10 records"
    assert found[Part.CHECKPOINT].file == scene.checkpoint.name
    assert found[Part.LOG].reason.startswith(f"segment {scene.files.segments()[0].name}, offset ")
    assert scene.metric("findings") == {"store": 1, "checkpoint": 1, "log": 1}
    assert scene.metric("last_round") == intact_at


def test_the_last_batch_has_turned_into_zeros(scene: Scene) -> None:
    for index in (len(ENTRIES) + 1, len(ENTRIES) + 2):
        _, start = scene.log.segment_ends()[-1]
        scene.log.append([StorageAppend((entry(index),))])
    scene.tell_log_size()
    last = scene.files.segments()[-1]
    last.write_bytes(last.read_bytes()[:start].ljust(8192, b"\0"))
    scene.run(5)
    [report] = scene.reports
    assert report.reason.startswith(f"segment {last.name}, offset {start}: batch ")


@pytest.mark.parametrize(("seconds", "parts"), [(4, set()), (20, {Part.CHECKPOINT, Part.LOG})])
def test_read_errors_are_damage_only_if_they_last(scene, monkeypatch, seconds, parts) -> None:
    def fail(*_arguments):
        raise OSError(errno.EIO, "injected")

    with monkeypatch.context() as patch:
        patch.setattr("os.pread", fail)
        scene.run(seconds)
    scene.run(5)
    assert {each.part for each in scene.reports} == parts
    assert all(each.file in each.reason for each in scene.reports)


def test_a_segment_that_is_gone(scene: Scene) -> None:
    first = scene.files.segments()[0]
    first.unlink()
    scene.run(5)
    assert [each.reason for each in scene.reports] == [f"segment {first.name} is missing"]


@pytest.mark.parametrize(("worked", "interval"), [(0.01, 60), (0.6, 600), (100.0, 3_600)])
def test_work_is_followed_by_rest_and_dear_rounds_are_rare(scene: Scene, worked, interval) -> None:
    scene.scrubber.set_store(None, 0.0)
    scene.scrubber.log_size(None, 0.0)
    scene.clock.step = worked
    scene.clock.advance(1.0)
    scene.scrubber.advance(1.0)
    assert scene.scrubber.wake_at() == pytest.approx(1.0 + interval)
    scene.scrubber.set_store(scene.store, 1.0)
    assert scene.scrubber.wake_at() == pytest.approx(1.0 + max(0.5, PAUSE_FACTOR * worked))
