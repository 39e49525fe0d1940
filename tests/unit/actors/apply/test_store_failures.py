"""Tests which store errors are reported as damage and which ones stop the member."""

from __future__ import annotations

import errno
import os
from dataclasses import replace
from pathlib import Path

import lmdb
import pytest

from zetcd.actors.apply.store_failures import distrust_store, store_failed, take_report
from zetcd.config import Config, parse_config
from zetcd.errors import ExitCode
from zetcd.runtime.lmdb import trust as lmdb_trust


@pytest.fixture
def config(tmp_path: Path) -> Config:
    config = replace(parse_config(f'data-dir = "{tmp_path}"'), runtime_dir=str(tmp_path / "run"))
    lmdb_trust.open_directory(Path(config.store_dir()), "here")
    Path(config.runtime_dir).mkdir(parents=True)
    return config


@pytest.mark.parametrize(
    ("kind", "code", "exit_code", "expected"),
    [
        (lmdb.CorruptedError, -30796, ExitCode.FAILED, True),
        (lmdb.PageNotFoundError, -30797, ExitCode.FAILED, True),
        (lmdb.MapFullError, -30792, ExitCode.FAILED, False),
        (lmdb.ReadersFullError, -30790, ExitCode.FAILED, False),
        (lmdb.Error, errno.EROFS, ExitCode.DISK, False),
        (lmdb.DiskError, errno.ENOSPC, ExitCode.DISK, False),
    ],
)
def test_errors(
    config: Config, kind: type[lmdb.Error], code: int, exit_code: ExitCode, expected: bool
) -> None:
    error = kind("what LMDB says")
    error.code = code  # type: ignore[misc]
    assert store_failed(config, error) is exit_code
    assert (take_report(config, os.getpid()) is not None) is expected
    assert take_report(config, os.getpid()) is None


def test_a_store_without_a_directory_is_left_alone(config: Config, tmp_path: Path) -> None:
    """If the directory has been deleted, there is no store to mark as untrusted."""
    (tmp_path / "db" / "trust").unlink()
    (tmp_path / "db").rmdir()
    distrust_store(config)
    assert not (tmp_path / "db").exists()
