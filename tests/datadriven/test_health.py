"""Runs the `zetcd.health` scenarios, each of which is assessed from its first member's point of view."""

from __future__ import annotations

import pytest

from tests.datadriven.health_scenarios import SCENARIOS, handle
from tests.datadriven.runner import run


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda path: path.stem)
def test_scenario(path):
    run(path, handle)


def test_there_are_scenarios():
    assert SCENARIOS
