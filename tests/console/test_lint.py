"""Checks the console's source files with Prettier, ESLint and the TypeScript type checker."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest


@pytest.mark.timeout(600)
@pytest.mark.skipif(shutil.which("npm") is None, reason="needs Node.js")
def test_the_linters_have_nothing_to_say():
    check = Path(__file__).parent / "lint" / "check"
    done = subprocess.run([check], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
