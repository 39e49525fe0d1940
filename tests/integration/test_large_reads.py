"""Uses real processes to test reads whose cost grows with the size of the store."""

import pytest

from tests.integration.cluster import Cluster, client_of
from zetcd.client import put
from zetcd.messages.kv import (
    RangeRequest,
    RangeResponse,
    SortOrder,
    SortTarget,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import LeaseTimeToLiveRequest, LeaseTimeToLiveResponse

pytestmark = pytest.mark.integration

KEYS = [b"/e/%06d" % number for number in range(20_000)]
SETTINGS = (
    'max-txn-ops = 1000\n[gateway]\nrequest-timeout = "2m"\nread-memory-bytes-max = 1048576\n'
)


def test_sorted_reads_transactions_and_the_keys_of_a_lease_come_whole(tmp_path):
    with Cluster(tmp_path, size=1, extra=SETTINGS) as cluster, client_of(cluster, 120.0) as client:
        lease = client.lease_grant(1_000).id
        for first in range(0, len(KEYS), 1_000):
            client.txn().then(
                *[put(it, it[::-1], lease=lease) for it in KEYS[first : first + 1_000]]
            ).commit()
        last = client.call(RangeRequest(b"/e/", b"/e0", 1, 0, SortOrder.DESCEND), RangeResponse)
        assert ([kv.key for kv in last.kvs], last.count) == (KEYS[-1:], len(KEYS))
        by_value = RangeRequest(b"/e/", b"/e0", 0, 0, SortOrder.ASCEND, SortTarget.VALUE)
        (listed,) = client.call(TxnRequest(success=(by_value,)), TxnResponse).responses
        assert [kv.key for kv in listed.kvs] == sorted(KEYS, key=lambda key: key[::-1])
        assert (
            list(client.call(LeaseTimeToLiveRequest(lease, True), LeaseTimeToLiveResponse).keys)
            == KEYS
        )
