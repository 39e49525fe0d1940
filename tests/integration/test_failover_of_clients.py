"""Checks that a client fails over when its member dies, and never reports an incorrect result.

See `make protocol CLUSTER=1`.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.driver import Driver
from protocol.conformance.failover import fail_over
from tests.integration.cluster import Cluster


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_the_python_client_loses_and_repeats_nothing_when_members_die(tmp_path: Path) -> None:
    async def tried(cluster: Cluster) -> tuple[bool, str]:
        driver = await Driver.start(PYTHON)
        try:
            return await fail_over(driver, cluster, "python")
        finally:
            await driver.stop()

    with Cluster(tmp_path) as cluster:
        has_passed, summary = asyncio.run(tried(cluster))
    assert has_passed, summary
