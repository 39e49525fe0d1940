"""Type-checks the Python client, and a program that uses it, for the other operating systems."""

import subprocess
import sys
from pathlib import Path

import pytest

from clients.python.hatch_build import client_files

ROOT = Path(__file__).parents[2]
PROGRAM = """
from zetcd.client import AsyncPrefixCache, PrefixCache

def has_keys(one: PrefixCache, other: AsyncPrefixCache) -> bool:
    return "x" in one and b"x" in one and "x" in other
"""


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("platform", ["darwin", "win32"])
def test_the_client_needs_nothing_that_only_linux_has(platform, tmp_path):
    program = tmp_path / "program.py"
    program.write_text(PROGRAM)
    # Name every file, because mypy reports nothing about an installed module that it reaches through an import.
    files = [each.relative_to(ROOT) for each in client_files(ROOT)]
    flags = [f"--platform={platform}", f"--cache-dir=.mypy_cache/{platform}"]
    command = [sys.executable, "-m", "mypy", *flags, program, *files]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
