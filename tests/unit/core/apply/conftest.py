"""Shared fixtures for the tests of the state machine."""

import pytest

from tests.unit.core.apply.machine import Machine


@pytest.fixture
def machine() -> Machine:
    return Machine()
