"""Checks that the test tiers refer to existing tests, and that workers get disjoint port ranges."""

from __future__ import annotations

import itertools
from pathlib import Path

import pytest

from tests import ports, tiers

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("feature", tiers.STORIES)
def test_the_story_of_a_feature_exists_and_is_in_make_test(feature):
    story = tiers.STORIES[feature]
    file, _, name = story.partition("::")
    assert f"def {name}(" in (ROOT / file).read_text()
    assert not tiers.is_extended(f"{story}[some case]", is_slow=False)


@pytest.mark.parametrize(("left_out", "cover"), tiers.OVERLAPPING.items())
def test_what_covers_an_overlapping_test_exists_and_stays_in_ci(left_out, cover):
    assert not cover.startswith(tuple(tiers.OVERLAPPING))
    for each in (left_out, cover):
        file, _, name = each.partition("[")[0].partition("::")
        assert f"def {name}" in (ROOT / file).read_text()


def test_other_tests_of_clusters_and_slow_tests_are_extended():
    assert tiers.is_extended("tests/integration/test_new.py::test_it", is_slow=False)
    assert tiers.is_extended("tests/new_suite/test_new.py::test_it", is_slow=False)
    assert tiers.is_extended("tests/unit/test_new.py::test_it", is_slow=True)
    assert not tiers.is_extended("tests/unit/test_new.py::test_it", is_slow=False)


@pytest.mark.parametrize("workers", [1, 2, 3, 16])
def test_no_port_belongs_to_two_workers(workers):
    shares = [ports.ports_of(each, workers) for each in range(workers)]
    given = list(itertools.chain(*shares))
    assert all(shares)
    assert len(given) == len(set(given))
    assert set(given) <= set(ports.ALL_PORTS)
