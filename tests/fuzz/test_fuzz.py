"""Runs each fuzz target briefly with fixed inputs. Use `make suite NAME=fuzz` for a long run."""

from __future__ import annotations

import pytest

from tests.fuzz.engine import run, target_names


@pytest.mark.slow
@pytest.mark.parametrize("name", target_names())
def test_no_input_raises_an_unexpected_exception(name):
    run(name, range(500))
