"""Briefly tests the pipes' C code under sanitizers. Use `make suite NAME=fuzz-pipes` for a longer run."""

from __future__ import annotations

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


@pytest.mark.skipif(not shutil.which("cppcheck"), reason="cppcheck is not installed")
def test_the_linter_finds_nothing():
    options = ["--quiet", "--error-exitcode=1", "--enable=warning,performance,portability"]
    command = ["cppcheck", *options, "--library=python", f"-I{SOURCES}", SOURCES, HERE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
