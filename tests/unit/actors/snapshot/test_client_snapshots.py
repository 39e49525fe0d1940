"""Tests that client snapshots are built in slices, read in parts, and removed when no longer needed."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from tests.integration.cluster import wait_until
from tests.moving_store import Member, moving_store
from tests.unit.actors.pressured_clock import PressuredClock
from tests.unit.core.etcd_snapshot.bolt.files import reader_of
from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.actors.snapshot import client_snapshots as backups
from zetcd.actors.snapshot.client_snapshots import Backups
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.etcd_snapshot import status_of
from zetcd.core.mvcc.backend import Table
from zetcd.messages.node import ActorRole, SnapshotDrop, SnapshotPart, SnapshotRead
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.runtime.mailbox import Address

MAP_BYTES = 1 << 26
GATEWAY, OTHER = Address(ActorRole.GATEWAY, 0), Address(ActorRole.ETCD_GATEWAY, 0)


class Stage:
    def __init__(
        self,
        directory: Path,
        keys: EncryptionKeys | None = None,
        clock: ManualClock | None = None,
        placement=None,
        disk=None,
    ) -> None:
        (directory / "db").mkdir()
        self.directory = directory / "snap"
        self.directory.mkdir()
        self.backend = LmdbBackend(directory / "db", map_bytes=MAP_BYTES, keys=keys)
        initialise(self.backend, Identity(1, 2), ())
        with self.backend.write() as transaction:
            transaction.convert(has_checksums=True)
        self.store = SmallStore(self.backend)
        self.source = LmdbSource(self.backend, map_bytes=MAP_BYTES)
        self.parts: list[tuple[Address, SnapshotPart]] = []
        self.now = 100.0
        self.backups = Backups(
            CheckpointFiles(disk or OSFileSystem(), str(self.directory), 1),
            clock=clock or ManualClock(),
            first_id=1000,
            write_bytes_per_second=1 << 26,
            send=self._send,
            placement=placement,
        )

    def _send(self, to: Address, part: SnapshotPart) -> bool:
        self.parts.append((to, part))
        return True

    def read(self, snapshot_id: int, offset: int, sender: Address = GATEWAY) -> None:
        request = SnapshotRead(len(self.parts), snapshot_id, offset)
        self.backups.read(sender, request, self.now)

    def settle(self) -> SnapshotPart:
        """Run until no work is pending, and return the last snapshot part."""
        while self.backups.wake_at() <= self.now:
            self.backups.advance(self.source, self.now)
        return self.parts[-1][1]

    def names(self) -> list[str]:
        return sorted(each.name for each in self.directory.iterdir())


@pytest.fixture
def stage(tmp_path: Path) -> Iterator[Stage]:
    stage = Stage(tmp_path)
    for number in range(400):
        stage.store.put(b"k%d" % number, bytes(3_000))
    yield stage
    stage.backups.close()
    assert stage.names() == []
    stage.backend.close()


@pytest.mark.interpreted
def test_under_cpu_pressure_it_is_throttled_until_any_client_is_in_a_hurry(tmp_path: Path) -> None:
    stage = Stage(tmp_path, clock=PressuredClock())

    def next_pause() -> float:
        stage.backups.advance(stage.source, stage.now)
        before, stage.now = stage.now, stage.backups.wake_at()
        return stage.now - before

    stage.backups.read(GATEWAY, SnapshotRead(1, 0, 0, 60.0), stage.now)
    throttled = next_pause()
    stage.read(0, 0, OTHER)
    hurried = next_pause()
    stage.backups.close()
    stage.backend.close()
    assert (throttled, hurried) == pytest.approx((0.4, 0.01), abs=0.002)


def test_a_snapshot_is_what_the_store_held_when_it_was_asked_for(stage: Stage) -> None:
    stage.read(0, 0)
    # The snapshot captures the state of the store as of the first slice.
    stage.backups.advance(stage.source, stage.now)
    stage.store.put(b"later", b"1")
    part = stage.settle()
    assert part.snapshot_id == 1001
    content = part.blob
    while len(content) < part.total_bytes:
        stage.read(part.snapshot_id, len(content))
        part = stage.settle()
        assert len(part.blob) <= backups.PART_BYTES
        content += part.blob
    assert hashlib.sha256(content[:-32]).digest() == content[-32:]
    assert status_of(reader_of(content[:-32])).revision == 401
    # Once a snapshot has been read completely, it is closed and its file is removed.
    assert stage.names() == []
    assert dict(stage.backups.facts()) == {"backups_made": "1", "backups_open": "0"}


def test_a_snapshot_needs_one_file_and_holds_no_transaction(stage: Stage) -> None:
    stage.read(0, 0)
    seen = set()
    while not stage.parts:
        stage.backups.advance(stage.source, stage.now)
        seen.add((len(stage.names()), stage.backend.open_reads()))
    assert seen == {(0, 0), (1, 0)}


def test_a_snapshot_begins_again_if_its_history_is_removed(stage: Stage) -> None:
    stage.read(0, 0)
    stage.backups.advance(stage.source, stage.now)
    stage.store.delete(b"k", b"l")
    stage.store.put(b"later", b"1")
    stage.store.compact(403)
    part = stage.settle()
    status = status_of(reader_of(part.blob[:-32]))
    assert (status.revision, len(part.blob)) == (403, part.total_bytes)


def test_no_snapshot_is_made_of_a_damaged_store(stage: Stage) -> None:
    with stage.backend.write() as transaction:
        transaction.table(Table.INDEX).delete(b"k7")
    stage.read(0, 0)
    with pytest.raises(lmdb.CorruptedError, match="index entries"):
        stage.settle()
    assert not stage.parts


def test_no_snapshot_is_made_of_a_store_below_the_index_of_the_request(stage: Stage) -> None:
    request = SnapshotRead(1, 0, 0, needed_index=10**6)
    stage.backups.read(GATEWAY, request, stage.now)
    stage.backups.advance(stage.source, stage.now)
    assert not stage.parts
    stage.now += backups.STORE_SECONDS_MAX
    assert "not ready" in stage.settle().failure


def test_what_nobody_reads_on_is_removed(stage: Stage) -> None:
    stage.read(0, 0)
    part = stage.settle()
    assert len(stage.names()) == 1
    stage.now += backups.IDLE_SECONDS_MAX
    stage.settle()
    assert stage.names() == []
    stage.read(part.snapshot_id, len(part.blob))
    assert "is no longer available" in stage.parts[-1][1].failure


def test_a_snapshot_is_its_readers_and_ends_with_it(stage: Stage) -> None:
    stage.read(0, 0)
    part = stage.settle()
    stage.read(part.snapshot_id, 0, OTHER)
    assert stage.parts[-1][0] == OTHER
    assert stage.parts[-1][1].failure
    stage.read(part.snapshot_id, part.total_bytes)
    assert "beyond the end" in stage.parts[-1][1].failure
    assert stage.names() == []
    stage.read(0, 0)
    stage.settle()
    stage.read(0, 0, OTHER)
    stage.settle()
    stage.backups.forget(GATEWAY)
    assert len(stage.names()) == 1


def test_there_are_only_so_many(stage: Stage) -> None:
    for _ in range(backups.BACKUPS_MAX + 1):
        stage.read(0, 0)
    assert "are already being saved" in stage.parts[-1][1].failure


def test_a_disk_without_room_refuses_and_leaves_nothing(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage.read(0, 0)

    def full(*_: object) -> None:
        raise OSError("no space left on device")

    monkeypatch.setattr(backups, "Export", full)
    assert "no space" in stage.settle().failure
    assert stage.names() == []


def test_what_is_being_made_begins_again_with_the_next_store(stage: Stage) -> None:
    stage.read(0, 0)
    stage.backups.advance(stage.source, stage.now)
    stage.backups.store_closed(stage.now)
    stage.now += 1
    stage.backups.advance(None, stage.now)
    assert (stage.names(), stage.parts) == ([], [])
    stage.now += 1
    assert stage.settle().total_bytes > 400 * 3_000


def test_an_encrypted_member_sends_clear_text_and_has_none_on_its_disk(tmp_path: Path) -> None:
    keys = EncryptionKeys([b"k" * 32])
    keys.use(keys.ids[0])
    contents, secret = [], os.urandom(16)
    for name, given in (("clear", None), ("encrypted", keys)):
        (tmp_path / name).mkdir()
        stage = Stage(tmp_path / name, given)
        for number in range(400):
            stage.store.put(b"k%d" % number, secret * 100)
        stage.read(0, 0)
        part = stage.settle()
        on_disk = b"".join(each.read_bytes() for each in stage.directory.iterdir())
        assert (secret in on_disk) == (given is None)
        content = part.blob
        while len(content) < part.total_bytes:
            stage.read(part.snapshot_id, len(content))
            content += stage.settle().blob
        contents.append(content)
        stage.backups.close()
        stage.backend.close()
    assert contents[0] == contents[1]


def test_each_phase_shows_its_progress(stage: Stage) -> None:
    stage.read(0, 0)
    seen = []
    while not stage.parts:
        stage.backups.advance(stage.source, stage.now)
        seen.append(dict(stage.backups.facts())["progress"])
    assert {each.split()[0] for each in seen} == {"writing", "sending"}
    assert "writing a snapshot: 100%" in seen


@pytest.fixture
def member(tmp_path: Path) -> Iterator[Member]:
    with moving_store(tmp_path / "member", tmp_path) as member:
        yield member


def download(stage: Stage, part: SnapshotPart) -> bytes:
    content = part.blob
    while len(content) < part.total_bytes:
        stage.read(part.snapshot_id, len(content))
        content += stage.settle().blob
    assert hashlib.sha256(content[:-32]).digest() == content[-32:]
    return content


def failure_of(stage: Stage, part: SnapshotPart) -> str:
    """Continue a download, which must fail before its end."""
    offset, total_bytes = len(part.blob), part.total_bytes
    while not part.failure:
        assert offset < total_bytes
        stage.read(part.snapshot_id, offset)
        part = stage.settle()
        offset += len(part.blob)
    return part.failure


def test_the_copy_is_compressed_and_outlives_the_history_and_the_store(stage: Stage) -> None:
    values = [os.urandom(500).hex().encode() * 5 for _ in range(300)]
    for value in values:
        stage.store.put(b"pod", value)
    stage.read(0, 0)
    slow = stage.settle()
    assert 3 * sum(each.stat().st_size for each in stage.directory.iterdir()) < slow.total_bytes
    assert (stage.backups.history, stage.backend.open_reads()) == (None, 0)
    stage.store.compact(701)
    stage.read(0, 0)
    assert values[0] not in download(stage, stage.settle())
    stage.backups.store_closed(stage.now)
    stage.source = None
    content = download(stage, slow)
    assert all(value in content for value in values)


def test_a_damaged_copy_fails_in_the_middle_and_is_removed(stage: Stage) -> None:
    stage.read(0, 0)
    part = stage.settle()
    (path,) = stage.directory.iterdir()
    with path.open("r+b") as file:
        file.seek(path.stat().st_size * 3 // 4)
        file.write(b"damage")
    assert "damaged" in failure_of(stage, part)
    assert (stage.names(), stage.backups.failed_count) == ([], 1)


def test_parts_can_be_repeated_and_skipped_and_each_step_stays_short(stage: Stage) -> None:
    stage.read(0, 0)
    content = download(stage, stage.settle())
    for last in (len(content) - 5, len(content) - backups.PART_BYTES):
        stage.read(0, 0)
        snapshot_id = stage.settle().snapshot_id
        stage.read(snapshot_id, 900_000)
        stage.backups.advance(stage.source, stage.now)
        assert stage.parts[-1][1].blob == content[: backups.PART_BYTES]
        stage.settle()
        for offset in (0, 0, 7, len(content) - backups.PART_BYTES - 5, last):
            stage.read(snapshot_id, offset)
            assert stage.settle().blob == content[offset : offset + backups.PART_BYTES]
        assert stage.names() == []


@pytest.mark.parametrize("steps", [0, 8, 1_000])
def test_the_end_of_a_call_removes_its_snapshot_and_no_other(stage: Stage, steps: int) -> None:
    for sender, call, request_id in (
        (GATEWAY, 5, 1),
        (GATEWAY, 5, 2),
        (GATEWAY, 6, 1),
        (OTHER, 5, 1),
    ):
        request = SnapshotRead(call, 0, 0, call=call, client_request_id=request_id)
        stage.backups.read(sender, request, stage.now)
    for _ in range(steps):
        stage.backups.advance(stage.source, stage.now)
    stage.backups.drop(GATEWAY, SnapshotDrop(5, 1), stage.now)
    assert dict(stage.backups.facts())["backups_open"] == "3"
    stage.backups.drop(GATEWAY, SnapshotDrop(5), stage.now)
    assert stage.backups.history is None
    stage.settle()
    assert stage.names() == ["backup-1003-snapshot.partial", "backup-1004-snapshot.partial"]
    assert len(stage.parts) == 4


def test_a_download_outlives_its_session_until_its_place_is_needed(stage: Stage) -> None:
    def begin(session: int) -> SnapshotPart:
        stage.now += 1
        stage.backups.read(GATEWAY, SnapshotRead(1, 0, 0, call=session), stage.now)
        return stage.settle()

    def read(part: SnapshotPart, session: int) -> SnapshotPart:
        stage.backups.read(GATEWAY, SnapshotRead(2, part.snapshot_id, 0, call=session), stage.now)
        return stage.settle()

    parts = [begin(session) for session in range(backups.BACKUPS_MAX)]
    for session in (1, 2, 3):
        stage.backups.drop(GATEWAY, SnapshotDrop(session, can_resume=True), stage.now)
    assert read(parts[1], 11).blob
    assert begin(12).blob
    assert [bool(read(part, 13).blob) for part in parts] == [True, True, False, True]
    assert not begin(14).blob
    stage.backups.drop(GATEWAY, SnapshotDrop(11, can_resume=True), stage.now)
    assert begin(15).blob


def test_an_unfinished_copy_does_not_outlive_its_session(stage: Stage) -> None:
    stage.read(0, 0)
    stage.backups.drop(GATEWAY, SnapshotDrop(0, can_resume=True), stage.now)
    assert dict(stage.backups.facts())["backups_open"] == "0"


def test_snapshots_stay_in_memory_until_it_runs_short(tmp_path: Path, member: Member) -> None:
    stage = Stage(tmp_path, placement=member.placement)
    for number in range(30):
        stage.store.put(b"k%d" % number, bytes([number]) * 100_000)
    parts = []
    for _ in range(backups.BACKUPS_MAX):
        stage.read(0, 0)
        stage.now += 1
        parts.append(stage.settle())
    from_memory = download(stage, parts.pop())
    assert stage.names() == []

    member.set_free(500)
    stage.now += 1
    stage.settle()
    assert len(stage.names()) == len(parts)
    assert {download(stage, part) for part in parts} == {from_memory}
    assert stage.names() == []
    stage.backend.close()


@pytest.mark.parametrize("loop_notices_first", [False, True])
def test_a_snapshot_is_discarded_without_the_loop_before_memory_runs_out(
    tmp_path, member, loop_notices_first
):
    stage = Stage(tmp_path, placement=member.placement)
    stage.store.put(b"k", bytes(2 * backups.PART_BYTES))
    stage.store.put(b"l", bytes(2 * backups.PART_BYTES))
    stage.read(0, 0)
    part = stage.settle()
    memory = stage.backups._backups[part.snapshot_id].stored._memory._file
    assert memory.size()
    member.set_free(50)
    wait_until(lambda: not memory.size(), "the memory is free")
    if loop_notices_first:
        stage.backups.advance(stage.source, stage.now)
    assert "memory ran out" in failure_of(stage, part)
    assert stage.backups.failed_count == 1
    assert dict(stage.backups.facts())["backups_open"] == "0"
    stage.backend.close()


def test_the_memory_of_snapshots_counts_as_free_for_the_store(member: Member) -> None:
    member.set_free(1)
    member.placement.record_snapshot_bytes(100 << 20)
    assert member.is_in_memory_after(1)
    member.placement.record_snapshot_bytes(0)
    assert not member.is_in_memory_after(1)


@pytest.mark.parametrize(("timeout", "waits"), [(0, True), (3600, True), (5, False), (0.5, True)])
def test_a_file_waits_for_the_disk_unless_its_client_would_time_out(tmp_path, timeout, waits):
    disk, clock = MemoryFileSystem(), ManualClock()
    stage = Stage(tmp_path, clock=clock, disk=disk)
    for number in range(50):
        stage.store.put(b"k%d" % number, os.urandom(100_000))
    stage.backups.read(GATEWAY, SnapshotRead(1, 0, 0, timeout_seconds=timeout), 0.0)
    while not stage.parts:
        clock.advance(1)
        stage.backups.advance(stage.source, clock.now())
    stage.backups.close()
    stage.backend.close()
    assert ("wait_for_writeback" in disk.calls) == waits


def test_an_id_that_was_not_issued_yet_is_refused(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    stage.read(0, 0)
    stage.read(1001, 0)
    assert stage.settle().blob
    assert [bool(part.failure) for _, part in stage.parts] == [True, False]
    stage.backend.close()


def test_a_negative_offset_is_refused(stage: Stage) -> None:
    stage.read(0, 0)
    stage.read(stage.settle().snapshot_id, -1)
    assert "offset -1" in stage.settle().failure


def test_a_disk_needs_room_for_the_size_of_the_store(tmp_path: Path) -> None:
    disk = MemoryFileSystem()
    disk.room_bytes = 1
    stage = Stage(tmp_path, disk=disk)
    stage.read(0, 0)
    part = stage.settle()
    assert part.is_disk_failure
    assert f"at least {stage.source.size().used_bytes}" in part.failure
    stage.backend.close()
