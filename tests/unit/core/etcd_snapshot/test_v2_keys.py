"""Tests for finding the keys of etcd's v2 API."""

import pytest

from tests.unit.core.etcd_snapshot.etcd_records import v2_snapshot
from zetcd.core.etcd_snapshot.v2_keys import remaining_keys, snapshot_paths

CLEAR = {2: b"DELETE", 3: b"/1/a", 12: 1}


@pytest.mark.parametrize(
    ("requests", "keys"),
    [
        ([{2: b"QGET", 3: b"/1/c"}, {2: b"SYNC"}, {2: b"PUT", 3: b"/1/c", 5: 1}], ["/a/b"]),
        ([{2: b"PUT", 3: b"/1/c"}, {2: b"POST", 3: b"/1/queue"}], ["/a/b", "/c", "/queue"]),
        ([{2: b"DELETE", 3: b"/1/a/b"}], []),
        ([{2: b"DELETE", 3: b"/1/a/b", 6: b"other"}, {2: b"DELETE", 3: b"/1/a"}], ["/a/b"]),
        ([{2: b"PUT", 3: b"/1/ab"}, CLEAR, {2: b"PUT", 3: b"/1/a/c"}], ["/a/c", "/ab"]),
    ],
    ids=["no values", "writes", "deletion", "deletions that may fail", "recursive deletion"],
)
def test_requests_change_the_keys_of_the_snapshot(requests, keys):
    assert remaining_keys(snapshot_paths(v2_snapshot("/0/version", "/1/a/b")), requests) == keys


def test_a_damaged_snapshot_is_rejected():
    with pytest.raises(ValueError, match="v2 store"):
        snapshot_paths(v2_snapshot().replace(b"Root", b"Boot"))
