"""Tests for what other users can see of a running zetcdctl process."""

from __future__ import annotations

import subprocess
import sys

import pytest

#: A script that runs zetcdctl, and then prints its command line as shown in the process list and whether core dumps are
#: allowed.
PROGRAM = """
import atexit, ctypes, pathlib
from zetcd.commands.zetcdctl.main import main
atexit.register(lambda: print(pathlib.Path("/proc/self/cmdline").read_bytes(), ctypes.CDLL(None).prctl(3)))
main()
"""


@pytest.mark.parametrize(
    ("line", "is_shown"),
    [
        ("--user al:sesame get", False),
        ("get --auth-jwt-token=sesame", False),
        ("user add al:sesame", False),
        ("get sesame", True),
    ],
)
def test_secrets_are_neither_in_the_process_list_nor_in_core_files(
    line: str, is_shown: bool
) -> None:
    command = [sys.executable, "-c", PROGRAM, *line.split(), "--help"]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert ("sesame" in said) is is_shown
    assert said.endswith(" 0\n")
