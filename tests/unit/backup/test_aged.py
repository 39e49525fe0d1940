"""Counts what the readers of an old archive request."""

from __future__ import annotations

import os
import shutil
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.aged_archive import Age, counting_log, write_aged
from tests.unit.backup.archives import DAY, MONDAY, at, ignored
from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.archiver import Archiver
from zetcd.backup.base_backup import current_recipients, write_base
from zetcd.backup.catalog import archives_in, highest_revision
from zetcd.backup.comparison import archive_ends
from zetcd.backup.inspect import KeyRange, store_at
from zetcd.backup.listing import list_archive
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.mark import is_archived
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.prove import LiveCluster, prove, prove_with_checkpoint
from zetcd.backup.prune import prune
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.stores.object_store import StoredObject
from zetcd.backup.survey import survey
from zetcd.core.archive.cover import spans
from zetcd.core.archive.named_points import NamedPoint
from zetcd.core.archive.retention import Retention
from zetcd.messages.cluster import HashKVResponse
from zetcd.messages.kv import ResponseHeader
from zetcd.offline.candidates import Candidates
from zetcd.runtime.files.archive_hold import read_summary

#: 200 entries and ten base backups a day.
AGE = Age(1400, 70, end=MONDAY + 7 * DAY)


class Metered(DirectoryStore):
    """A directory that counts requests, and can delay the answer to a complete listing."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.reads = self.complete_listings = 0
        self.has_listed, self.may_answer = threading.Event(), threading.Event()
        self.may_answer.set()

    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        self.reads += 1
        return super().read(name, size, offset)

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        found = super().list_objects(prefix, start)
        if len(found) > AGE.segments // 2:
            self.complete_listings += 1
            self.has_listed.set()
            assert self.may_answer.wait(60)
        return found


@pytest.fixture(scope="module")
def week(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("aged")
    write_aged(root, AGE)
    return root


@pytest.fixture
def store(week: Path, tmp_path: Path) -> Metered:
    return Metered(shutil.copytree(week, tmp_path / "archive", copy_function=os.link))


@pytest.fixture
def stored(store: Metered) -> StoredArchive:
    return StoredArchive(store, CLUSTER)


@pytest.fixture
def archiver(history: History, stored: StoredArchive) -> Iterator[Archiver]:
    history.commit(counting_log(AGE.segments)[1:])
    with closing(Archiver(history.paths, stored, history.seen, seconds_max=0.0)) as made:
        yield made


@pytest.mark.parametrize(
    ("target", "revision", "listings"),
    [
        (RestoreTarget(), 1400, 0),
        (RestoreTarget(revision=7), 7, 1),
        (RestoreTarget(revision=200), 200, 1),
        (RestoreTarget(index=205), 205, 1),
        (RestoreTarget(wall_ms=(MONDAY + DAY) * 1000), 200, 1),
    ],
)
def test_a_restore_reads_only_what_is_near_its_point(
    store, stored, tmp_path, target, revision, listings
) -> None:
    with closing(at(stored, tmp_path / "restored", target)) as replay:
        assert replay.state.current_revision == revision
    assert store.complete_listings == listings
    assert store.reads < 50


def test_only_the_list_of_keys_reads_every_manifest(store, stored) -> None:
    assert highest_revision(archives_in(store), pytest.fail) == AGE.segments
    assert store.reads < 10
    assert list_archive(stored).pieces == AGE.segments
    assert store.reads < AGE.bases + 20
    assert store.complete_listings == 2


def test_waiting_for_a_mark_lists_only_the_end(store, stored) -> None:
    assert is_archived(stored, NamedPoint(1390, "", 1390), 0)
    assert not is_archived(stored, NamedPoint(1401, "", 1401), 0)
    assert store.complete_listings == 0


@pytest.mark.parametrize(
    ("retention", "alone", "first"),
    [
        (Retention(8 * DAY), [], 0),
        (Retention(6.5 * DAY), [], 80),
        (Retention(4 * DAY, daily=2), [380, 560], 580),
        (Retention(5.97 * DAY, weekly=1), [160], 180),
    ],
)
def test_pruning_keeps_the_points_that_0_7_0_kept(store, stored, retention, alone, first) -> None:
    prune(stored, retention, AGE.end, ignored, removes=True)
    assert store.complete_listings == 1
    assert spans(stored.contents()) == (*((each, each) for each in alone), (first, AGE.segments))


def test_segments_merges_and_bases_need_no_complete_listing(store, history, archiver) -> None:
    store.complete_listings = 0
    history.add_entries(1)
    archiver.step(1.0)
    history.checkpoint()
    archiver.archive.put_base(history.checkpoints, history.checkpoints.names()[-1])
    archiver.step(2.0, is_last=True)
    archiver.join()
    assert (archiver.index, store.complete_listings) == (AGE.segments + 1, 0)
    assert (1, 64) in [each[:2] for each in archiver.archive.contents().segments]


def test_changes_are_archived_while_a_listing_waits(store, history, archiver) -> None:
    store.has_listed.clear()
    store.may_answer.clear()
    with capture_logs() as logs, closing(ArchiveMaintenance(0, None, None)) as maintenance:
        maintenance.step(archiver, 1.0, waits=False)
        assert store.has_listed.wait(60)
        history.add_entries(3)
        archiver.step(2.0)
        store.may_answer.set()
        assert archiver.index == AGE.segments + 3
        maintenance.step(archiver, 3.0, waits=True)
    # The outdated listing lacks the new entries, which must not be mistaken for a loss.
    assert logs == []
    summary = read_summary(history.paths.wal_dir)
    assert (summary.gaps, summary.failing, summary.window_start) == (0, (), MONDAY + 432)


@pytest.mark.slow
def test_archivers_share_segments_again_after_a_simultaneous_write(
    tmp_path, store, stored, history, archiver
) -> None:
    def write(writer, now):
        history.add_entries(1)
        peer.add_entries(1)
        writer.step(now)

    with closing(History(tmp_path / "peer")) as peer:
        peer.commit(counting_log(AGE.segments)[1:])
        with closing(Archiver(peer.paths, stored, peer.seen, seconds_max=0.0)) as other:
            write(archiver, 1.0)
            # The other archiver does not see this segment yet, and writes a longer one.
            (path,) = (tmp_path / "archive").glob(f"*/{stored.contents().newest}")
            hidden = path.rename(tmp_path / "uploading")
            write(other, 1.0)
            hidden.rename(path)
            store.complete_listings = 0
            for turn in range(20):
                write((archiver, other)[turn % 2], 5.0 * (turn + 1))
    assert store.complete_listings == 0
    index = archiver.index - 2
    assert sum(each.first <= index <= each.last for each in stored.contents().segments) == 1


@pytest.mark.slow
def test_a_recent_segment_that_is_lost_is_written_again(stored, history, archiver) -> None:
    stored.remove(_archive_entries(history, archiver, 2)[0])
    assert archiver.check_archive().summary.gaps == 0
    assert spans(stored.contents()) == ((0, AGE.segments + 2),)


@pytest.mark.slow
def test_a_gap_that_another_archiver_closes_is_reported_at_once(
    stored, history, archiver, tmp_path
) -> None:
    # The log cannot fill a gap that is followed by a damaged segment.
    lost, damaged = _archive_entries(history, archiver, 3)[:2]
    stored.remove(lost)
    next(tmp_path.rglob(str(damaged))).write_bytes(b"damaged")
    with closing(ArchiveMaintenance(0, None, None)) as maintenance:
        maintenance.step(archiver, 1.0, waits=True)
        assert read_summary(history.paths.wal_dir).window_start == 0
        history.checkpoint()
        stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
        _archive_entries(history, archiver, 1)
        maintenance.step(archiver, 2.0, waits=True)
    assert archiver.bases.written_count == 0
    assert read_summary(history.paths.wal_dir).window_start > 0


def test_a_gap_after_a_new_base_backup_is_noticed_at_once(stored, history, archiver) -> None:
    _archive_entries(history, archiver, 1)
    history.checkpoint()
    name = history.checkpoints.names()[-1]
    stored.remove(_archive_entries(history, archiver, 2)[0])
    archiver.bases.record_written(name, stored.put_base(history.checkpoints, name))
    assert archiver.bases.is_broken


def _archive_entries(history: History, archiver: Archiver, count: int):
    for _ in range(count):
        history.add_entries(1)
        archiver.step(1.0, is_last=True)
    return archiver.archive.contents().segments[-count:]


def test_a_lagging_archiver_does_not_take_pruning_for_a_loss(stored) -> None:
    prune(stored, Retention(DAY), AGE.end, ignored, removes=True)
    found = survey(stored, archived=200)
    assert not found.lacks_entries
    assert found.listing.summary == list_archive(stored).summary


def test_proofs_read_only_the_end(store, stored, history, archiver) -> None:
    _archive_entries(history, archiver, 1)
    history.checkpoint()
    store.reads = store.complete_listings = 0
    files = history.checkpoints
    proof = prove_with_checkpoint(stored, files, files.names()[-1], None, ignored)
    theirs = HashKVResponse(ResponseHeader(proof.revision, 2), proof.hash, 0, proof.revision)
    live = LiveCluster(proof.revision, lambda _: theirs)
    assert prove(stored, live, None, ignored) == proof
    assert store.complete_listings == 0
    assert store.reads < 50


def test_a_base_backup_on_demand_reads_only_the_end(store, stored) -> None:
    assert current_recipients(stored) == ()
    assert write_base(stored, find(stored, RestoreTarget()), None, ignored)[0] == AGE.segments
    assert store.complete_listings == 0
    assert store.reads < 50


def test_the_keys_to_revert_are_read_near_their_point(store, stored) -> None:
    point = find(stored, RestoreTarget(revision=205))
    with store_at(stored, point, ignored) as past:
        assert [each.value for each in past.keys(KeyRange(b"count"))] == [b"205"]
    assert store.complete_listings == 1
    assert store.reads < 50


def test_a_recovery_plan_reads_only_the_ends(store) -> None:
    ends = archive_ends(archives_in(store), Candidates(f"{CLUSTER:x}", ()), None, pytest.fail)
    assert [each.revision for each in ends] == [AGE.segments]
    assert store.complete_listings <= 1
    assert store.reads < 10
