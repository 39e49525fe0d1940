"""Runs a few damage rounds on one encrypted cluster. Use `make suite NAME=damage` for a longer run."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.rig.bystanders import Observation
from tests.robustness.changes import Timeline
from tests.robustness.checkers.damaged_reads import incomplete_reads
from tests.robustness.checkers.streamed_lists import check_lists
from tests.robustness.damage import run_seeds
from tests.robustness.sample_operations import A, done, header, kv, written
from zetcd.messages.kv import RangeRequest, RangeResponse


@pytest.mark.robustness
@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_flipped_bit_in_the_index_and_seeded_damage_are_repaired(tmp_path: Path) -> None:
    assert run_seeds([28, 29], tmp_path, print, begins_with_index=True).strikes == 3


@pytest.mark.robustness
@pytest.mark.integration
def test_no_damage_changes_what_writes_of_recent_keys_do() -> None:
    command = [sys.executable, "-m", "tests.robustness.damaged_writes", "--stores", "1"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    for row in done.stdout.splitlines()[-3:]:
        right, found, crashed, _ = map(int, row.split()[1:])
        assert min(right, found) > crashed, done.stdout + done.stderr


def test_damage_explains_missing_and_older_keys_but_no_wrong_value() -> None:
    def read(*kvs, at=1.0, member="node0"):
        response = RangeResponse(header(3), kvs=kvs, count=len(kvs))
        return done(RangeRequest(A), response, at, member=member)

    explained = [read(), read(kv(A, b"old", 2))]
    others = [read(kv(A, b"new", 3)), read(kv(A, b"ne!", 3)), read(at=3.0), read(member="node1")]
    changes = {2: (written(A, b"old", 2),), 3: (written(A, b"new", 3),)}
    timeline = Timeline(explained + others, changes)
    assert incomplete_reads(timeline, [("node0", 0.0, 2.0)]) == explained


def test_a_streamed_list_may_miss_keys_only_while_its_store_is_damaged() -> None:
    def violations(member="node0", at=3.0, revision=2, keys=0):
        seen = Observation("list", at, at, revision=revision, keys=keys)
        timeline = Timeline([], {2: (written(A, b"value", 2),)})
        return list(check_lists([(member, seen)], timeline, [("node0", 0.0, 2.0)]))

    assert violations(keys=1) == violations(revision=1) == violations(at=1.0) == []
    assert violations() == ["node0 listed 0 of 1 keys at revision 2"]
    assert violations(member="node1", at=1.0)
