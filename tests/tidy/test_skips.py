"""Checks that tests can be skipped in CI only for the allowed reasons."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.skips import ALLOWED

ROOT = Path(__file__).parents[2]
TESTS = f"""
import pytest
def test_allowed(): pytest.skip({ALLOWED[0]!r})
def test_called(): pytest.skip("no Go")
@pytest.mark.skipif(True, reason="no curl")
def test_marked(): pass
"""


@pytest.mark.slow
def test_other_skips_fail_the_run(tmp_path):
    (tmp_path / "test_some.py").write_text(TESTS)
    (tmp_path / "test_all.py").write_text("import pytest\npytest.importorskip('not_there')")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.conftest"]
    done = subprocess.run(
        [*command, "--continue-on-collection-errors"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT), "ZETCD_NO_SKIPS": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    summary = done.stdout.splitlines()[-1]
    assert all(each in summary for each in ("1 failed", "1 skipped", "2 errors")), done.stdout
