"""Tests that an archive never mixes two histories, and that an archiver never follows a deleted log."""

from __future__ import annotations

import errno
import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.backup.archives import (
    SECOND,
    Troubled,
    archive,
    archive_of,
    at,
    config_of,
    flip,
    history_hash,
    ignored,
)
from tests.unit.backup.history import CLUSTER, History
from tests.unit.backup.members import FIRST, LATER, folders, keys_in, member
from tests.unit.commands.backup.command_line import run
from zetcd.backup.archiver import Archiver
from zetcd.backup.continuity import MemberNotReady
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.repository import StoredArchive
from zetcd.backup.run import ArchiverLoop, open_archiver
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.verify import verify
from zetcd.errors import DataDirMismatch, ExitCode
from zetcd.messages.kv import PutRequest
from zetcd.messages.raft import HistoryOrigin
from zetcd.offline.check.log_check import read_log
from zetcd.runtime.files.archive_hold import read_hold, read_summary
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.checkpoint import describe_tables


@pytest.mark.parametrize("first_id", [0, 0xA], ids=["archive of 0.2.0", "with a history"])
@pytest.mark.parametrize("count", [2, 9], ids=["shorter", "longer"])
def test_a_later_history_gets_its_own_folder(tmp_path: Path, first_id: int, count: int) -> None:
    place = tmp_path / "archive"
    with closing(member(tmp_path / "one", b"a", 5, first_id)) as one:
        archive(one, archive_of(place))
    before = keys_in(place)
    with closing(member(tmp_path / "two", b"b", count, 0xB)) as two:
        archive(two, archive_of(place))
        two.execute(PutRequest(b"more"))
        archive(two, archive_of(place))
    assert folders(place) == [FIRST, LATER]
    names = [each["name"] for each in json.loads(run("list", place, "--json").stdout)]
    assert keys_in(place, "--cluster", names[0]) == before
    newest = keys_in(place, "--cluster", names[1])
    assert (len(newest), newest & before) == (count + 1, set())
    refusal = run("get", place, "--cluster", "c1").stderr
    assert all(f"--cluster {name}  # revision 1 to " in refusal for name in names)
    run("choose", place, LATER)
    assert newest == keys_in(place) == keys_in(place, "--cluster", "c1")
    assert LATER in run("get", place).stderr
    assert run("verify", place).stdout.count("Restored entries") == 2


def test_a_restore_does_not_choose_a_history_that_began_empty_after_another(tmp_path: Path) -> None:
    place = tmp_path / "archive"
    for name, count, history_id in (("one", 30, 0xA), ("two", 2, 0xB)):
        with closing(member(tmp_path / name, b"a", count, history_id)) as each:
            each.name_history(history_id, HistoryOrigin.FOUNDED)
            with closing(Archiver(each.paths, archive_of(place), each.seen, seconds_max=0)) as one:
                one.step(1.0)
    restore = ("restore", "--from", place, "--data-dir", tmp_path / "new")
    refusal = run(*restore).stderr
    assert f"--cluster {LATER}" in refusal.splitlines()[-1]
    assert not (tmp_path / "new").exists()

    restore += ("--cluster", LATER, "--above-archive")
    assert "with --bump-revision 0" in run(*restore, "--bump-revision", 0).stderr
    done = run(*restore, "--bump-revision", 20, "--mark-compacted")
    assert (done.exit_code, "is unknown" in done.stderr) == (0, False)
    (checkpoint,) = (tmp_path / "new").rglob("*.checkpoint")
    assert describe_tables(str(checkpoint), map_bytes=1 << 30).revision == 3 + 2 * 20


@pytest.mark.parametrize("now", [0, 1_800_000_000])
def test_a_restore_leaves_the_revision_to_the_first_leader(tmp_path, history, monkeypatch, now):
    history.add_entries(5)
    archive(history, archive_of(tmp_path / "archive"))
    monkeypatch.setattr("time.time", lambda: now)
    data = tmp_path / "new"
    done = run(
        "restore", "--from", tmp_path / "archive", "--data-dir", data, "--above-revision=900"
    )
    assert (done.exit_code, "--above-revision" in done.stderr) == (0, not now)
    with closing(read_log(OSFileSystem(), str(data / "wal"))) as log:
        identity = log.index.log_identity
    assert (identity.restored_revision, identity.recovers_above) == (history.revision + 10**9, 900)
    assert (identity.restored_term, log.index.hard_state.term) == (2, 1)


def test_a_restore_says_when_it_does_not_know_what_to_pass(
    tmp_path: Path, history: History
) -> None:
    """The archiver can only obtain revision numbers from a running member."""
    history.add_entries(5)
    archive(history, archive_of(tmp_path / "archive"))
    bump = ("--above-archive", "--bump-revision", 20, "--mark-compacted")
    done = run("restore", "--from", tmp_path / "archive", "--data-dir", tmp_path / "new", *bump)
    assert done.exit_code == 0
    assert f"the last revision of cluster {FIRST} is unknown" in done.stderr


def test_an_upgraded_member_continues_its_archive(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(5)
    archive(history, stored)
    assert stored.records.history() is None
    history.name_history(0xA)
    history.add_entries(5)
    archive(history, stored)
    assert folders(tmp_path / "archive") == [FIRST]
    assert stored.records.history().history_id == f"{0xA:016x}"
    assert stored.contents().newest.last == history.storage.last_index


def test_a_log_that_shares_no_entry_with_an_old_archive_does_not_continue_it(
    tmp_path: Path, history: History
) -> None:
    history.add_entries(3)
    archive(history, archive_of(tmp_path / "archive"))
    with closing(member(tmp_path / "two", b"b", 200, 0xB)) as two:
        two.release(two.checkpoint())
        archive(two, archive_of(tmp_path / "archive"))
    assert folders(tmp_path / "archive") == [FIRST, LATER]


@pytest.mark.parametrize("first_id", [0, 0xA])
def test_a_member_without_its_id_waits_and_claims_no_progress(tmp_path: Path, first_id) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(member(tmp_path / "one", b"a", 5, first_id)) as one:
        archive(one, stored)
    with closing(History(tmp_path / "two")) as two:
        two.name_history(0, HistoryOrigin.RESTORED)
        with pytest.raises(MemberNotReady, match="no history id yet"):
            archive(two, stored)
    # The member uses this value to compute its archive lag.
    assert read_hold(str(two.paths.wal_dir / "archived")).archived == 0


def test_an_old_copy_of_a_disk_is_noticed_although_it_was_behind(tmp_path: Path) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(member(tmp_path / "one", b"a", 5, 0xA)) as one:
        archive(one, stored)
    with closing(member(tmp_path / "copy", b"a", 2, 0xA)) as copy:
        with pytest.raises(MemberNotReady, match=r"up to index 6\b.* 3"):
            archive(copy, stored)
        assert (
            run(
                "run", "--data-dir", tmp_path / "copy", "--to", tmp_path / "archive", "--once"
            ).exit_code
            == 0
        )
        once = ("run", "--data-dir", tmp_path / "copy", "--to", tmp_path / "archive", "--once")
        asked = run(*once, "--base-every", "1s")
        assert (asked.exit_code, "old copy" in asked.output) == (1, True)
        copy.add_entries(9)
        archive(copy, stored)
    assert len(folders(tmp_path / "archive")) == 2


@pytest.mark.parametrize("change", ["moved", "removed", "forced"])
def test_the_archiver_follows_a_new_log_or_history(tmp_path: Path, change: str) -> None:
    place, directory = tmp_path / "archive", tmp_path / "member"
    place.mkdir()
    config, log = config_of(directory), member(directory, b"a", 3, 0xA)
    with closing(
        ArchiverLoop(lambda: open_archiver(config, DirectoryStore(place), 0.0))
    ) as running:
        running.run_once(is_last=False)
        if change == "forced":
            log.name_history(0xB, HistoryOrigin.FORCED)
            log.execute(PutRequest(b"new"))
        else:
            log.close()
            directory.rename(tmp_path / "old") if change == "moved" else shutil.rmtree(directory)
            with capture_logs() as logs:
                running.run_once(is_last=False)
            assert "no member log found" in logs[-1]["error"]
            log = member(directory, b"b", 4, 0xB)
        running.run_once(is_last=False)
    log.close()
    assert folders(place) == [FIRST, LATER]
    sizes = [len(keys_in(place, "--cluster", each)) for each in (LATER, f"{FIRST}-{0:016x}")]
    assert sizes == [4, 3]


def test_a_read_only_data_directory_ends_the_archiver(
    tmp_path: Path, history: History, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = os.open

    def on_a_read_only_mount(path, flags, *more, **named):
        if flags & os.O_RDWR and str(path).startswith(str(history.paths.wal_dir)):
            raise OSError(errno.EROFS, os.strerror(errno.EROFS))
        return real(path, flags, *more, **named)

    monkeypatch.setattr(os, "open", on_a_read_only_mount)
    config, store = config_of(tmp_path / "member"), DirectoryStore(tmp_path)
    with (
        closing(ArchiverLoop(lambda: open_archiver(config, store, 0.0))) as running,
        pytest.raises(DataDirMismatch, match="Mount the data directory read-write"),
    ):
        running.run_once(is_last=False)


@pytest.mark.parametrize("restarts", [False, True])
def test_an_archive_that_was_emptied_counts_as_a_gap(tmp_path: Path, history, restarts) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(3)
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0)
    archiver.step(1.0)
    shutil.rmtree(tmp_path / "archive" / FIRST)
    with capture_logs() as logs, closing(ArchiveMaintenance(0, None, None)) as maintenance:
        if restarts:
            archiver.close()
            archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0)
        with closing(archiver):
            for now in (100.0, 200.0):
                history.add_entries(1)
                archiver.step(now)
                maintenance.step(archiver, now, waits=True)
    assert any("archived before" in each["event"] for each in logs)
    assert read_summary(history.paths.wal_dir).gaps == 1
    assert run("verify", tmp_path / "archive").exit_code == 0


def test_nothing_is_written_into_a_bare_mount_point(tmp_path: Path) -> None:
    if (
        not os.access("/dev/shm", os.W_OK)
        or Path("/dev/shm").stat().st_dev == tmp_path.stat().st_dev
    ):
        pytest.skip("there is no second file system")
    link, bare = tmp_path / "archive", tmp_path / "bare"
    bare.mkdir()
    store = DirectoryStore(link)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as disk:
        link.symlink_to(disk)
        store.put("c1/a", [b"1"])
        link.unlink()
        link.symlink_to(bare)
        for use in (lambda: store.put("c1/b", [b"1"]), lambda: store.list_objects("c1/")):
            with pytest.raises(OSError, match="remount the original disk"):
                use()
        link.unlink()
        link.symlink_to(disk)
        assert (store.put("c1/b", [b"1"]), list(bare.iterdir())) == (True, [])


def test_a_stray_history_is_not_taken_for_the_newest_state(tmp_path: Path) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(member(tmp_path / "one", b"a", 3, 0xA)) as real:
        archive(real, stored, 10)
        with closing(member(tmp_path / "stray", b"b", 1, 0xB)) as stray:
            archive(stray, stored, 20)
        real.add_entries(1)
        archive(real, stored, 30)
    done = run("get", tmp_path / "archive", "--cluster", "c1")
    assert (done.exit_code, f"--cluster {LATER}" in done.stderr) == (1, True)


def test_an_extra_copy_does_not_release_the_log_of_the_real_archive(
    tmp_path: Path, history
) -> None:
    def once(place: Path | str) -> int:
        done = run("run", "--data-dir", tmp_path / "member", "--to", place, "--once")
        assert done.exit_code == 0, done.output
        return read_hold(str(history.paths.wal_dir / "archived")).archived

    real, extra = tmp_path / "real", tmp_path / "extra"
    real.mkdir()
    extra.mkdir()
    assert once(real) == 1
    history.execute(PutRequest(b"a"))
    assert [once(extra), once(extra), len(keys_in(extra))] == [1, 1, 1]
    assert once(f"{real.as_uri()}/") == 2


# --- repair ---------------------------------------------------------------------------------------


@pytest.fixture
def stored(tmp_path: Path) -> StoredArchive:
    return archive_of(tmp_path / "archive")


@pytest.fixture
def following(history: History, stored: StoredArchive) -> Iterator[Archiver]:
    """Yield an archiver that has written four segments, one per second from time 1 to time 4."""
    with closing(Archiver(history.paths, stored, MemberObservation, seconds_max=0.0)) as made:
        for second in range(1, 5):
            history.add_entries(3)
            made.step(second, second * SECOND)
        yield made


@pytest.mark.parametrize("turns", ["a b a b", "b a b a", "ab ab a", "ab ab b"])
def test_members_that_begin_at_different_checkpoints_write_one_archive(
    tmp_path: Path, stored: StoredArchive, turns: str
) -> None:
    with ExitStack() as opened:
        members = [opened.enter_context(closing(History(tmp_path / each))) for each in "ab"]
        archivers = {}
        for name, each, early in zip("ab", members, (60, 63), strict=True):
            each.add_entries(early)
            each.release(each.checkpoint())
            each.add_entries(65 - early)
            made = Archiver(each.paths, stored, MemberObservation, seconds_max=0.0)
            archivers[name] = opened.enter_context(closing(made))
        assert len(stored.contents().bases) == 2

        def turn(names: str) -> None:
            for each in members:
                each.add_entries(4)
            for name in names:
                archivers[name].step(1.0, SECOND)
            revision = members[0].revision
            with closing(at(stored, tmp_path / str(revision), RestoreTarget(revision))) as replay:
                assert history_hash(replay.backend, 0) == history_hash(members[0].backend, 0)

        for names in turns.split():
            turn(names)
        for each in archivers.values():
            each.check_archive()
        turn("ab")
        count = len(stored.contents().segments)
        turn("ab")
        assert len(stored.contents().segments) == count + 1, (
            "each entry is written once from now on"
        )
        assert [each.revision for each in verify(stored, tmp_path, ignored)] == [
            members[0].revision
        ]


@pytest.mark.parametrize("lost", [(0,), (1,), (3,), (0, 2), (0, 1, 2, 3)])
def test_missing_segments_are_written_again_from_the_log(
    tmp_path: Path,
    history: History,
    stored: StoredArchive,
    following: Archiver,
    lost: tuple[int, ...],
) -> None:
    segments = stored.contents().segments
    for each in lost:
        stored.remove(segments[each])
    following.check_archive()
    following.step(5.0, 5 * SECOND)
    assert [each.revision for each in verify(stored, tmp_path, ignored)] == [history.revision]
    if 0 not in lost:
        assert find(stored, RestoreTarget(wall_ms=SECOND)).index == segments[0].last


def test_a_base_that_the_store_has_cut_is_written_again(
    tmp_path: Path, history: History, stored: StoredArchive
) -> None:
    store = Troubled(tmp_path / "archive")
    store.troubles = ["cuts"]
    lying = StoredArchive(store, CLUSTER)
    history.checkpoint()
    with pytest.raises(OSError, match="bytes"):
        lying.put_base(history.checkpoints, *history.checkpoints.names())
    lying.put_base(history.checkpoints, *history.checkpoints.names())
    assert verify(stored, tmp_path, ignored)


def test_prune_removes_nothing_if_a_base_that_stays_is_damaged(
    tmp_path: Path, history: History, stored: StoredArchive
) -> None:
    for second in (10, 20, 30):
        history.add_entries(3)
        archive(history, stored, second)
        history.checkpoint()
        stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
    before = stored.contents()
    damaged = max((tmp_path / "archive").rglob("*.checkpoint"))
    flip(damaged)
    done = run("prune", tmp_path / "archive", "--keep", "1h", "--yes")
    assert (done.exit_code, stored.contents()) == (ExitCode.CORRUPTION, before)
    assert damaged.name in done.output


@pytest.mark.usefixtures("following")
def test_a_mark_belongs_to_the_owner_of_the_archive(tmp_path: Path) -> None:
    """A mark that was created and owned by root would prevent the archiver from listing the archive."""
    folder = tmp_path / "archive" / f"{CLUSTER:016x}"
    owner = os.geteuid() or 4711
    os.chown(folder, owner, -1)
    assert run("mark", folder.parent, "one", "--to-revision", "1").exit_code == 0
    assert {(folder / each).stat().st_uid for each in ("marks", "marks/one.json")} == {owner}
