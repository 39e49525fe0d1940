"""Tests that a log with a gap is opened only if its term, vote and last entry can still be verified."""

from __future__ import annotations

import os
import random
import shutil
from contextlib import closing
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from tests.doubles.files import MemoryFileSystem
from zetcd.errors import WalCorruption
from zetcd.messages.raft import (
    ConfState,
    EntryType,
    HardState,
    History,
    HistoryState,
    LogEntry,
    LogIdentity,
    SnapshotMetadata,
)
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.birth import file_fingerprint
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.files.history_file import write_history_state
from zetcd.runtime.files.log_scan import segment_names
from zetcd.runtime.files.log_storage import LogOptions, open_log

OPTIONS = LogOptions(1, 2, segment_bytes=2048, directory_id=lambda: 7, skips_damage=True)
COUNTS = HistoryState(History(id=99), counts_since=1)


def written(seed: int, options: LogOptions = OPTIONS):
    """Return a disk and a closed log that contains votes, overwritten entries and checkpoint marks."""
    disk, rng, state = MemoryFileSystem(), random.Random(seed), HardState(2)
    with closing(open_log(disk, "/wal", options)) as log:
        log.append(
            [
                StorageAppend(
                    hard_state=state, log_identity=LogIdentity(log.log_identity.id), history=COUNTS
                )
            ]
        )
        for _ in range(12):
            first = log.last_index + 1
            if rng.random() < 0.3:
                state = HardState(state.term + 1, rng.randint(1, 3), state.commit)
                log.append([StorageAppend(hard_state=state)])
                first = rng.randint(state.commit + 1, first)
            elif rng.random() < 0.5:
                state = changed(state, commit=rng.randint(state.commit, log.last_index))
            entries = [
                LogEntry(EntryType.NORMAL, state.term, first + at, b"data") for at in range(2)
            ]
            log.append([StorageAppend(tuple(entries), state)])
            if state.commit and rng.random() < 0.2:
                mark = SnapshotMetadata(state.commit, log.term_of(state.commit), ConfState())
                log.append([StorageAppend(snapshot=mark)])
        entries = log.read(1, 99, 1 << 20)
    return disk, log, entries


def flip(disk: MemoryFileSystem, name: str, offset: int) -> None:
    content = bytearray(disk.content_of(f"/wal/{name}"))
    content[offset] ^= 1
    disk.damage(f"/wal/{name}", bytes(content))


@pytest.mark.parametrize("seed", range(8))
def test_no_flipped_bit_changes_the_vote_or_the_end_of_a_log_that_opens(seed):
    original, before, entries = written(seed)
    outcomes = set()
    for name, end in before.segment_ends():
        for offset in range(448, end, 64):
            flip(disk := original.process_crash(), name, offset)
            try:
                log = open_log(disk, "/wal", OPTIONS)
            except WalCorruption:
                assert name == before.segment_ends()[-1][0]
                outcomes.add("refused")
                continue
            outcomes.add("opened")
            assert (log.hard_state, log.log_identity) == (before.hard_state, before.log_identity)
            assert log.last_index == before.last_index
            assert log.read(log.first_index, 99, 1 << 20) == entries[log.first_index - 1 :]
            assert max(log.snapshot.index, log.recovered.needed_index) >= log.first_index - 1
            assert_is_repaired(
                disk, log, SnapshotMetadata(log.last_index, entries[-1].term, ConfState())
            )
    assert outcomes == {"opened", "refused"}


def assert_is_repaired(disk, log, mark):
    log.append([StorageAppend(snapshot=mark)])
    log.seal(log.recovered.damaged_segment)
    log.drop_through(log.recovered.damaged_segment)
    left = disk.crash(lambda _path, _page: False)
    after = open_log(left, "/wal", replace(OPTIONS, skips_damage=False))
    assert (after.hard_state, after.log_identity, after.last_index) == (
        log.hard_state,
        log.log_identity,
        log.last_index,
    )


def test_only_its_own_history_file_proves_that_a_log_with_a_gap_counts():
    disk, log, _ = written(0, replace(OPTIONS, segment_bytes=16_384))
    (name,) = segment_names(disk, "/wal")
    content = disk.content_of(f"/wal/{name}")
    flip(disk, name, content.index(b"zWB1", 513))
    assert open_log(disk.process_crash(), "/wal", OPTIONS).log_identity == log.log_identity
    for log_id, state in ((log.log_identity.id, changed(COUNTS, counts_since=0)), (5, COUNTS)):
        write_history_state(disk, "/wal", log_id, state)
        with pytest.raises(WalCorruption):
            open_log(disk, "/wal", OPTIONS)


def test_a_bad_sector_is_a_gap_but_never_a_torn_end():
    disk, before, _ = written(0)
    names = segment_names(disk, "/wal")
    disk.spoil(f"/wal/{names[0]}", 0)
    with closing(open_log(disk, "/wal", OPTIONS)) as log:
        assert (log.recovered.damaged_segment, log.last_index) == (0, before.last_index)
    disk.spoil(f"/wal/{names[-1]}", 0)
    with pytest.raises(ReadFailed):
        open_log(disk, "/wal", OPTIONS)


def test_a_file_keeps_its_mark_when_its_owner_is_set_and_a_copy_has_another(tmp_path):
    (path := tmp_path / "lock").touch()
    mark = file_fingerprint(path)
    os.chown(path, os.getuid(), os.getgid())
    path.chmod(0o660)
    assert file_fingerprint(path) == mark != file_fingerprint(shutil.copy2(path, tmp_path / "copy"))
