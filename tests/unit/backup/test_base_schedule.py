"""Tests that a cluster's archivers write one base backup between them, but never omit one that is needed."""

from __future__ import annotations

import itertools
import random
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.unit.backup import archives
from tests.unit.backup.archives import DAY, Troubled, archive_of
from tests.unit.backup.history import CLUSTER, History
from tests.waiting import wait_until
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.object_store import StoredObject
from zetcd.core.archive import schedule
from zetcd.core.archive.cover import is_broken
from zetcd.core.archive.manifests import KeySet, manifest_name
from zetcd.messages.kv import PutRequest

age_keys = pytest.importorskip("zetcd.backup.stores.age_keys", reason="no zetcd[backup]")


class Listed(Troubled):
    """A store that records which prefixes are listed within a cluster's folder."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.prefixes: list[str] = []

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        self.prefixes.append(prefix.partition("/")[2])
        return super().list_objects(prefix, start)


class Member:
    """A member and its archiver. All members have the same log."""

    def __init__(self, directory: Path, keys: ArchiveKeys) -> None:
        self.log, self.store = History(directory), Listed(directory.parent / "archive")
        self.archiver = Archiver(
            self.log.paths,
            StoredArchive(self.store, CLUSTER, keys),
            self.log.seen,
            seconds_max=0.0,
            waits_for_bases=False,
            base_seconds=DAY,
        )
        self.archive, self.bases = self.archiver.archive, self.archiver.bases

    def step(self, now: float) -> None:
        """Run the archiver, take any checkpoint that it requests, and let any upload finish."""
        self.archiver.step(now)
        names = self.log.checkpoints.names()
        if self.bases.requested_index > (names[-1].index if names else 0):
            self.log.checkpoint()
        wait_until(lambda: self.archiver.step(now) or not self.bases._upload.is_running)

    def close(self) -> None:
        self.archiver.close()
        self.log.close()


def new_keys(path: Path) -> ArchiveKeys:
    public = age_keys.write_identity(path)
    return ArchiveKeys(age_keys.encryptor_for([public]), recipients=(public,))


def write(members: list[Member], size: int = 1) -> None:
    request = PutRequest(b"k", random.randbytes(size))
    for each in members:
        each.log.execute(request)


def uploads(members: list[Member], *times: float) -> list[int]:
    """Run the archivers at the given times, and return how many base backups each of them wrote."""
    before = [each.bases.written_count for each in members]
    for now, each in itertools.product(times, members):
        each.step(now)
    return [each.bases.written_count - count for each, count in zip(members, before, strict=True)]


@pytest.fixture
def members(tmp_path: Path, monkeypatch) -> Iterator[list[Member]]:
    """Three members whose archive has one base backup. Each random wait is half of its limit."""
    monkeypatch.setattr(random, "random", lambda: 0.5)
    monkeypatch.setattr(schedule, "_SEGMENTS_BYTES_MIN", 20_000)
    (tmp_path / "archive").mkdir()
    keys = new_keys(tmp_path / "key")
    with ExitStack() as stack:
        made = [stack.enter_context(closing(Member(tmp_path / name, keys))) for name in "abc"]
        write(made)
        assert uploads(made, 0) == [1, 0, 0]
        yield made


@pytest.mark.slow
def test_four_rounds_of_checkpoints_leave_four_base_backups(members: list[Member]) -> None:
    for now in range(1000, 5000, 1000):
        write(members, 30 * now)
        assert uploads(members, now, now + 100) == [0, 0, 0], "the old checkpoints save nothing"
        for each in members:
            write(members)
            each.log.checkpoint()
        assert uploads(members, now + 200) == [0, 0, 0]
        # Archiving the entries includes a search for other members' segments.
        members[1].store.prefixes.clear()
        assert uploads(members, now + 214) == [0, 0, 0]
        assert uploads(members, now + 215, now + 300) == [1, 0, 0]
        folders = [each for each in members[1].store.prefixes if not each.endswith("-")]
        assert folders == ["base/", "keys/"]


def test_the_shortest_wait_decides_who_writes_a_scheduled_base_backup(members, monkeypatch) -> None:
    tomorrow, shares = time.time_ns() + DAY * 10**9, iter([0.9, 0.1, 0.5])
    monkeypatch.setattr(time, "time_ns", lambda: tomorrow)
    monkeypatch.setattr(random, "random", lambda: next(shares, 0.5))
    write(members)
    assert uploads(members, *range(100, 140, 3)) == [0, 1, 0]
    assert not members[2].log.checkpoints.names()


def make_due(members: list[Member], reason: str, tmp_path: Path) -> None:
    """Make every member request and take a checkpoint at time 100. The last one also has an earlier checkpoint."""
    write(members)
    members[-1].log.checkpoint()
    for _ in range(3):
        uploads(members, 50)
        write(members)
    archive, keys = members[0].archive, new_keys(tmp_path / "new")
    if reason == "gap":
        archive.remove(archive.contents().segments[-2])
    for each in members:
        each.bases.refresh(archive.sizes())
        if reason == "keys":
            each.archive.keys = keys
    assert uploads(members, 100) == [0, 0, 0]
    assert all(each.bases.requested_index for each in members)


@pytest.mark.parametrize("reason", ["gap", "keys"])
def test_one_base_backup_serves_everyones_urgent_reason(members, reason, tmp_path) -> None:
    make_due(members, reason, tmp_path)
    assert uploads(members, 101) == [1, 0, 0]
    assert uploads(members, 200, 300) == [0, 0, 0]
    for each in members:
        assert (each.bases.requested_index, each.bases.newest_index) == (0, each.archiver.index)
    assert not is_broken(members[0].archive.contents())


@pytest.mark.slow
@pytest.mark.parametrize("flaw", ["too early", "unfinished", "other recipient", "other disk key"])
@pytest.mark.parametrize("reason", ["gap", "keys"])
def test_a_base_backup_that_does_not_serve_is_ignored(members, reason, flaw, tmp_path) -> None:
    make_due(members, reason, tmp_path)
    archive, files = members[-1].archive, members[-1].log.checkpoints
    if flaw == "other recipient":
        archive.keys = new_keys(tmp_path / "other")
    archive.put_base(files, files.names()[0 if flaw == "too early" else -1])
    base = archive.contents().bases[-1]
    manifest = archive.records.manifest(base)
    if flaw in ("unfinished", "other disk key"):
        archive.remove(manifest_name(base))
    if flaw == "other disk key":
        keys = KeySet(("retired",), archive.keys.recipients)
        archive.records.put_manifest(base, replace(manifest, keys=keys))
    assert uploads(members[:1], 101) == [1]


def test_another_archiver_makes_up_for_a_failed_upload(members, tmp_path) -> None:
    make_due(members, "gap", tmp_path)
    members[0].store.troubles.append("full")
    assert uploads(members, 101) == [0, 1, 0]
    assert members[0].bases.failure
    assert uploads(members, 200, 201) == [0, 0, 0]
    assert not members[0].bases.failure


def test_an_entry_that_commits_as_a_base_backup_falls_due_awaits_its_timestamp(
    tmp_path, history
) -> None:
    stored, earlier = archive_of(tmp_path / "archive"), []
    history.records_commits = False

    def poll() -> MemberObservation:
        return earlier.pop() if earlier else history.seen()

    archiver = Archiver(history.paths, stored, poll, seconds_max=0.0, base_seconds=DAY)
    with closing(archiver), closing(History(tmp_path / "other")) as other:
        archiver.check_archive()
        # Comparing the other member's segment with the log polls the member for a second time.
        archives.archive(other, stored)
        earlier.append(history.seen())
        history.add_entries(1)
        archiver.step(2.0)
        assert (archiver.index, archiver.committed, archiver.bases.requested_index) == (1, 2, 1)
        archiver.step(3.0)
        assert archiver.index == 2
