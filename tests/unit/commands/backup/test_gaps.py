"""Tests that no command passes off the state before a gap as the latest one, or as that of a later time."""

from __future__ import annotations

import shlex
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import archive_of
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.errors import ExitCode
from zetcd.messages.kv import PutRequest


def write_revisions(history, stored, seen, base=0):
    """Archive each of the revisions 2 to 6 in a segment at that second, and the revision ``base`` as a base backup."""
    with closing(history), closing(Archiver(history.paths, stored, seen, seconds_max=0.0)) as each:
        for revision in range(2, 7):
            history.execute(PutRequest(b"k", b"%d" % revision))
            each.step(revision, revision * 1000)
            if revision == base:
                history.checkpoint()
                stored.put_base(history.checkpoints, history.checkpoints.names()[-1])


@pytest.fixture(params=["revision 6", "log entry 6"])
def end(request, tmp_path, monkeypatch):
    """Archive revisions 2 to 6, with or without their numbers, lose revision 4, and return the archive's end."""
    monkeypatch.chdir(tmp_path)
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "the archive")
    seen = history.seen if "revision" in request.param else MemberObservation
    write_revisions(history, stored, seen)
    stored.remove(stored.contents().segments[2])
    return request.param


def test_a_restore_is_refused_with_a_command_that_accepts_the_loss(end):
    refused = run("restore", "--from", "the archive", "--data-dir", "new", "--name", "a")
    assert (refused.exit_code, Path("new").exists()) == (ExitCode.FAILED, False)
    assert ("revision 3," in refused.output, end in refused.output) == (True, True)
    done = run(*shlex.split(refused.output.splitlines()[-1])[2:])
    assert (done.exit_code, "Restored revision 3 " in done.output) == (0, True)
    assert (Path("new/wal").is_dir(), "--name a " in done.output) == (True, True)


@pytest.mark.usefixtures("end")
@pytest.mark.parametrize("words", [("export", "the archive", "file"), ("get", "the archive", "k")])
def test_other_readers_of_the_latest_state_are_refused(words):
    refused = run(*words)
    assert (refused.exit_code, Path("file").exists()) == (ExitCode.FAILED, False)
    assert run(*shlex.split(refused.output.splitlines()[-1])[2:]).exit_code == 0


@pytest.mark.usefixtures("end")
def test_a_base_backup_is_still_written():
    assert "Base backup written: revision 3" in run("now", "the archive").output


@pytest.mark.usefixtures("end")
@pytest.mark.parametrize("second", [4, 5, 9])
def test_a_time_in_or_after_the_gap_is_refused(second):
    refused = run("get", "the archive", "k", "--to-time", f"@{second}")
    assert (refused.exit_code, refused.stdout) == (ExitCode.FAILED, "")
    _, _, *words = shlex.split(refused.output.splitlines()[-1])
    assert (words[-2:], run(*words).stdout) == (["--to-revision", "3"], "k\n3\n")


@pytest.mark.usefixtures("end")
def test_the_time_of_the_last_good_change_is_restored_and_the_log_is_still_listed():
    assert run("get", "the archive", "k", "--to-time", "@3").stdout == "k\n3\n"
    assert run("log", "the archive", "--to-time", "@4").stdout.count("put") == 2


@pytest.mark.parametrize("lost", [2, 4], ids=["in the middle", "at the end"])
def test_a_time_in_a_damaged_segment_is_refused(tmp_path, lost):
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "archive")
    write_revisions(history, stored, history.seen)
    (tmp_path / "archive" / stored.name / str(stored.contents().segments[lost])).write_bytes(b"?")
    refused = run("get", tmp_path / "archive", "k", "--to-time", f"@{lost + 2}")
    assert (refused.exit_code, refused.stdout) == (ExitCode.CORRUPTION, "")
    assert f"--to-revision {lost + 1})" in refused.output


@pytest.mark.parametrize("base", [3, 4])
def test_a_base_backup_beside_the_gap_serves_only_its_own_time(tmp_path, base):
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "archive")
    write_revisions(history, stored, history.seen, base)
    for each in stored.contents().segments[0 if base == 3 else 2 : 3]:
        stored.remove(each)
    found = [run("get", tmp_path / "archive", "k", "--to-time", f"@{n}").stdout for n in (3, 4)]
    assert found == ["k\n3\n", "k\n4\n" * (base == 4)]
