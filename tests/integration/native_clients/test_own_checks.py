"""Runs each client's own tests and linters, using ``clients/NAME/check test`` and ``check lint``."""

from __future__ import annotations

import os
import subprocess

import pytest

from protocol.conformance.matrix import CLIENTS, EXIT_SKIPPED, clients_here
from tests.integration.cluster import Cluster


@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.usefixtures("command")
@pytest.mark.parametrize("what", ["test", "lint"])
@pytest.mark.parametrize("language", clients_here())
def test_a_client_passes_its_own_checks(language: str, what: str, cluster: Cluster) -> None:
    done = subprocess.run(
        [CLIENTS / language / "check", what],
        env=os.environ | {"ZETCD_ENDPOINTS": cluster.endpoints[0]},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode == EXIT_SKIPPED:
        pytest.skip(done.stderr.splitlines()[-1])
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-4000:]
