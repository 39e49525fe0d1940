"""Checks that generated command lines do the same with our tools as with etcd's, except as the manual says."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.servers import started_etcd
from tests.differential.tools.deliberate import DELIBERATE, IN_SCRIPTS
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


@pytest.mark.integration
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("side", ["ours", "theirs"])
def test_scripts_show_the_listed_differences(side: str, tmp_path: Path) -> None:
    try:
        tools = {
            "ours": Path(sys.executable).with_name("zetcdctl"),
            "theirs": build_program("etcdctl"),
        }
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    with started_etcd(tmp_path / "etcd") as address:
        variables = {
            **os.environ,
            "CTL": str(tools[side]),
            "ETCDCTL_ENDPOINTS": f"http://{address}",
        }
        for script in filter(None, IN_SCRIPTS.values()):
            done = subprocess.run(
                ["timeout", "300", "sh", "-c", script.text],
                env=variables,
                capture_output=True,
                text=True,
                check=False,
            )
            assert done.stdout.strip() == getattr(script, side), done


@pytest.mark.parametrize(
    ("heading", "names"), [("Command lines", DELIBERATE), ("In scripts", IN_SCRIPTS)]
)
def test_the_manual_lists_exactly_the_deliberate_differences(heading, names) -> None:
    page = (Path(__file__).parents[2] / "docs/coding/zetcdctl.md").read_text()
    section = page.partition(f"\n### {heading}\n")[2].partition("\n#")[0]
    rows = re.findall(r"(?m)^\| (.+?) \|", section)[2:]
    assert sorted(rows) == sorted(names)
