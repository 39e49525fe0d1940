"""A short run of every target, always with the same inputs; `make fuzz` runs long."""

from __future__ import annotations

import pytest

from tests.fuzz.engine import run, target_names


@pytest.mark.parametrize("name", target_names())
def test_no_input_raises_an_unexpected_exception(name):
    run(name, range(500))
