"""Checks that the test tiers refer to existing tests, and that workers get disjoint port ranges."""

from __future__ import annotations

import itertools
import subprocess
import sys
from pathlib import Path

import pytest

from tests import ports, tiers
from tests.ci_list import FEATURES

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("feature", tiers.STORIES)
def test_the_story_of_a_feature_exists_and_is_in_make_test(feature):
    story = tiers.STORIES[feature]
    file, _, name = story.partition("::")
    assert f"def {name}(" in (ROOT / file).read_text()
    assert not tiers.is_slow(f"{story}[some case]")
    assert not any(tiers.has_only_slow_tests(str(each)) for each in (file, Path(file).parent))


@pytest.mark.parametrize("feature", FEATURES)
def test_the_tests_that_ci_runs_for_a_feature_exist(feature):
    assert FEATURES[feature]
    for each in FEATURES[feature]:
        path, _, name = each.partition("[")[0].partition("::")
        assert (ROOT / path).exists(), each
        assert not name or f"def {name}" in (ROOT / path).read_text(), each


@pytest.mark.slow
def test_every_test_belongs_to_ci_or_to_the_gate():
    command = [sys.executable, "-m", "tests.tidy.unclaimed"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_other_tests_of_clusters_and_slow_tests_are_extended():
    assert tiers.is_slow("tests/integration/test_new.py::test_it")
    assert tiers.is_slow("tests/new_suite/test_new.py::test_it")
    assert not tiers.is_slow("tests/unit/test_new.py::test_it")
    assert not tiers.has_only_slow_tests("tests/unit/test_new.py")


def test_clusters_and_compiled_modules_are_tested_on_the_wheel():
    assert not tiers.needs_sources("tests/integration/test_new.py::test_it")
    assert not tiers.needs_sources("tests/unit/core/raft/test_new.py::test_it")
    assert tiers.needs_sources("tests/unit/backup/test_new.py::test_it")
    assert tiers.needs_sources("tests/simulation/test_new.py::test_it")


@pytest.mark.parametrize("workers", [1, 2, 3, 16])
def test_no_port_belongs_to_two_workers(workers):
    shares = [ports.ports_of(each, workers) for each in range(workers)]
    given = list(itertools.chain(*shares))
    assert all(shares)
    assert len(given) == len(set(given))
    assert set(given) <= set(ports.ALL_PORTS)
