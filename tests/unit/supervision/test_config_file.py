"""Tests which changes to the configuration file are noticed."""

from __future__ import annotations

import itertools
import os

import pytest

from zetcd.config.loading import parse_toml
from zetcd.supervision.config_file import ConfigFile

ORIGINAL = 'name = "a"\ninitial-cluster = "a=x"\n'
TIMES = itertools.count(0, 100)


def has_changed(file):
    now = next(TIMES)
    file.has_changed(now)
    file._check.result()
    return file.has_changed(now)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{ORIGINAL}max-txn-ops = 64\n", True),
        (f"{ORIGINAL}not TOML", True),
        (f"# A comment.\n{ORIGINAL}", False),
        ('name = "a"\njoin = ["y"]\n', False),
    ],
)
def test_only_other_settings_count_and_only_until_they_are_undone(tmp_path, text, expected):
    path = tmp_path / "config.toml"
    path.write_text(ORIGINAL)
    file = ConfigFile(path, parse_toml)
    path.write_text(text)
    assert has_changed(file) is expected
    path.write_text(ORIGINAL)
    assert not has_changed(file)
    path.unlink()
    assert not has_changed(file)


def test_a_pipe_is_not_read_again(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    assert not ConfigFile(tmp_path / "pipe", parse_toml).has_changed(0)
