"""Checks that a seed selects the examples of property tests, even where Hypothesis would use fixed ones."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

_PROPERTY_TEST = """
from hypothesis import given, seed, strategies

def examples(decorate):
    found = []
    decorate(given(strategies.integers())(lambda number: found.append(number)))()
    return found

def test_examples():
    assert examples(lambda test: test) == examples(seed(7)) != examples(seed(8))
"""


@pytest.mark.slow
def test_a_seed_selects_the_examples_in_ci(tmp_path):
    (tmp_path / "test_examples.py").write_text(_PROPERTY_TEST)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--hypothesis-seed", "7"]
    variables = os.environ | {"CI": "true", "PYTHONPATH": str(Path(__file__).parents[2])}
    subprocess.run(command, cwd=tmp_path, env=variables, check=True)
