"""Tests that a hung file operation blocks only a background thread."""

import os

import pytest

from zetcd.runtime.files.background import LatestResult, in_background


def test_the_previous_result_is_returned_while_a_read_waits(tmp_path):
    path = tmp_path / "pipe"
    os.mkfifo(path)
    read = LatestResult(path.read_text, "old")
    assert [read(), read()] == ["old", "old"]
    path.write_text("new")
    read.finish()
    assert read() == "new"


def test_an_error_reaches_the_caller(tmp_path):
    with pytest.raises(FileNotFoundError):
        in_background((tmp_path / "missing").read_text).result()
