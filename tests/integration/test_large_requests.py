"""Uses real processes to test requests whose cost grows with the size of the store."""

import pytest

from tests.integration.cluster import Cluster, assert_same_history, client_of
from zetcd.client import put
from zetcd.messages.kv import EventType

pytestmark = pytest.mark.integration

KEYS = 60_000
SETTINGS = (
    'max-txn-ops = 1000\n[gateway]\nrequest-timeout = "2m"\n[watch]\nresponse-bytes-max = 1048576\n'
)


def test_a_large_deletion_costs_no_process_and_no_leadership(tmp_path):
    with Cluster(tmp_path, extra=SETTINGS) as cluster, client_of(cluster, 120.0) as client:
        lease = client.lease_grant(1_000).id
        for first in range(0, KEYS, 1_000):
            puts = [put(b"/e/%06d" % it, b"v", lease=lease) for it in range(first, first + 1_000)]
            client.txn().then(*puts).commit()
        before = cluster.leader_and_term(), [node.actors() for node in cluster.nodes]
        with client.watch_prefix(b"/e/", prev_kv=True) as watch:
            revision = client.lease_revoke(lease).header.revision
            response = watch.next(120.0)
        assert response.header.revision == revision
        assert [(it.type, it.kv.key, it.prev_kv.value) for it in response.events] == [
            (EventType.DELETE, b"/e/%06d" % number, b"v") for number in range(KEYS)
        ]
        assert client.get_prefix(b"/e/", count_only=True).count == 0
        assert (cluster.leader_and_term(), [node.actors() for node in cluster.nodes]) == before
        assert_same_history(cluster)
