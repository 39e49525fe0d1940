"""Shared fixtures for the gateway tests."""

import pytest

from tests.unit.gateway.stage import ALICE, BOB, Stage


@pytest.fixture
def stage() -> Stage:
    """A gateway to which two clients have connected."""
    stage = Stage()
    stage.hello(ALICE)
    stage.hello(BOB)
    return stage
