"""Tests that a member reverts to a backup copied over its data directory, even if newer checkpoints remain."""

from __future__ import annotations

import errno
import shutil
import time

import pytest

from tests.unit.offline.stopped_member import MEMBERS, exported_revision, files_of, log_of, surveyed
from zetcd.common.revisions import Recovery, clock_floor
from zetcd.offline.lone_member import force_put_back_member, force_single_member
from zetcd.offline.overwritten import roll_back_to_copy
from zetcd.offline.rejoin import move_data_aside
from zetcd.runtime.files.stamps import MemberDirectories, is_overwritten, stamp_start, stamp_stop
from zetcd.supervision.repair_files import OTHER_VOTERS_NAME


def test_an_only_member_starts_from_no_checkpoint_that_its_log_does_not_name(tmp_path):
    log = log_of(MEMBERS[0])
    files = files_of(tmp_path, log[:10])
    leftovers = {files.write_checkpoint(each).name for each in (log[:8], log)}
    for _ in range(2):
        roll_back_to_copy(files.paths)
        assert not any(files.paths.checkpoint_dir.iterdir())
    assert {each.name for each in files.paths.data_dir.glob("member/overwritten-*/*")} == leftovers


def test_a_member_of_three_rolls_back_behind_a_later_checkpoint(tmp_path):
    log = log_of(*MEMBERS)
    files = files_of(tmp_path, log[:10])
    files.write_checkpoint(log)
    roll_back_to_copy(files.paths)
    assert surveyed(files).index == 10


@pytest.mark.slow
def test_offline_commands_recover_the_copy_before_the_member_has_started(tmp_path):
    log = log_of(*MEMBERS)
    files = files_of(tmp_path, log[:10])
    parts = MemberDirectories(files.paths.data_dir, files.paths.wal_dir)
    stamp_start(parts)
    copied = {each: each.read_bytes() for each in (parts.log_stamp, parts.member_stamp)}
    later = files.write_checkpoint(log)
    files.write_store(log)
    stamp_stop(parts)
    assert surveyed(files).index == len(log)
    for path, content in copied.items():
        path.write_bytes(content)
    assert surveyed(files).index == 10
    assert force_single_member(files.paths).recovered.index == 10
    assert [each.name for each in tmp_path.glob("**/overwritten-*/*")] == [later.name]


def test_a_write_during_the_copy_does_not_count_as_damage(tmp_path):
    files = files_of(tmp_path, log_of(MEMBERS[0])[:11])
    files.lose_last_batch()
    parts = MemberDirectories(files.paths.data_dir, files.paths.wal_dir)
    stamp_start(parts)
    copied = parts.log_stamp.read_bytes()
    stamp_stop(parts)
    assert not surveyed(files).is_intact
    parts.log_stamp.write_bytes(copied)
    assert surveyed(files).is_intact
    roll_back_to_copy(files.paths)
    stamp_start(parts)
    assert (surveyed(files).index, surveyed(files).is_intact) == (10, True)


def test_a_copy_that_is_unpacked_again_after_a_recovery_is_recognized(tmp_path, tmp_path_factory):
    log, copy = log_of(*MEMBERS), tmp_path_factory.mktemp("copy")
    files = files_of(tmp_path, log[:10])
    parts = MemberDirectories(files.paths.data_dir, files.paths.wal_dir)
    stamp_start(parts)
    shutil.copytree(parts.data_dir, copy, dirs_exist_ok=True)
    stamp_stop(parts)
    move_data_aside(files.paths)
    parts.wal_dir.mkdir()
    stamp_start(parts)
    files.write_checkpoint(log)
    assert not is_overwritten(parts)
    shutil.copytree(copy, parts.data_dir, dirs_exist_ok=True)
    assert surveyed(files).index == 10
    stamp_start(parts)
    assert not is_overwritten(parts)


def put_back(directory, *members):
    files = files_of(directory, log_of(*members)[:10])
    parts = MemberDirectories(files.paths.data_dir, files.paths.wal_dir)
    stamp_start(parts)
    copied = parts.log_stamp.read_bytes()
    stamp_stop(parts)
    parts.log_stamp.write_bytes(copied)
    return files, parts


@pytest.mark.parametrize(("size", "has_grown"), [(1, False), (1, True), (3, False)])
def test_only_a_member_that_has_stayed_alone_needs_a_recovery(tmp_path, size, has_grown):
    files, _ = put_back(tmp_path, *MEMBERS[:size])
    if has_grown:
        (files.paths.wal_dir / OTHER_VOTERS_NAME).write_text("2")
    assert roll_back_to_copy(files.paths) == (size == 1 and not has_grown)


@pytest.mark.parametrize("size", [1, 3])
def test_the_next_start_respects_the_bump_of_a_forced_copy(tmp_path, size):
    files, parts = put_back(tmp_path / "data", *MEMBERS[:size])
    force_single_member(files.paths, Recovery(1000))
    assert not is_overwritten(parts)
    assert exported_revision(files) == 1011 - size


def test_a_lone_member_without_room_for_its_store_still_raises_its_revision(tmp_path, monkeypatch):
    def fail(**_):
        raise OSError(errno.ENOSPC, "No space left on device")

    files, _ = put_back(tmp_path / "data", MEMBERS[0])
    floor = clock_floor(time.time())
    assert roll_back_to_copy(files.paths)
    with monkeypatch.context() as patch:
        patch.setattr("tempfile.TemporaryDirectory", fail)
        made = force_put_back_member(files.paths)
    assert "lease revoke" in " ".join(made.notes)
    assert exported_revision(files) > floor
