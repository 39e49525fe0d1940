"""Briefly tests the pipes' C code under sanitizers. Use `make suite NAME=fuzz-pipes` for a longer run."""

from __future__ import annotations

import re
import shutil
import subprocess

import pytest

from tests.fuzz.pipes.programs import HERE, RUNS, SOURCES, execute, obstacle

pytestmark = pytest.mark.slow


@pytest.mark.timeout(600)
@pytest.mark.parametrize("run", RUNS, ids=lambda run: f"{run.program}-{run.sanitizers}")
def test_the_sanitizers_find_nothing(tmp_path, run):
    if reason := obstacle(tmp_path, run.sanitizers):
        pytest.skip(reason)
    done = execute(tmp_path, run, seed=1)
    assert (done.returncode, done.stdout) == (0, f"{run.count} seeds passed\n"), done.stderr


def cppcheck_version() -> list[int]:
    if not shutil.which("cppcheck"):
        return []
    text = subprocess.check_output(["cppcheck", "--version"], text=True)
    return [int(each) for each in re.findall(r"\d+", text)]


def test_the_linter_finds_nothing():
    # An older cppcheck accepts C23, but silently misses the errors that involve nullptr or constexpr.
    if cppcheck_version() < [2, 20]:
        pytest.skip("cppcheck 2.20 or newer is needed")
    options = ["--quiet", "--error-exitcode=1", "--enable=warning,performance,portability"]
    options += ["--std=c23", "--check-level=exhaustive"]
    command = ["cppcheck", *options, "--library=python", f"-I{SOURCES}", SOURCES, HERE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
