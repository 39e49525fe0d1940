"""Tests for the hold file, which keeps log entries from being discarded before they are archived."""

from __future__ import annotations

from pathlib import Path

import pytest

from zetcd.core.archive.hold import HOLD_NAME, NOTHING_ARCHIVED, Hold
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.archive_hold import ArchiveHold, read_hold


def test_the_log_waits_from_the_moment_on_that_somebody_archives(tmp_path: Path) -> None:
    path = str(tmp_path / HOLD_NAME)
    assert read_hold(path) is None
    hold = ArchiveHold(tmp_path)
    assert read_hold(path) == NOTHING_ARCHIVED
    hold.write(Hold(120, 150))
    hold.close()
    assert read_hold(path) == Hold(120, 150)
    again = ArchiveHold(tmp_path)
    assert read_hold(path) == Hold(120, 150)
    again.close()


def test_one_process_archives_a_log(tmp_path: Path) -> None:
    hold = ArchiveHold(tmp_path)
    with pytest.raises(DataDirMismatch, match="another process is already archiving the log"):
        ArchiveHold(tmp_path)
    hold.close()
    ArchiveHold(tmp_path).close()


def test_a_file_that_cannot_be_read_keeps_everything(tmp_path: Path) -> None:
    (tmp_path / HOLD_NAME).mkdir()
    assert read_hold(str(tmp_path / HOLD_NAME)) == NOTHING_ARCHIVED
