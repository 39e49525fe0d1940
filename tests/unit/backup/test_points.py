"""Tests that a restore point is either exact or comes with a note that says how far off it may be."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.backup.archives import archive, archive_of, at, config_of
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from tests.wording import mentions
from zetcd.backup.archiver import Archiver
from zetcd.backup.mark import is_archived, put_mark
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.run import RunOptions, archive_once
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.commands.zetcdutl.files import open_snapshot
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.tables import load_leases
from zetcd.core.etcd_snapshot import buckets
from zetcd.errors import NotArchived
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.runtime.lmdb.trust import mark_clean, mark_open


@pytest.mark.parametrize("absent", [MemberObservation(), None], ids=["down", "cut off"])
def test_a_time_at_which_the_member_was_behind_gets_a_note(tmp_path: Path, history, absent) -> None:
    stored, second = archive_of(tmp_path / "archive"), 0

    def seen() -> MemberObservation:
        away = absent or history.seen()._replace(has_leader=False)
        return away if 10 < second <= 30 else history.seen()

    with closing(Archiver(history.paths, stored, seen, seconds_max=0.0)) as archiver:
        for second in range(1, 60):
            # The member spends eight seconds catching up.
            history.add_entries(second == 5 or 30 < second < 39 or second == 55)
            archiver.step(second, second * 1000)
    notes = {
        each: find(stored, RestoreTarget(wall_ms=each * 1000)).note for each in (9, 28, 36, 54)
    }
    assert (notes[9], notes[54]) == ("", "")
    assert mentions(notes[28], "18 s", "missing")
    assert notes[36].startswith("changes from the last 26 s")


def test_a_time_is_found_among_many_segments(tmp_path: Path, history: History) -> None:
    stored, last = archive_of(tmp_path / "archive"), {}
    with closing(Archiver(history.paths, stored, history.seen, seconds_max=0.0)) as archiver:
        for second in range(1, 50):
            history.add_entries(1)
            archiver.step(second, second * 1000)
            last[second] = history.storage.last_index
    assert {e: find(stored, RestoreTarget(wall_ms=e * 1000 + 500)).index for e in last} == last


def test_a_mark_has_no_later_change_that_makes_no_revision(tmp_path: Path, history) -> None:
    stored = archive_of(tmp_path / "archive")
    archive(history, stored)
    history.execute(PutRequest(b"a"))
    mark = put_mark(stored, "before", history.revision, history.storage.last_index)
    target = RestoreTarget(mark.revision, index=mark.index)
    assert not is_archived(stored, mark, 0)
    assert "NOT in the archive" in run("list", tmp_path / "archive").output
    with pytest.raises(NotArchived, match="not been archived yet"):
        find(stored, target)
    history.execute(LeaseGrantRequest(ttl=60, id=5))
    archive(history, stored)
    history.checkpoint()
    stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
    assert is_archived(stored, mark, 0)
    with closing(at(stored, tmp_path / "x", target)) as replay, replay.backend.read() as reading:
        assert (replay.state.current_revision, load_leases(reading)) == (mark.revision, [])


def test_a_mark_that_is_not_archived_is_reported(tmp_path: Path, history: History) -> None:
    archive(history, archive_of(tmp_path / "archive"))
    noted = run("mark", tmp_path / "archive", "one", "--to-revision", "99")
    assert (noted.exit_code, "until its revision has been archived" in noted.stderr) == (0, True)
    waited = run("mark", tmp_path / "archive", "two", "--to-revision", "99", "--wait", "0")
    assert (waited.exit_code, "not archived within 0" in waited.stderr) == (1, True)


@pytest.mark.parametrize("is_clean", [True, False], ids=["clean stop", "crash"])
def test_the_last_write_of_a_stopped_member(tmp_path: Path, is_clean: bool) -> None:
    with closing(History(tmp_path / "member")) as history:
        history.records_commits = False
        history.execute(PutRequest(b"last"))
    if is_clean:
        mark_open(history.paths.store_dir)
        mark_clean(history.paths.store_dir)
    with capture_logs() as logs:
        done = archive_once(
            config_of(tmp_path / "member"), DirectoryStore(tmp_path), None, RunOptions()
        )
    warnings = [each.get("last_entry") for each in logs if each["log_level"] == "warning"]
    assert (done, warnings) == (((2, 2), []) if is_clean else ((1, 0), [2]))


def test_what_was_seen_committed_is_archived_after_a_crash(tmp_path: Path, history) -> None:
    stored, is_running = archive_of(tmp_path / "archive"), True
    history.records_commits = False
    history.execute(PutRequest(b"last"))
    with closing(
        Archiver(
            history.paths,
            stored,
            lambda: history.seen() if is_running else MemberObservation(),
            seconds_max=60,
        )
    ) as archiver:
        archiver.step(1.0)
        is_running = False
        archiver.step(2.0, is_last=True)
        assert archiver.index == 2


def test_an_export_has_no_alarm(tmp_path: Path, history: History) -> None:
    history.execute(PutRequest(b"a"), AlarmRequest(AlarmAction.ACTIVATE, 1, AlarmType.NOSPACE))
    with history.backend.read() as reading:
        assert load_alarms(reading)
    archive(history, archive_of(tmp_path / "archive"))
    assert run("export", tmp_path / "archive", tmp_path / "out.db").exit_code == 0
    with open_snapshot(tmp_path / "out.db", verifies=True, is_looked_up=True) as reader:
        assert list(reader.bucket(buckets.ALARM)) == []
