"""Tests for the file that holds a copy of the data until it is complete."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from zetcd.common.partial_file import PartialFile


@pytest.mark.parametrize("link", [Path.symlink_to, Path.hardlink_to])
def test_an_existing_file_is_not_reused(tmp_path, link):
    other, final = tmp_path / "other", tmp_path / "s.db"
    other.write_bytes(b"other")
    other.chmod(0o666)
    link(tmp_path / "s.db.part", other)
    with closing(PartialFile(final)) as partial:
        os.write(partial.descriptor, b"secret")
        partial.publish(final)
    assert (final.read_bytes(), final.lstat().st_mode & 0o777) == (b"secret", 0o600)
    assert other.read_bytes() == b"other"


def test_a_command_does_not_publish_or_remove_the_file_of_another(tmp_path):
    final = tmp_path / "s.db"
    first = PartialFile(final)
    with closing(PartialFile(final)) as second:
        with closing(first), pytest.raises(OSError, match="another command"):
            first.publish(final)
        assert not final.exists()
        second.publish(final)
    assert list(tmp_path.iterdir()) == [final]
