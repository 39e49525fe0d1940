"""Checks that generated command lines do the same with our tools as with etcd's, except as the manual says."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.tools.deliberate import DELIBERATE
from tests.integration.name_server import has_namespaces

#: `make suite NAME=command-lines` begins with the same lines, and runs many more.
COUNT = 40


@pytest.mark.integration
@pytest.mark.timeout(2400)  # Building etcd for the first time takes minutes.
def test_generated_lines_show_no_unlisted_difference() -> None:
    if not has_namespaces():
        pytest.skip("it takes a network of its own (unshare, ip)")
    try:
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    command = [sys.executable, "-m", "tests.differential.tools", f"--count={COUNT}", "--jobs=2"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    # If nothing could reach the server, both tools would agree on every line.
    assert sum(map(int, re.findall(r"'same': (\d+)", done.stdout))) > COUNT / 3, done.stdout


def test_the_manual_lists_exactly_the_deliberate_differences() -> None:
    page = (Path(__file__).parents[2] / "docs/coding/zetcdctl.md").read_text()
    section = page.partition("\n### Command lines\n")[2].partition("\n#")[0]
    rows = re.findall(r"(?m)^\| (.+?) \|", section)[2:]
    assert sorted(rows) == sorted(DELIBERATE)
