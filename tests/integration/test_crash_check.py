"""Checks that a crash fails the test in which it happens, although the member recovers."""

import sys

import pytest

from tests.bounded import run_bounded
from tests.environment import build_variables

pytestmark = pytest.mark.integration

TESTS = """
import os, signal
from tests import crashes
from tests.integration.cluster import Cluster
from zetcd.actors.defect_log import logged_defects

def signal_an_actor(directory, number):
    with Cluster(directory, 1) as cluster:
        (node,) = cluster.nodes
        pid = node.actor("gateway-0").pid
        os.kill(pid, number)
        node.wait_actor_back("gateway-0", pid)

def test_expected(tmp_path):
    crashes.expect("gateway-0 .* SIGABRT")
    signal_an_actor(tmp_path, signal.SIGABRT)

def test_abort(tmp_path):
    signal_an_actor(tmp_path, signal.SIGABRT)

def test_defect():
    logged_defects().contain("a call", TypeError("a wrong cast"))

def test_journal():
    crashes.follow(lambda: '{"event": "actor crashed"}')

def test_kill(tmp_path):
    signal_an_actor(tmp_path, signal.SIGKILL)

if __name__ == "__main__":
    test_defect()
"""


def run(directory, *arguments):
    (directory / "sample.py").write_text(TESTS)
    return run_bounded(
        [sys.executable, "-m", *arguments], directory, 240, build_variables(directory)
    )


def test_only_the_tests_with_an_unexpected_crash_fail(tmp_path):
    _, said = run(tmp_path, "pytest", "-p", "tests.conftest", "--basetemp=files", "sample.py")
    failed = [each.split()[1] for each in said.splitlines() if each.startswith("FAILED")]
    assert failed == [f"sample.py::test_{each}" for each in ("abort", "defect", "journal")], said
    assert "2 passed" in said


def test_a_suite_with_a_contained_defect_fails(tmp_path):
    code, said = run(tmp_path, "tests.crashes", "sample")
    assert code == 1
    assert "TypeError: a wrong cast" in said
