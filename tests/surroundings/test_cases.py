"""Runs each case in a separate process, because the cases enter network namespaces."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from bench.systems.network import in_own_process, network_missing
from tests.surroundings import cases


@pytest.mark.integration
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "case",
    [
        cases.a_distant_founder_that_lost_its_disk_joins,
        cases.a_quiet_watch_survives_a_firewall,
        cases.writes_and_snapshots_use_a_second_peer_url,
        cases.a_snapshot_crosses_a_thin_line,
        cases.the_log_crosses_a_thin_line,
        cases.a_distant_follower_renews_leases,
        cases.causes_have_names,
    ],
)
def test_that(case: Callable[[Path], None], tmp_path: Path) -> None:
    if network_missing() or not shutil.which("cc"):
        pytest.skip(network_missing() or "needs a C compiler")
    in_own_process(case, tmp_path)
