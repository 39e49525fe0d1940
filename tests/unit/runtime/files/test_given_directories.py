"""Tests that user-created directories are accepted, and that unusable ones produce a suggested fix."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.wording import mentions
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.given_directories import prepare_directory

NOBODY = 65_534


def mode_of(path: Path) -> int:
    return path.stat().st_mode & 0o7777


def test_a_missing_directory_is_made_for_this_user_alone(tmp_path: Path) -> None:
    tmp_path.chmod(0o2775)
    with capture_logs() as lines:
        prepare_directory(tmp_path / "a" / "b", "data-dir")
    assert mode_of(tmp_path / "a" / "b") & 0o777 == 0o700
    assert lines == []


@pytest.mark.parametrize("mode", [0o755, 0o2770, 0o2775, 0o777])
@pytest.mark.parametrize("content", ["", "lost+found", "wal", "00000001-0000000000000001.wal"])
def test_others_are_shut_out_of_what_is_for_a_member(
    tmp_path: Path, mode: int, content: str
) -> None:
    path = tmp_path / "data"
    path.mkdir()
    path.chmod(mode)
    if content:
        (path / content).mkdir()
    with capture_logs() as lines:
        prepare_directory(path, "data-dir")
        prepare_directory(path, "data-dir")
    assert mode_of(path) == mode & ~0o077
    assert [(each["log_level"], each["mode"]) for each in lines] == [("warning", f"{mode:04o}")]


def test_what_others_need_stays_open_and_is_warned_of(tmp_path: Path) -> None:
    shared, temporary = tmp_path / "home", tmp_path / "tmp"
    shared.mkdir()
    shared.chmod(0o755)
    (shared / "somebody's").touch()
    temporary.mkdir()
    temporary.chmod(0o1777)
    for path, mode in ((shared, 0o755), (temporary, 0o1777)):
        with capture_logs() as lines:
            prepare_directory(path, "wal-dir")
        assert mode_of(path) == mode
        assert [each["mend"] for each in lines] == [f"chmod 700 {path}"]
        assert lines[0]["setting"] == "wal-dir"


def test_a_link_leads_to_the_directory(tmp_path: Path) -> None:
    disk, link = tmp_path / "disk", tmp_path / "data"
    disk.mkdir(mode=0o700)
    link.symlink_to(disk)
    prepare_directory(link, "data-dir")
    disk.rmdir()
    with pytest.raises(DataDirMismatch, match=f"a symlink to {disk}, .*; mount"):
        prepare_directory(link, "data-dir")


def test_a_file_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(DataDirMismatch, match=r"wal-dir .*file is not a directory"):
        prepare_directory(tmp_path / "file", "wal-dir")
    with pytest.raises(DataDirMismatch, match=": Not a directory"):
        prepare_directory(tmp_path / "file" / "data", "wal-dir")


def as_nobody(path: Path) -> str:
    """Claim a directory as an unprivileged user in a child process, and return the error message, if any."""
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)
        try:
            prepare_directory(path, "data-dir")
        except DataDirMismatch as error:
            os.write(writer, error.detail.encode())
        finally:
            os._exit(0)
    os.close(writer)
    os.waitpid(pid, 0)
    with os.fdopen(reader) as answer:
        return answer.read()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can be another user")
def test_what_belongs_to_another_user_is_used_if_it_can_be_written_to() -> None:
    path = Path(f"/tmp/zetcd-given-{os.getpid()}")
    path.mkdir()
    try:
        path.chmod(0o775)
        os.chown(path, 0, NOBODY)
        assert as_nobody(path) == ""
        # In practice, this happens when the member has been run as root once.
        (path / "lock").touch(mode=0o600)
        refused = as_nobody(path)
        assert f"user {NOBODY} cannot write to {path}/lock, which is owned by user 0" in refused
        assert f"chown -R {NOBODY} {path}" in refused
        (path / "lock").unlink()
        path.chmod(0o755)
        assert mentions(as_nobody(path), f"write to {path}", "user 0", "mode 0755")
    finally:
        for each in path.iterdir():
            each.unlink()
        path.rmdir()
