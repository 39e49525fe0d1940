"""Tests alternating between the current version and 0.4.0 on the same data directory.

Version 0.4.0 only supports on-disk stores.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import REVISION
from tests.integration.cluster import PATIENCE_SECONDS, Cluster
from tests.integration.test_restart_paths import last_opened
from zetcd.client import Client


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_each_release_uses_the_newest_store_and_never_a_stale_one(tmp_path: Path) -> None:
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    earlier = released.environment_of("0.4.0")
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        turns = (
            (node.stop, earlier, True),
            (node.stop, {}, True),
            (node.kill, earlier, False),
            (node.kill, {}, True),
        )
        for number, (end, environment, is_trusted) in enumerate(turns):
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                client.put(b"key/%d" % number, b"")
            end()
            node.environment = environment
            node.start_serving()
            assert last_opened(node)["is_trusted"] is is_trusted
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                assert len(client.get_prefix(b"key/").kvs) == number + 1
        assert "damage found" not in node.log()
