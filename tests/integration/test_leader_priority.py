"""Checks that a real cluster chooses its leader according to `leader-priority`."""

from __future__ import annotations

from contextlib import suppress

import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from zetcd.errors import ZetcdError

pytestmark = pytest.mark.integration


@pytest.mark.timeout(300)
def test_leadership_goes_to_the_preferred_member_when_it_is_back(tmp_path):
    with Cluster(tmp_path, extra_of={2: "[raft]\nleader-priority = 1\n"}) as cluster:
        preferred = cluster.nodes[2]
        # Stop the preferred member so that another member is the leader, regardless of the first election's result.
        assert preferred.stop() == 0
        cluster.leader()
        preferred.start_serving()
        with client_of(cluster) as client:

            def leads() -> bool:
                # Keep writing, because a slow write on a busy machine counts against the member until a fast one
                # follows.
                with suppress(ZetcdError):
                    client.put(b"k", b"v")
                return cluster.leader() is preferred

            wait_until(leads, "the preferred member leads", 100)
