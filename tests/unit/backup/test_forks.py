"""Tests for clusters that run on copies of the same disks.

The copies never share an archive folder, and a restore never chooses between two active copies on its own.
"""

from __future__ import annotations

import errno
import json
import random
import shutil
import time
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path

import pytest

from tests.unit.backup.history import CLUSTER
from tests.unit.backup.members import FIRST, Copy, folders, keys_in, own_keys
from tests.unit.commands.backup.command_line import run
from zetcd.backup.continuity import ArchiveAhead, MemberNotReady
from zetcd.backup.failure import public_text
from zetcd.backup.repository import StoredArchive
from zetcd.backup.run import ArchiverLoop
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.commands.backup.options import ArchiveSource
from zetcd.runtime.files.archive_hold import read_summary


@pytest.fixture(params=["plain", "encrypted"])
def stored(place: Path, request, monkeypatch) -> StoredArchive:
    recipients = ()
    if request.param == "encrypted":
        key = place.with_name("key")
        recipients = tuple(e for e in run("key", key).stdout.split() if e.startswith("age1"))[:1]
        assert recipients
        monkeypatch.setenv("ZETCD_IDENTITY_FILE", str(key))
    return StoredArchive(DirectoryStore(place), CLUSTER, ArchiveSource("").keys(recipients))


@pytest.fixture
def place(tmp_path: Path) -> Path:
    (tmp_path / "archive").mkdir()
    return tmp_path / "archive"


@pytest.fixture
def copy(tmp_path: Path, stored: StoredArchive):
    numbers = count()
    with ExitStack() as stack:
        yield lambda: stack.enter_context(closing(Copy(tmp_path / str(next(numbers)), stored)))


@pytest.mark.slow
@pytest.mark.parametrize("later", [0, 2, 5, 9])
def test_a_copy_that_replaces_its_original_is_restored_once_it_is_chosen(
    place, copy, later
) -> None:
    original = copy().archive().write(b"abandoned", 5).archive().stop()
    members = [copy().write(b"later", later).archive() for _ in range(3)]
    for each in members:
        assert not each.stop().archive().is_disputed
    assert (len(folders(place)), run("get", place).exit_code) == (2, 1)
    run("choose", place, members[0].name)
    assert keys_in(place) == own_keys(members[0], place)
    assert len(keys_in(place) & own_keys(original, place)) == 3
    assert run("verify", place).exit_code == 0


def test_folders_that_end_with_equal_entries_are_told_apart(copy) -> None:
    original = copy().write(b"one", 2).archive().write(b"equal", 1).archive().stop()
    assert copy().write(b"two", 2).write(b"equal", 1).archive().name != original.name


def test_a_member_that_may_be_behind_waits(place, copy) -> None:
    copy().write(b"new", 5).archive()
    behind = copy()
    behind.lag_seconds_max = None
    with pytest.raises(ArchiveAhead):
        behind.archive()
    behind.write(b"new", 5).archive()
    assert folders(place) == [FIRST]


@pytest.mark.parametrize(("before", "after"), [(0, 0), (0, 2), (0, 9), (2, 0), (9, 0)])
def test_two_living_copies_need_a_choice(place, copy, before, after) -> None:
    original = copy().archive().write(b"prod", before).archive()
    clone = copy().write(b"staging", 4).archive()
    assert original.write(b"prod", after).archive().is_disputed
    assert clone.write(b"staging", 1).archive().is_disputed
    assert len(own_keys(original, place) & own_keys(clone, place)) == 3
    refused = run("restore", "--from", place, "--data-dir", place.with_name("new"))
    assert refused.exit_code == 1
    assert all(each.name in refused.stderr for each in (original, clone))
    assert all(e["summary"]["is_disputed"] for e in json.loads(run("list", place, "--json").stdout))

    assert run("choose", place, FIRST).exit_code == 2
    assert run("choose", place, original.name).exit_code == 0
    assert not original.archive().is_disputed
    assert keys_in(place) == own_keys(original, place)
    assert clone.archive().is_disputed, "the choice does not hide a copy that still runs"


def test_a_choice_holds_if_the_other_clock_was_ahead(place, copy, monkeypatch) -> None:
    original = copy().write(b"prod", 2).archive()
    clone = copy().write(b"staging", 4).archive()
    next_year = time.time_ns() + 365 * 86_400 * 10**9
    with monkeypatch.context() as patch:
        patch.setattr(time, "time_ns", lambda: next_year)
        clone.write(b"staging", 1).archive().stop()
    assert original.archive().is_disputed
    assert run("choose", place, original.name).exit_code == 0
    assert keys_in(place) == own_keys(original, place)


def test_copies_that_wrote_at_the_same_moment_both_leave_the_folder(place, copy) -> None:
    one, two = copy().archive(), copy().archive()
    one.write(b"one", 2).archive()
    in_flight = max((place / FIRST / "log").iterdir())
    hidden = in_flight.rename(place.with_name("in-flight"))
    two.write(b"two", 3).archive()
    hidden.rename(in_flight)
    for each in (one, two, one, two):
        each.archive()
    assert len(own_keys(one, place) & own_keys(two, place)) == 3
    assert (len(folders(place)), one.is_disputed, two.is_disputed) == (3, True, True)


def test_a_member_that_got_a_snapshot_continues_the_current_folder(place, copy) -> None:
    copy().write(b"abandoned", 2).archive().stop()
    current = copy().write(b"later", 2).archive().write(b"later", 1).archive()
    new = copy().write(b"later", 200)
    new.log.release(new.log.checkpoint())
    assert new.archive().name == current.name
    assert len(keys_in(place, "--cluster", current.name)) == new.key_count


def test_a_restored_cluster_is_current_after_the_first_folder_was_removed(place, stored) -> None:
    for history in (0xA, 0xB, 0xC):
        with closing(Copy(place.with_name(str(history)), stored, history)) as each:
            assert not each.write(b"key", history).archive().is_disputed
            run("choose", place, each.name)
            assert keys_in(place) == own_keys(each, place)
        if history == 0xB:
            shutil.rmtree(place / FIRST)


def test_a_rejected_copy_with_a_gap_stays_out_of_the_chosen_folder(place, copy) -> None:
    original = copy().write(b"prod", 2).archive()
    clone = copy().write(b"staging", 4).archive().write(b"staging", 1).archive().stop()
    assert run("choose", place, original.name).exit_code == 0
    clone.write(b"staging", 200).log.release(clone.log.checkpoint())
    assert clone.archive().name != original.name
    assert clone.is_disputed
    assert len(own_keys(original, place) & own_keys(clone, place)) == 3


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_each_folder_can_be_restored_whatever_the_order(place, copy, seed) -> None:
    draw = random.Random(seed)
    lines = {prefix: [copy(), copy()] for prefix in (b"a", b"b", b"c")}
    for _ in range(20):
        prefix, keys = draw.choice(sorted(lines)), draw.choice([0, 0, 1, 3])
        each = draw.choice([one.write(prefix, keys) for one in lines[prefix]])
        (each.stop() if draw.random() < 0.3 else each).archive()
    members = [each.write(prefix, 1) for prefix, line in lines.items() for each in line]
    for each in members * 2:
        each.archive()
    assert all(each.is_disputed for each in members)
    found = set().union(*(own_keys(each, place) for each in members))
    assert len(found) == 3 + sum(line[0].key_count - 3 for line in lines.values())


@pytest.mark.parametrize("was_read", [False, True])
def test_a_damaged_log_segment_that_the_member_drops_becomes_a_gap(place, copy, was_read) -> None:
    one = copy()
    wal_dir, away = one.log.paths.wal_dir, place.with_name("away")
    with closing(ArchiverLoop(one.open, wal_dir=wal_dir)) as following:
        following.run_once(is_last=False)
        one.write(b"key", 200)
        if was_read:
            place.rename(away)
            following.run_once(is_last=False)
            assert read_summary(wal_dir).error
            away.rename(place)
        damaged = sorted(wal_dir.glob("*.wal"))[1]
        damaged.write_bytes(damaged.read_bytes().replace(b"key", b"kez", 1))
        following.run_once(is_last=False)
        one.log.release(one.log.checkpoint())
        one.write(b"key", 1)
        for _ in range(3):
            following.run_once(is_last=False)
    assert (read_summary(wal_dir).gaps, read_summary(wal_dir).error) == (1, "")
    assert len(keys_in(place)) == one.key_count


@pytest.mark.parametrize(
    "error",
    [
        OSError(errno.ENOSPC, "full in secret"),
        OSError("key secret"),
        MemberNotReady("no log in /secret/wal"),
    ],
)
def test_the_verdict_gets_no_path_and_no_answer_of_the_object_store(error) -> None:
    assert "secret" not in public_text(error) != ""
