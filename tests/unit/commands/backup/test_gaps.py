"""Tests that no command passes off the state before a gap as the latest one."""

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


@pytest.fixture(params=["revision 6", "log entry 6"])
def end(request, tmp_path, monkeypatch):
    """Archive revisions 2 to 6, with or without their numbers, lose revision 4, and return the archive's end."""
    monkeypatch.chdir(tmp_path)
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "the archive")
    seen = history.seen if "revision" in request.param else MemberObservation
    with closing(history), closing(Archiver(history.paths, stored, seen, seconds_max=0.0)) as each:
        for revision in range(2, 7):
            history.execute(PutRequest(b"k", b"%d" % revision))
            each.step(revision, revision * 1000)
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
