"""Tests that only a file that is known to be missing counts as missing."""

import errno

import pytest

from zetcd.common.presence import exists, is_dir, is_file, is_symlink, lexists, matching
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


@pytest.mark.parametrize("check", [exists, is_dir, is_file, is_symlink, lexists, has_etcd_data])
def test_a_path_that_cannot_be_examined_is_an_error(tmp_path, check):
    # Unlike a denied access, this error also reaches root.
    with pytest.raises(OSError, match=rf"Errno {errno.ENAMETOOLONG}\b"):
        check(tmp_path / ("x" * 300))


def test_a_link_that_leads_nowhere(tmp_path):
    (link := tmp_path / "link").symlink_to("missing")
    assert (exists(link), lexists(link), is_symlink(link)) == (False, True, True)
    assert (lexists(tmp_path / "missing"), is_symlink(tmp_path)) == (False, False)


@pytest.mark.parametrize(
    "pattern", ["*", "[!.]*", "a-*/wal", "*/*/*.x", "file/*", "missing/*", "A*"]
)
def test_a_pattern_matches_what_it_does_for_glob(tmp_path, pattern):
    for name in ("a-2/wal/1.x", "a-1/wal/.2.x", "a-3/other", "file", ".hidden"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert matching(tmp_path, pattern) == sorted(tmp_path.glob(pattern))


@pytest.mark.parametrize(("directory", "pattern"), [("snap", "*"), (".", "snap/*.checkpoint")])
def test_a_directory_that_cannot_be_listed_is_an_error(tmp_path, directory, pattern):
    (tmp_path / "snap").symlink_to("snap")
    with pytest.raises(OSError, match=rf"Errno {errno.ELOOP}\b"):
        matching(tmp_path / directory, pattern)
