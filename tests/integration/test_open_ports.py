"""Checks that a member listens only on its configured ports."""

from __future__ import annotations

from pathlib import Path

import psutil
import pytest

from tests.integration.cluster import Cluster, wait_until

pytestmark = pytest.mark.integration


def test_only_the_configured_ports_stay_open(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes

        def ports() -> set[int]:
            pids = {each.pid for each in node.processes()}
            own = [each for each in psutil.net_connections("tcp") if each.pid in pids]
            return {each.laddr.port for each in own if each.status == psutil.CONN_LISTEN}

        configured = {node.client_port, node.peer_port, node.native_port}
        wait_until(lambda: ports() == configured, "no other port is open")
        assert "Traceback" not in node.log()
