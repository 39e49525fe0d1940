"""Tests that files created by root in a member's data directory are owned by the member's user."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from zetcd.offline.owner import as_owner_of

#: A uid and a gid, which do not have to exist on the system.
MEMBER = (4711, 4712)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root acts for others")
def test_files_belong_to_the_owner_of_the_directory(tmp_path: Path) -> None:
    directory = tmp_path / "data"
    directory.mkdir()
    os.chown(directory, *MEMBER)
    # Use a directory descriptor, because the parent directories may not be accessible to that user.
    descriptor = os.open(directory, os.O_RDONLY)
    with as_owner_of(directory):
        os.close(os.open("theirs", os.O_CREAT | os.O_WRONLY, 0o600, dir_fd=descriptor))
    os.close(descriptor)
    (directory / "mine").touch()
    found = {each.name: (each.stat().st_uid, each.stat().st_gid) for each in directory.iterdir()}
    assert found == {"theirs": MEMBER, "mine": (0, 0)}


def test_whoever_owns_the_directory_stays_who_it_is(tmp_path: Path) -> None:
    before = os.geteuid(), os.getegid()
    with as_owner_of(tmp_path):
        assert (os.geteuid(), os.getegid()) == before
