"""Runs every command in the runbooks on the cluster that ``zetcd init`` creates, following `blocks.RUNBOOKS`.

The tests form a single scenario and must run in order. To repeat individual steps, use ``tests.manual.rehearse``.
"""

from __future__ import annotations

import pytest

from tests.manual.runbooks import STEPS, run_step
from tests.manual.site import Site


@pytest.mark.integration
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("step", STEPS)
def test_the_commands_work(site: Site, step: str) -> None:
    run_step(site, step)
