"""Tests that archivers of the previous release and of the current version share a folder."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.unit.backup.archives import archive_of
from tests.unit.backup.members import FIRST, folders, member
from tests.unit.commands.backup.command_line import run
from tests.waiting import PATIENCE_SECONDS
from zetcd.messages.kv import PutRequest

pytestmark = pytest.mark.skipif(
    not released.is_in_history(RELEASES[PREVIOUS_RELEASE]),
    reason=f"{RELEASES[PREVIOUS_RELEASE]} is not in this clone's history",
)


def previous(*arguments: str | Path) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "zetcd", "backup", *arguments],
        env={**os.environ, **released.environment_of(PREVIOUS_RELEASE)},
        capture_output=True,
        text=True,
        check=False,
        timeout=PATIENCE_SECONDS,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def current(*arguments: str | Path) -> str:
    done = run(*arguments)
    assert done.exit_code == 0, done.output
    return done.stdout


def test_each_version_continues_prunes_and_restores_what_the_other_wrote(tmp_path: Path) -> None:
    place, key = tmp_path / "archive", tmp_path / "key"
    stored, recipient = archive_of(place), current("key", key).strip()
    once = ("run", "--once", "--to", place, "--recipient", recipient, "--base-every", "1ms")
    with (
        closing(member(tmp_path / "old", b"shared", 3, 0xA)) as old,
        closing(member(tmp_path / "new", b"shared", 3, 0xA)) as new,
    ):
        archivers = [
            partial(previous, *once, "--data-dir", tmp_path / "old"),
            partial(current, *once, "--data-dir", tmp_path / "new"),
        ]
        values = {}
        for number in range(1, 4):
            for each in (old, new):
                each.execute(PutRequest(b"k", b"%d" % number))
                each.checkpoint()
            values[new.revision] = f"k\n{number}\n"
            for archiver in archivers:
                archiver()
                assert [len(each) for each in stored.contents()] == [number, number]
            archivers.reverse()
    assert folders(place) == [FIRST]
    assert previous("prune", place, "--keep", "0") == current("prune", place, "--keep", "0")
    current("prune", place, "--keep", "0", "--yes")
    assert len(stored.contents().bases) == 2
    for backup in (previous, current):
        for revision in list(values)[1:]:
            found = backup("get", place, "k", "--to-revision", str(revision), "--identity", key)
            assert found == values[revision]
