"""Tests for which requests a gateway reports as slow and what the reports contain."""

from __future__ import annotations

from zetcd.gateway.audit.slow_requests import SlowRequest, SlowRequests
from zetcd.gateway.pending import Pending
from zetcd.messages.auth import UserListRequest
from zetcd.messages.base import Message
from zetcd.messages.cluster import MemberListRequest, StatusRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)

HEADER = ResponseHeader(5, 1)


def noted(request: Message, response: Message | None = None, parts_bytes: int = 0) -> SlowRequest:
    pending = Pending(None, 7, request, started=10.0, deadline=99.0)
    pending.parts_bytes = parts_bytes
    slow = SlowRequests(0.3)
    slow.record(pending, 10.5, response)
    ([found], omitted) = slow.take()
    assert (found.seconds, found.request_id, omitted) == (0.5, 7, 0)
    assert slow.take() == ([], 0)
    return found


def test_a_range_tells_how_much_it_has_read() -> None:
    response = RangeResponse(HEADER, count=900)
    found = noted(RangeRequest(b"a"), response, parts_bytes=1000)
    assert found.method == "/etcdserverpb.KV/Range"
    assert found.is_read
    assert (found.request_count, found.response_count) == (0, 900)
    assert found.response_bytes == 1000 + len(encode(response))


def test_writes_are_counted_as_etcd_counts_them() -> None:
    put, delete = PutRequest(b"a", b"v"), DeleteRangeRequest(b"a", b"b")
    assert noted(put).request_count == 1
    assert noted(delete, DeleteRangeResponse(HEADER, 4)).response_count == 4
    txn = TxnRequest(success=(put, delete), failure=(put,))
    assert noted(txn, TxnResponse(HEADER, succeeded=True)).request_count == 2
    assert noted(txn, TxnResponse(HEADER)).request_count == 1
    assert not noted(txn).is_read
    assert noted(TxnRequest(success=(RangeRequest(b"a"),))).is_read


def test_of_other_calls_only_the_time_is_told() -> None:
    found = noted(MemberListRequest())
    assert found == SlowRequest(0.5, 7, "/etcdserverpb.Cluster/MemberList")
    assert noted(StatusRequest()).method == "/etcdserverpb.Maintenance/Status"
    assert noted(UserListRequest()).method == "/etcdserverpb.Auth/UserList"


def test_in_an_overload_only_some_are_kept_each_second() -> None:
    slow = SlowRequests(0.3)
    pending = Pending(None, 7, PutRequest(b"a"), started=10.0, deadline=99.0)
    for _ in range(100):
        slow.record(pending, 11.0)
    kept, omitted = slow.take()
    assert len(kept) + omitted == 100
    assert 0 < len(kept) < 50
    slow.record(pending, 12.0)
    assert len(slow.take()[0]) == 1
