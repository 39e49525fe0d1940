"""Runs a single round of `make suite NAME=cutovers`."""

from __future__ import annotations

import pytest

from tests.robustness.cutover import Round


@pytest.mark.integration
@pytest.mark.timeout(600)
def test_every_promise_holds_across_a_cutover_whose_commands_die(tmp_path):
    Round(1, tmp_path).run([("command", 3), ("command", 6)])
