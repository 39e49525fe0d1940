"""Tests that archiving resumes after failures."""

from __future__ import annotations

import os
import signal
import tempfile
import time
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from threading import Event

import pytest
from structlog.testing import capture_logs

from tests.unit.backup.archives import archive, archive_of, config_of, flip
from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.archiver import Archiver
from zetcd.backup.base_schedule import BaseUpload
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.repository import StoredArchive
from zetcd.backup.run import POLL_SECONDS, ArchiverLoop, open_archiver, waiting_seconds
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.verify import verify
from zetcd.commands.backup.options import exit_on_error
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.errors import ArchiveMismatch, DataDirMismatch
from zetcd.runtime.files.archive_hold import read_summary


def test_a_log_and_a_place_that_come_later_are_waited_for(tmp_path: Path) -> None:
    config, store = config_of(tmp_path / "member"), DirectoryStore(tmp_path / "archive")
    with closing(ArchiverLoop(lambda: open_archiver(config, store, 0.0))) as following:
        with capture_logs() as logs:
            pauses = [following.run_once(is_last=False) for _ in range(9)]
        assert pauses == [POLL_SECONDS] * 9, "the first writes must not wait"
        assert len(logs) == 1, "the same reason is told once"
        assert "first start" in logs[0]["error"]

        history = History(tmp_path / "member")
        history.add_entries(3)
        with capture_logs() as logs:
            pauses = [following.run_once(is_last=False) for _ in range(9)]
        assert pauses == [min(60.0, POLL_SECONDS * 2**each) for each in range(1, 10)]
        assert str(tmp_path / "archive") in logs[0]["error"]

        (tmp_path / "archive").mkdir()
        assert following.run_once(is_last=False) == POLL_SECONDS
        assert len(list((tmp_path / "archive").rglob("*.zlog"))) == 1

        # The archive's disk is temporarily unavailable.
        (tmp_path / "archive").rename(tmp_path / "gone")
        history.add_entries(3)
        assert following.run_once(is_last=False) > POLL_SECONDS
        (tmp_path / "gone").rename(tmp_path / "archive")
        assert following.run_once(is_last=False) == POLL_SECONDS
        assert len(list((tmp_path / "archive").rglob("*.zlog"))) == 2
        history.close()


def test_what_a_person_must_look_at_ends_it(tmp_path: Path) -> None:
    store = DirectoryStore(tmp_path / "archive")
    (tmp_path / "archive").mkdir()
    for seed, name in enumerate(("one", "two")):
        history = History(tmp_path / name, seed)
        history.add_entries(9)
        config = config_of(tmp_path / name)
        with closing(ArchiverLoop(lambda: open_archiver(config, store, 0.0))) as following:  # noqa: B023
            if seed:
                with pytest.raises(ArchiveMismatch):
                    following.run_once(is_last=False)
            else:
                following.run_once(is_last=True)
        history.close()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can be another user")
def test_a_directory_that_root_has_restored_is_waited_for() -> None:
    with tempfile.TemporaryDirectory() as name:
        directory, nobody = Path(name), 65_534
        member, store = directory / "member", DirectoryStore(directory / "archive")
        (directory / "archive").mkdir()
        History(member).close()
        config = config_of(member)

        def following() -> closing[ArchiverLoop]:
            return closing(ArchiverLoop(lambda: open_archiver(config, store, 0.0)))

        def turn_as_nobody(archiver: ArchiverLoop) -> float:
            os.seteuid(nobody)
            try:
                return archiver.run_once(is_last=False)
            finally:
                os.seteuid(0)

        with following() as begun, following() as new, capture_logs() as logs:
            begun.run_once(is_last=False)
            begun.close()
            with pytest.raises(DataDirMismatch, match="member's user"):
                turn_as_nobody(new)
            assert turn_as_nobody(begun) == POLL_SECONDS
            # The last turn raises an exception if any entries remain unarchived.
            begun.run_once(is_last=True)
        assert any("cannot read the log" in each.get("error", "") for each in logs)


def test_a_change_is_archived_in_time(tmp_path: Path) -> None:
    """A change must be archived within 10 seconds.

    Detecting the change takes up to 2 seconds, and 1 second is reserved for the upload.
    """
    stored = archive_of(tmp_path / "archive")
    with (
        closing(History(tmp_path / "member")) as history,
        closing(
            Archiver(history.paths, stored, MemberObservation, seconds_max=waiting_seconds(10))
        ) as archiver,
    ):
        for second in range(2, 10):
            archiver.step(second)
        assert archiver.index == history.storage.last_index


def test_a_stop_that_leaves_changes_behind_is_a_failure(tmp_path: Path) -> None:
    History(tmp_path / "member").close()
    config, store = config_of(tmp_path / "member"), DirectoryStore(tmp_path / "gone")
    with pytest.raises(OSError, match="most recent changes"):
        ArchiverLoop(lambda: open_archiver(config, store, 0.0)).run_once(is_last=True)


def test_a_clock_that_was_ahead_is_reported_and_the_summary_is_written(tmp_path: Path) -> None:
    stored, tomorrow = archive_of(tmp_path / "archive"), int(time.time()) + 86_400
    with closing(History(tmp_path / "member")) as history:
        archive(history, stored, tomorrow)
    stored.put_proof(5000, 1)
    following = ArchiverLoop(
        lambda: Archiver(history.paths, stored, MemberObservation, seconds_max=0.0)
    )
    with closing(following), capture_logs() as logs:
        following.run_once(is_last=False)
    assert logs[-1]["event"] == "the archive's time is ahead of this clock"
    assert read_summary(history.paths.wal_dir) == ArchiveSummary(
        tomorrow, 0, 5, 1, every_seconds=10, folder=stored.name, retention=""
    )
    (history.paths.wal_dir / "archived").unlink()
    assert read_summary(history.paths.wal_dir) is None


def test_changes_do_not_wait_for_a_slow_base(tmp_path: Path) -> None:
    may_finish = Event()

    class Slow(DirectoryStore):
        def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
            assert "/base/" not in name or may_finish.wait(90)
            return super().put(name, parts)

    stored = StoredArchive(Slow(tmp_path), CLUSTER)
    with (
        closing(History(tmp_path / "member")) as history,
        closing(BaseUpload(stored, history.checkpoints)) as upload,
    ):
        archive(history, stored)
        history.checkpoint()
        upload.offer(history.checkpoints.names()[0], 0.0)
        assert upload.finished(0.0, waits=False) is None
        history.add_entries(3)
        archive(history, stored)
        assert find(stored, RestoreTarget()).route.base is None
        may_finish.set()
        assert upload.finished(0.0, waits=True) is not None
        assert find(stored, RestoreTarget()).route.base is not None


def test_a_damaged_checkpoint_is_reported_once_and_stops_nothing(tmp_path: Path) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        history.checkpoint()
    flip(*history.paths.checkpoint_dir.glob("*.checkpoint"))
    with closing(BaseUpload(stored, history.checkpoints)) as upload, capture_logs() as logs:
        for now in (0.0, 999.0):
            upload.offer(history.checkpoints.names()[0], now)
            assert upload.finished(now, waits=True) is None
    assert [each["event"] for each in logs] == ["a damaged checkpoint was not archived"]
    assert not stored.contents().bases


def test_sigterm_leaves_no_temporary_store(tmp_path: Path) -> None:
    stored = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        archive(history, stored)

    def terminate(_: int) -> None:
        assert list(tmp_path.glob("zetcd-*"))
        handler = signal.getsignal(signal.SIGTERM)
        assert callable(handler)
        handler(signal.SIGTERM, None)

    with pytest.raises(SystemExit, match="143"), exit_on_error():
        verify(stored, tmp_path, terminate)
    assert not list(tmp_path.glob("zetcd-*"))
