"""Tests that a survey finds the data that can be salvaged from damaged files.

Exporting the member or forcing a new cluster must recover all of that data.
"""

from __future__ import annotations

import errno
import os
import random
from contextlib import closing

import pytest

from tests.unit.offline.check.member_files import MEMBER_ID, MemberFiles, part_of
from tests.unit.offline.damaged_log import LAST, LOG, damage_entry, log_of
from tests.unit.offline.stopped_member import (
    MEMBERS,
    exported_revision,
    files_of,
    members_of,
    refusal,
    surveyed,
)
from zetcd.commands.zetcdutl.main import run
from zetcd.common.revisions import MOVE, Recovery
from zetcd.config import config_from_table
from zetcd.errors import ExitCode, ForceRefused, WalCorruption
from zetcd.health.survivor import RecoverySource
from zetcd.messages.raft import ConfState, LogIdentity
from zetcd.offline.candidates import candidates_at
from zetcd.offline.check import CheckResult, check_member
from zetcd.offline.check.log_check import no_progress
from zetcd.offline.lone_member import force_single_member
from zetcd.offline.rebuild import unaccepted_loss
from zetcd.offline.stopped import defragment
from zetcd.offline.survey import Survey
from zetcd.runtime.files.damaged_files import set_aside, set_log_aside
from zetcd.runtime.files.durable import OSFileSystem


def revision_at(index):
    return 1 + index - len(MEMBERS)


def put_aside(files, path):
    set_aside(
        OSFileSystem(), str(path.parent), [path.name], f"{files.paths.data_dir}/damaged/store-1"
    )


def assert_forced_up_to(files, index):
    assert force_single_member(files.paths, MOVE, min_index=index).recovered.index == index
    assert members_of(files) == ConfState((MEMBER_ID,))
    assert surveyed(files).is_intact
    assert exported_revision(files) == revision_at(index)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("base", "log"),
    [
        (RecoverySource.STORE, RecoverySource.DAMAGED_LOG),
        (RecoverySource.CHECKPOINT, RecoverySource.DAMAGED_LOG),
        (RecoverySource.CHECKPOINT_SET_ASIDE, RecoverySource.LOG_SET_ASIDE),
        (RecoverySource.STORE_SET_ASIDE, RecoverySource.LOG_SET_ASIDE),
    ],
)
def test_entries_after_the_damage_are_recovered(tmp_path, base, log):
    files = files_of(tmp_path, LOG, commit=LAST - 2)
    damage_entry(files, 10)
    if log is RecoverySource.LOG_SET_ASIDE:
        files.replace_log(())
    if base in (RecoverySource.STORE, RecoverySource.STORE_SET_ASIDE):
        files.write_store(LOG[:10])
        path = files.paths.store_dir / "data.mdb"
    else:
        path = files.write_checkpoint(LOG[:10])
    if log is RecoverySource.LOG_SET_ASIDE:
        put_aside(files, path)
    found = surveyed(files)
    assert (found.index, found.sources, found.is_intact) == (LAST, (base, log), False)
    assert_forced_up_to(files, LAST)


def test_an_export_reads_the_log_that_was_set_aside(tmp_path):
    files = files_of(tmp_path, LOG, commit=LAST)
    files.replace_log(LOG[:5])
    assert exported_revision(files) == revision_at(LAST)


@pytest.mark.slow
def test_a_force_that_was_interrupted_without_a_log_can_be_repeated(tmp_path):
    files = files_of(tmp_path, LOG, commit=LAST)
    files.write_checkpoint(LOG)
    set_log_aside(OSFileSystem(), str(files.paths.wal_dir), f"{files.paths.wal_dir}/damaged/log-1")
    assert_forced_up_to(files, LAST)


@pytest.mark.slow
def test_a_known_loss_must_be_accepted_and_a_larger_one_is_refused(tmp_path):
    files = files_of(tmp_path, LOG, commit=LAST)
    damage_entry(files, 41)
    assert (surveyed(files).index, surveyed(files).lost_entries) == (40, 20)
    assert "--min-index 40" in refusal(files, WalCorruption)
    with pytest.raises(ForceRefused):
        force_single_member(files.paths, min_index=41)
    assert_forced_up_to(files, 40)


@pytest.mark.slow
@pytest.mark.parametrize("members", [MEMBERS[:1], MEMBERS])
def test_a_log_that_lost_its_end_is_damaged(tmp_path, members):
    files = files_of(tmp_path, log_of(members), commit=LAST)
    files.lose_last_batch()
    assert part_of(check_member(files.paths), "log").verdict is CheckResult.CORRUPT
    assert surveyed(files).sources == (RecoverySource.DAMAGED_LOG,)
    assert f"--min-index {LAST - 1}" in refusal(files, WalCorruption)
    assert force_single_member(files.paths, Recovery(1000), min_index=LAST - 1).recovered
    assert surveyed(files).is_intact
    assert exported_revision(files) == LAST - len(members) + 1000


@pytest.mark.parametrize("has_checkpoint", [False, True])
def test_a_damaged_log_without_a_store_still_names_the_other_voters(tmp_path, has_checkpoint):
    files = files_of(tmp_path, LOG, commit=LAST)
    files.lose_last_batch()
    if has_checkpoint:
        files.write_checkpoint(LOG[:10])
        damage_entry(files, 10)
    found = candidates_at(config_from_table({"data-dir": str(files.paths.data_dir)}), no_progress)
    assert {int(each.id, 16) for each in found.members} == {each.id for each in MEMBERS}


@pytest.mark.slow
def test_a_loss_of_unknown_size_must_be_accepted(tmp_path):
    files = files_of(tmp_path, LOG, commit=LAST)
    files.write_store(LOG[:10])
    for segment in files.segments():
        files.flip_bit(segment, 40)
    assert "--min-index 10" in refusal(files, WalCorruption)
    assert_forced_up_to(files, 10)


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["log", "log set aside", "checkpoint"])
def test_a_part_of_the_data_is_exported_only_on_request(tmp_path, damage):
    files, target = MemberFiles(tmp_path / "member"), tmp_path / "part.db"
    if damage == "checkpoint":
        files.write_log(LOG, commit=LAST, marks=[50], released=45, life=LogIdentity(1))
        files.write_checkpoint(LOG[:10])
    else:
        files.write_log(LOG, commit=LAST, life=LogIdentity(1))
        damage_entry(files, 11)
    if damage == "log set aside":
        files.replace_log(())
    files.write_store(())
    command = ["export", str(target), f"--data-dir={files.paths.data_dir}"]
    assert run(command) == run([*command, "--min-index=11"]) == ExitCode.CORRUPTION
    assert not target.exists()
    assert exported_revision(files, "--min-index=10") == revision_at(10)


def test_a_log_without_a_vote_is_forced_on_request(tmp_path):
    files = MemberFiles(tmp_path)
    files.write_log(LOG, commit=LAST)
    assert_forced_up_to(files, LAST)


def test_a_single_member_gets_a_new_log(tmp_path):
    log = log_of(MEMBERS[:1])
    files = files_of(tmp_path, log, commit=LAST)
    files.write_checkpoint(log[:20])
    damage_entry(files, 10)
    assert force_single_member(files.paths, min_index=LAST).recovered.index == LAST
    assert surveyed(files).is_intact
    assert force_single_member(files.paths).recovered is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_whatever_a_survey_shows_is_recovered(tmp_path, seed):
    rng, files = random.Random(seed), files_of(tmp_path, LOG, commit=LAST)
    kept = rng.randrange(5, LAST)
    files.write_checkpoint(LOG[:kept])
    for segment in rng.choices(files.segments(), k=2):
        files.flip_bit(segment, rng.randrange(segment.stat().st_size))
    if rng.random() < 0.5:
        files.replace_log(LOG[: rng.randrange(LAST)])
    shown = surveyed(files).index
    assert shown >= kept
    assert_forced_up_to(files, shown)


@pytest.mark.slow
def test_check_does_not_pass_a_store_that_cannot_catch_up(tmp_path):
    files = MemberFiles(tmp_path)
    files.write_log(LOG, commit=LAST, marks=[50], released=45, life=LogIdentity(1))
    files.write_store(())
    put_aside(files, files.write_checkpoint(LOG[:50]))
    assert part_of(check_member(files.paths), "store").verdict is CheckResult.CORRUPT


@pytest.mark.slow
def test_defragmentation_reports_the_progress_of_its_scrub(tmp_path):
    files, seen = files_of(tmp_path, LOG), []
    files.write_store(LOG)
    defragment(files.paths, lambda what, done, total: seen.append((what, done / total)))
    scrubbed = [share for what, share in seen if what == seen[0][0]]
    assert scrubbed[0] < scrubbed[-1] == 1


@pytest.mark.parametrize("number", [errno.EIO, errno.EACCES])
def test_files_set_aside_that_cannot_be_listed_are_not_taken_for_none(
    tmp_path, monkeypatch, number
):
    files = files_of(tmp_path, LOG, commit=LAST)
    damage_entry(files, 10)
    lost, scandir = str(files.paths.data_dir / "damaged"), os.scandir

    def failing(path):
        if str(path) == lost:
            raise OSError(number, os.strerror(number), lost)
        return scandir(path)

    monkeypatch.setattr(os, "scandir", failing)
    if number == errno.EACCES:
        with pytest.raises(PermissionError):
            Survey(files.paths)
    else:
        # What the disk has lost does not block a recovery from the rest.
        with closing(Survey(files.paths)) as survey:
            assert survey.recovery.recoverable.index == 9
            assert lost in unaccepted_loss(survey, "zetcdutl export").detail
