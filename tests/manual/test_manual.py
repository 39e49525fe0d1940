"""Runs every command in the runbooks on the cluster that ``zetcd init`` creates, following `blocks.RUNBOOKS`.

The tests form a single scenario, so each first runs the earlier steps that were not selected.
To repeat individual steps, use ``tests.manual.rehearse``.
"""

from __future__ import annotations

import pytest

from tests.manual.runbooks import STEPS, run_step
from tests.manual.site import Site


@pytest.fixture(scope="module")
def waiting() -> list[str]:
    """Return the steps that have not begun."""
    return list(STEPS)


@pytest.mark.integration
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("step", STEPS)
def test_the_commands_work(site: Site, waiting: list[str], step: str) -> None:
    while step in waiting:
        run_step(site, waiting.pop(0))
