"""Tests that the archive shows a replaced cluster that still accepts writes, and nothing else."""

import shutil
import time
from contextlib import closing

import pytest

from tests.unit.backup.archives import archive_of, days_of
from zetcd.backup.activity import find_rivalry, growing, read_ends
from zetcd.backup.archiver import Archiver
from zetcd.backup.catalog import archives_in, decide, exact_name
from zetcd.backup.choice import choose
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.core.archive.growth import Rivalry
from zetcd.core.archive.manifests import HistoryRecord, Manifest
from zetcd.core.archive.object_names import BaseName
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.files.archive_hold import read_summary


class Bucket(DirectoryStore):
    """A directory that counts the names that it lists, and can deny listings."""

    listed = 0
    denied = "nothing"

    def list_objects(self, prefix="", start="", *, is_hint=False):
        if self.denied in prefix:
            raise PermissionError(prefix)
        found = super().list_objects(prefix, start)
        self.listed += len(found)
        return found

    def folders(self):
        if self.denied == "folders":
            raise PermissionError
        return super().folders()


def begin(store, cluster_id, second, suffix=""):
    store.put(f"setup/0-{cluster_id:016x}-1-0-{0:016x}.age", [b""])
    folder = StoredArchive(store, cluster_id, history=suffix)
    folder.records.claim(HistoryRecord(f"{second:016x}", second * 1000))
    return folder


def write(folder, revision, second, *, is_late=False):
    seen = Timestamp(0 if is_late else (second - 1) * 1000, second * 1000, revision, revision)
    folder.put_segment([LogEntry(EntryType.NORMAL, 1, revision)], DIGEST_AT_START, (seen,))


def write_base(store, folder, revision, second):
    base = BaseName(revision, 1, f"{second:016x}")
    store.put(f"{folder.name}/{base}", [b""])
    folder.records.put_manifest(base, Manifest(revision, 0, second * 1000))


@pytest.fixture
def store(tmp_path):
    (tmp_path / "bucket").mkdir()
    return Bucket(tmp_path / "bucket")


@pytest.fixture
def old(store):
    folder = begin(store, 7, 10)
    write(folder, 1, 900)
    write(folder, 2, 990)
    return folder


@pytest.mark.parametrize(("cluster_id", "suffix"), [(3, ""), (7, "a" * 16)])
def test_an_earlier_cluster_or_history_is_reported_for_ten_minutes(store, old, cluster_id, suffix):
    new = begin(store, cluster_id, 1000, suffix)
    write(new, 1, 1010)
    write(new, 2, 1020)
    assert find_rivalry(store, 1030) is None
    write(old, 3, 1100)
    assert find_rivalry(store, 1699) == Rivalry(exact_name(old), exact_name(new), 1_100_000)
    assert find_rivalry(store, 1700) is None
    choose(old, [each for _, each in archives_in(store)])
    assert find_rivalry(store, 1110) is None


def test_a_choice_needs_no_access_to_other_clusters(store, old):
    new = begin(store, 3, 1000)
    write(new, 1, 1010)
    store.denied = new.name
    choose(old, [old, new])
    assert old.ranked().is_chosen


@pytest.mark.parametrize(("revision", "stands"), [(2, True), (3, False)])
def test_only_a_base_backup_beyond_the_log_ends_a_choice(store, old, revision, stands):
    new = begin(store, 3, 1000)
    write_base(store, new, 5, 1010)
    choose(new, [old])
    write_base(store, old, revision, 1100)
    assert decide(archives_in(store)).default == exact_name(new) * stands


def test_late_uploads_raise_nothing(store, old):
    begin(store, 3, 1000)
    write(old, 3, 995)
    write(old, 4, 1100, is_late=True)
    assert find_rivalry(store, 1110) is None


@pytest.mark.parametrize("denied", ["folders", "setup/", "7/", "log/"])
def test_a_denied_listing_raises_nothing(store, old, denied):
    begin(store, 3, 1000)
    write(old, 3, 1100)
    store.denied = denied
    assert find_rivalry(store, 1110) is None


def test_a_drill_on_a_copy_raises_nothing(store, old, tmp_path):
    copy = DirectoryStore(shutil.copytree(tmp_path / "bucket", tmp_path / "copy"))
    begin(copy, 3, 1000)
    write(old, 3, 1100)
    assert (find_rivalry(store, 1110), find_rivalry(copy, 1110)) == (None, None)


def test_a_standby_raises_nothing_even_if_it_shares_the_place(store, old):
    StoredArchive(store, 3).records.claim(HistoryRecord("b" * 16, 1_000_000))
    write(old, 3, 1100)
    assert find_rivalry(store, 1110) is None


def test_only_the_end_of_a_log_is_listed(store, old):
    begin(store, 3, 1000)
    for revision in range(3, 60):
        write(old, revision, 1000 + revision)
    for index in (55, 59):
        store.put(f"{old.name}/{BaseName(index, 1, 'a' * 16)}", [b""])
    store.listed = 0
    assert find_rivalry(store, 1100).gained_ms == 1_059_000
    assert store.listed <= 10


def test_a_second_reading_shows_growth_but_no_late_upload(store, old):
    now = int(time.time())
    ends = read_ends(store, [old], now)
    write(old, 3, now - 9, is_late=True)
    assert growing(store, ends, 0) == []
    write(old, 4, now)
    assert [each.growth.revision for each in growing(store, ends)] == [4]


@pytest.mark.parametrize("is_from_init", [True, False])
def test_an_archiver_of_init_tells_its_member(store, old, history, tmp_path, is_from_init):
    own = archive_of(tmp_path / "bucket")
    days_of(history, own, 1)
    begin(store, 3, 1000)
    write(old, 3, int(time.time()))
    check = (lambda _: "") if is_from_init else None
    with (
        closing(Archiver(history.paths, own, MemberObservation, seconds_max=0.0)) as archiver,
        closing(ArchiveMaintenance(0, None, None, why_unrestorable=check)) as maintenance,
    ):
        archiver.step(0)
        for now, is_reported in ((0, is_from_init), (29, is_from_init), (30, False)):
            maintenance.step(archiver, now, waits=True)
            assert bool(read_summary(history.paths.wal_dir).rivalry) == is_reported
            choose(old, [each for _, each in archives_in(store)])
