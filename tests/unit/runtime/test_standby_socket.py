"""Tests for how a replicator locates its member's socket."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

from zetcd.config import load_config
from zetcd.config.loading import fallback_runtime_dir
from zetcd.runtime.standby_socket import SOCKET_NAME, socket_path


@pytest.mark.parametrize("fault", ["", "open to others", "a link", "of another user"])
def test_the_spare_directory_counts_only_if_it_is_private(tmp_path, short_path, monkeypatch, fault):
    monkeypatch.setattr(tempfile, "tempdir", str(short_path))
    file = tmp_path / "config.toml"
    file.write_text('data-dir = "/var/lib/zetcd/data"\n')
    config = load_config(file)
    spare = fallback_runtime_dir(config)
    made = tmp_path / "elsewhere" if fault == "a link" else spare
    made.mkdir()
    made.chmod(0o777 if fault == "open to others" else 0o700)
    (made / SOCKET_NAME).touch()
    if fault == "a link":
        spare.symlink_to(made)
    elif fault == "of another user":
        monkeypatch.setattr(os, "geteuid", lambda: made.stat().st_uid + 1)
    assert socket_path(config).parent == (Path(config.runtime_dir) if fault else spare)
