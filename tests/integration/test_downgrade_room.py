"""Checks that a downgrade that would fill the store is rejected, and that the suggested quota is enough."""

from __future__ import annotations

import random
import re
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from zetcd.errors import NotCapable
from zetcd.messages.cluster import DowngradeAction, DowngradeRequest, DowngradeResponse
from zetcd.messages.kv import PutRequest

pytestmark = pytest.mark.integration

QUOTA = 6 * 2**20


def test_a_downgrade_needs_room_for_uncompressed_values(tmp_path: Path) -> None:
    rng = random.Random(1)
    values = [rng.randbytes(size // 4).ljust(size) for size in (200, 1500, 5000, 20_000) * 250]
    with Cluster(tmp_path, 1, f"quota-backend-bytes = {QUOTA}") as cluster:
        (node,) = cluster.nodes
        node.wait_settled()
        with client_of(cluster, 60) as client:
            client.call_many([PutRequest(b"%d" % n, value) for n, value in enumerate(values)])
            for action in (DowngradeAction.VALIDATE, DowngradeAction.ENABLE):
                with pytest.raises(NotCapable) as refused:
                    client.call(DowngradeRequest(action, "0.3"), DowngradeResponse)
            client.put(b"still", b"writable")
        _, needed, quota, wanted = map(int, re.findall(r"\d{6,}", str(refused.value)))
        assert quota == QUOTA
        node.stop()
        node.config_path.write_text(node.config_path.read_text().replace(str(QUOTA), str(wanted)))
        node.start_serving()
        with client_of(cluster, 60) as client:
            client.call(DowngradeRequest(DowngradeAction.ENABLE, "0.3"), DowngradeResponse)
            wait_until(
                lambda: node.actor("apply-0").facts.get("checksums") == "false",
                "the store is converted",
            )
            assert 0.85 * needed < client.status().db_size_in_use <= needed
            client.put(b"still", b"writable")
