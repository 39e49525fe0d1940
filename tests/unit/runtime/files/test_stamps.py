"""Tests that changes made to a data directory by following etcd's runbooks are detected.

Each fix that the error message suggests must work.
"""

from __future__ import annotations

import errno
import itertools
import shutil
import subprocess
from pathlib import Path

import pytest

from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.stamps import (
    MemberDirectories,
    refuse_mixed_directories,
    stamp_start,
    stamp_stop,
)


def start(parts: MemberDirectories) -> None:
    """Simulate the effects of starting a member on its data directory."""
    refuse_mixed_directories(parts)
    parts.wal_dir.mkdir(parents=True, exist_ok=True)
    stamp_start(parts)
    fill(parts)


def fill(parts: MemberDirectories) -> None:
    for directory in (parts.wal_dir, parts.store_dir, parts.member_dir / "snap"):
        directory.mkdir(parents=True, exist_ok=True)
    (parts.wal_dir / "00000000-0000000000000001.wal").touch()
    (parts.store_dir / "data.mdb").touch()


def stopped(directory: Path) -> MemberDirectories:
    parts = MemberDirectories(directory, directory / "wal")
    start(parts)
    stamp_stop(parts)
    return parts


def refusal(parts: MemberDirectories) -> str:
    def files() -> dict[Path, object]:
        return {each: each.is_file() and each.read_bytes() for each in parts.data_dir.rglob("*")}

    before = files()
    with pytest.raises(DataDirMismatch) as caught:
        refuse_mixed_directories(parts)
    assert files() == before
    return caught.value.detail


def type_advice(text: str) -> None:
    command = text.partition("run: ")[2].partition(". Nothing was changed")[0]
    subprocess.run(["sh", "-c", command], check=True)


def exchange(parts: MemberDirectories, name: str, source: Path) -> None:
    shutil.rmtree(parts.data_dir / name)
    shutil.copytree(source / name, parts.data_dir / name)


SOME = [each for count in (1, 2) for each in itertools.combinations(("member", "wal", "db"), count)]


@pytest.mark.parametrize("names", SOME)
def test_parts_of_other_data_are_refused_and_both_are_named(tmp_path: Path, names) -> None:
    own, other = stopped(tmp_path / "own"), stopped(tmp_path / "other")
    ids = [each.log_stamp.read_text().split('"')[3][:8] for each in (own, other)]
    for name in names:
        exchange(own, name, other.data_dir)
    assert all(each in refusal(own) for each in ids)


@pytest.mark.parametrize("names", [each for each in SOME if each != ("db",)])
def test_a_removal_of_some_parts_is_refused(tmp_path: Path, names) -> None:
    parts = stopped(tmp_path)
    for name in names:
        shutil.rmtree(tmp_path / name)
    assert "Unlike etcd" in refusal(parts)


def test_the_store_may_be_removed_and_everything_may_be_copied(tmp_path: Path) -> None:
    parts = stopped(tmp_path / "own")
    shutil.copytree(parts.data_dir, tmp_path / "copy")
    shutil.rmtree(parts.store_dir)
    for directory in ("own", "copy"):
        assert '"number":4' in stopped(tmp_path / directory).log_stamp.read_text()


@pytest.mark.parametrize("is_stamped", [True, False])
def test_the_data_can_be_kept_without_member(tmp_path: Path, is_stamped: bool) -> None:
    parts = MemberDirectories(tmp_path / "it's", tmp_path / "log disk")
    (start if is_stamped else fill)(parts)
    shutil.rmtree(parts.member_dir)
    stamp_stop(parts)
    type_advice(refusal(parts))
    start(parts)
    assert parts.member_stamp.read_bytes() == parts.log_stamp.read_bytes()


@pytest.mark.parametrize("name", ["member", "wal"])
def test_an_earlier_copy_is_refused(tmp_path: Path, name: str) -> None:
    parts = stopped(tmp_path / "own")
    shutil.copytree(parts.data_dir, tmp_path / "copy")
    stopped(parts.data_dir)
    exchange(parts, name, tmp_path / "copy")
    text = refusal(parts)
    assert f"{parts.data_dir / name} is from an older copy" in text
    type_advice(text)
    start(parts)


def test_a_copy_made_while_the_member_ran_is_an_earlier_one(tmp_path: Path) -> None:
    parts = stopped(tmp_path / "own")
    start(parts)
    shutil.copytree(parts.data_dir, tmp_path / "copy")
    stamp_stop(parts)
    exchange(parts, "member", tmp_path / "copy")
    assert "older copy" in refusal(parts)


def test_what_etcdutl_restored_is_to_be_imported(tmp_path: Path) -> None:
    parts = stopped(tmp_path)
    parts.member_stamp.unlink()
    (parts.member_dir / "snap" / "db").touch()
    assert f"zetcdutl import {tmp_path}" in refusal(parts)


def test_a_crash_between_two_stamps_keeps_no_member_from_starting(tmp_path: Path) -> None:
    parts = MemberDirectories(tmp_path, tmp_path / "wal")
    fill(parts)
    # A stamp without padding is replaced, and a directory at the temporary file's path makes that fail.
    for stamp in (parts.log_stamp, parts.member_stamp) * 2 + (parts.log_stamp,):
        obstacle = stamp.with_name(f"{stamp.name}.new")
        obstacle.mkdir()
        if stamp.exists():
            stamp.write_bytes(stamp.read_bytes().rstrip())
        start(parts)
        start(parts)
        obstacle.rmdir()
        start(parts)
    assert parts.member_stamp.read_bytes() == parts.log_stamp.read_bytes()


def test_a_stamp_is_updated_in_place_unless_a_backup_links_to_it(tmp_path: Path) -> None:
    parts, backup = stopped(tmp_path), tmp_path / "backup"
    backup.hardlink_to(parts.member_stamp)
    before = backup.read_bytes()
    with parts.log_stamp.open("rb") as same_file:
        start(parts)
        assert same_file.read() == parts.member_stamp.read_bytes() != before
    assert backup.read_bytes() == before


def test_a_stamp_of_the_store_that_a_power_loss_emptied_is_written_again(tmp_path: Path) -> None:
    parts = stopped(tmp_path)
    parts.store_stamp.write_bytes(b"")
    start(parts)
    running = parts.log_stamp.read_bytes()
    stamp_stop(parts)
    assert parts.store_stamp.read_bytes() == running


def test_a_damaged_stamp_is_written_again(tmp_path: Path) -> None:
    parts = stopped(tmp_path)
    parts.member_stamp.write_bytes(b"\xff" * 5_000)
    start(parts)
    refuse_mixed_directories(parts)
    assert parts.member_stamp.read_bytes() == parts.log_stamp.read_bytes()


@pytest.mark.parametrize("name", ["member/stamp", "wal/log-stamp"])
@pytest.mark.parametrize("is_removed", [False, True])
def test_one_damaged_stamp_is_written_again(tmp_path: Path, name: str, *, is_removed: bool) -> None:
    parts, path = stopped(tmp_path), tmp_path / name
    path.write_bytes(path.read_bytes().replace(b'"number":2', b'"number":6'))
    if is_removed:
        path.unlink()
    start(parts)
    assert parts.member_stamp.read_bytes() == parts.log_stamp.read_bytes()


def test_checkpoints_that_cannot_be_listed_are_not_taken_for_none(tmp_path):
    parts = MemberDirectories(tmp_path, tmp_path / "wal")
    parts.member_dir.mkdir()
    (parts.member_dir / "snap").symlink_to("snap")
    with pytest.raises(OSError, match=rf"Errno {errno.ELOOP}\b"):
        refuse_mixed_directories(parts)
