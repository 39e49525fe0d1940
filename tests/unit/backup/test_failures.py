"""Tests for how archiving and restoring handle failing object stores, objects, clocks, leaders and disks."""

from __future__ import annotations

import os
import random
import re
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import (
    SECOND,
    Troubled,
    archive,
    archive_of,
    at,
    history_hash,
    ignored,
)
from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.repository import StoredArchive
from zetcd.backup.run import POLL_SECONDS, ArchiverLoop
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.verify import verify
from zetcd.core.checkpoint.checkpoint_format import (
    CheckpointDescription,
    CheckpointName,
    Trailer,
    encode_description,
    encode_trailer,
)
from zetcd.errors import CorruptArchive, NotArchived
from zetcd.messages.kv import PutRequest
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend

REVISION = re.compile(r"--to-revision (\d+)")


@pytest.mark.parametrize("trouble", ["full", "forgets", "cuts"])
def test_a_place_that_is_full_or_lies_gets_everything_later(
    tmp_path: Path, history: History, trouble: str
) -> None:
    archive_of(tmp_path / "archive")
    store = Troubled(tmp_path / "archive")
    stored = StoredArchive(store, CLUSTER)

    def begin() -> Archiver:
        return Archiver(history.paths, stored, MemberObservation, seconds_max=0.0)

    with closing(ArchiverLoop(begin)) as following:
        for count in (1, 3, 0):
            history.add_entries(3)
            store.troubles = [trouble] * count
            pauses = [following.run_once(is_last=False) for _ in range(count + 1)]
            assert pauses[-1] == POLL_SECONDS
            assert all(each > POLL_SECONDS for each in pauses[:-1])
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision


def test_a_full_directory_is_named_with_the_next_step(tmp_path: Path) -> None:
    store = Troubled(tmp_path)
    store.troubles = ["full"]
    with pytest.raises(OSError, match=rf"No space left.*{tmp_path}"):
        store.put("a", [b"1"])


def test_what_another_leader_has_replaced_is_not_archived(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(3)
    last = history.storage.last_index
    lost = LogEntry(EntryType.NORMAL, 2, last + 1, b"never committed")
    history.storage.append([StorageAppend((lost,), HardState(2, 1, last))])
    following = Archiver(history.paths, stored, MemberObservation, seconds_max=0.0)
    with closing(following):
        following.step(1.0, SECOND)
        assert following.index == last
        empty = LogEntry(EntryType.NORMAL, 3, last + 1)
        history.storage.append([StorageAppend((empty,), HardState(3, 1, last + 1))])
        history.applier.apply_entries([empty], now=0.0)
        following.step(2.0, 2 * SECOND)
    (found,) = (each for segment in stored.contents().segments for each in stored.segment(segment).entries
                if each.index == last + 1)  # fmt: skip
    assert found == empty


def test_a_clock_that_jumps_never_brings_later_changes(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    seen = {}
    for true_second, shown in ((10, 10), (20, 9999), (30, 30), (40, 5), (50, 50)):
        history.add_entries(3)
        archive(history, stored, shown)
        seen[true_second] = history.revision
    for second in (10, 30, 50):
        with closing(
            at(stored, tmp_path / str(second), RestoreTarget(wall_ms=second * SECOND))
        ) as replay:
            assert replay.state.current_revision <= seen[second]
    assert "may be missing" in find(stored, RestoreTarget(wall_ms=50 * SECOND)).note
    with closing(at(stored, tmp_path / "x", RestoreTarget(revision=seen[40]))) as replay:
        assert replay.state.current_revision == seen[40]


def damage(rng: random.Random, directory: Path) -> str:
    """Damage or delete a random object, and return its name."""
    found = sorted(each for each in directory.rglob("*") if each.is_file())
    path = rng.choice(found)
    content = path.read_bytes()
    match rng.choice(["cut", "flipped", "missing", "emptied"]):
        case "cut":
            path.write_bytes(content[: rng.randrange(1, len(content))])
        case "flipped":
            place = rng.randrange(len(content))
            path.write_bytes(content[:place] + bytes([content[place] ^ 4]) + content[place + 1 :])
        case "missing":
            path.unlink()
        case _:
            path.write_bytes(b"")
    return path.name


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_of_a_damaged_archive_comes_the_newest_state_or_the_last_good_point(
    tmp_path: Path, seed: int
) -> None:
    history, stored = History(tmp_path / "member", seed), archive_of(tmp_path / "archive")
    for part in range(6):
        history.add_entries(4)
        archive(history, stored)
        if part in (1, 3):
            history.checkpoint()
            stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
    name = damage(random.Random(seed), tmp_path / "archive")
    wanted = history.revision
    try:
        with closing(at(stored, tmp_path / "newest", RestoreTarget())) as replay:
            reached = replay.state.current_revision
        assert reached == wanted or not stored.contents().segments[5:]
        wanted = reached
    except NotArchived as error:
        (wanted,) = map(int, REVISION.findall(str(error)))
    except CorruptArchive as error:
        if name not in str(error):
            raise
        (told,) = REVISION.findall(str(error))
        wanted = int(told)
        # Delete the damaged object, as the manual instructs.
        next((tmp_path / "archive").rglob(name)).unlink()
    with closing(at(stored, tmp_path / "good", RestoreTarget(revision=wanted))) as replay:
        assert history_hash(replay.backend, 0) == history_hash(history.backend, wanted)
    # The member keeps running, and all of its subsequent changes can be restored.
    history.add_entries(4)
    history.checkpoint()
    archive(history, stored)
    history.execute(PutRequest(b"new"))
    archive(history, stored)
    with closing(at(stored, tmp_path / "later", RestoreTarget())) as replay:
        assert history_hash(replay.backend, 0) == history_hash(history.backend, history.revision)
    history.close()


def test_too_little_disk_is_told_before_anything_is_read(tmp_path: Path, history: History) -> None:
    history.add_entries(3)
    index = history.checkpoint()
    (name,) = history.checkpoints.names()
    info = history.checkpoints.info(name)
    packed = encode_description(info.description)
    tables_bytes = 1 << 42
    trailer = encode_trailer(Trailer(len(packed), tables_bytes, info.digest))
    assert info.description == CheckpointDescription(CLUSTER, info.snapshot, history.revision, 0)
    assert name == CheckpointName(index, 2)
    base = tmp_path / "archive" / f"{CLUSTER:016x}" / "base" / (
        f"{index:016x}-{2:016x}-{info.digest.hex()[:16]}.checkpoint"
    )  # fmt: skip
    base.parent.mkdir(parents=True)
    with base.open("wb") as file:
        # Create a sparse file, which takes almost no disk space.
        os.truncate(file.fileno(), tables_bytes)
        file.seek(tables_bytes)
        file.write(packed + trailer)
    stored = StoredArchive(DirectoryStore(tmp_path / "archive"), CLUSTER)
    with pytest.raises(OSError, match="No space left on device") as raised:
        at(stored, tmp_path / "new", RestoreTarget())
    assert str(tmp_path / "new") in str(raised.value)
    assert list((tmp_path / "new").iterdir()) == []
