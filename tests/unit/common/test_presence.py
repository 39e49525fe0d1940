"""Tests that only a file that is known to be missing counts as missing."""

import errno

import pytest

from zetcd.common.presence import exists, is_dir, is_file
from zetcd.runtime.files.etcd_files import has_etcd_data


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        (".", (True, True, False)),
        ("file", (True, False, True)),
        ("missing", (False, False, False)),
        ("file/below", (False, False, False)),
    ],
)
def test_the_kind_of_a_file(tmp_path, name, expected):
    (tmp_path / "file").touch()
    assert tuple(each(tmp_path / name) for each in (exists, is_dir, is_file)) == expected


@pytest.mark.parametrize("check", [exists, is_dir, is_file, has_etcd_data])
def test_a_path_that_cannot_be_examined_is_an_error(tmp_path, check):
    # Unlike a denied access, this error also reaches root.
    with pytest.raises(OSError, match=rf"Errno {errno.ENAMETOOLONG}\b"):
        check(tmp_path / ("x" * 300))
