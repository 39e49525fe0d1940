"""Tests for authorizing requests that involve multiple ranges: transactions, leases and watches."""

from __future__ import annotations

import pytest

from tests.unit.core.auth.cast import by, keys_of_lease, permissions
from zetcd.core.watch.watcher import watched_range
from zetcd.errors import PermissionDenied
from zetcd.messages.auth import RoleGetRequest, UserGetRequest
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest
from zetcd.messages.watch import WatchCreateRequest


def nested(operation: RequestOp, depth: int) -> TxnRequest:
    for level in range(depth):
        txn = TxnRequest(failure=(operation,)) if level % 2 else TxnRequest(success=(operation,))
        operation = txn
    return txn


def compared(key: bytes, range_end: bytes = b"") -> TxnRequest:
    compare = Compare(CompareResult.EQUAL, CompareTarget.VERSION, key, 1, range_end)
    return TxnRequest((compare,))


ALLOWED = [
    ("al", PutRequest(b"foo", prev_kv=True)),
    ("al", PutRequest(b"foo", lease=2)),
    ("al", PutRequest(b"foo", lease=99)),
    ("al", PutRequest(b"foo", ignore_lease=True)),
    ("bo", PutRequest(b"/w/1", ignore_value=True)),
    ("bo", DeleteRangeRequest(b"/w/", b"/w0")),
    ("bo", TxnRequest(success=(RangeRequest(b"/r/1"), PutRequest(b"/w/1")))),
    ("al", compared(b"foo")),
    ("al", nested(DeleteRangeRequest(b"foo"), 60)),
    ("ev", TxnRequest()),
    ("al", LeaseRevokeRequest(2)),
    ("ev", LeaseRevokeRequest(3)),
    ("ev", LeaseRevokeRequest(99)),
    ("al", LeaseKeepAliveRequest(2)),
    ("al", LeaseTimeToLiveRequest(1)),
    ("al", LeaseTimeToLiveRequest(2, keys=True)),
    ("al", WatchCreateRequest(1, b"foo", prev_kv=True)),
    ("da", WatchCreateRequest(1, b"z", b"\0")),
    ("root", WatchCreateRequest(1, b"")),
    ("al", UserGetRequest("al")),
    ("al", RoleGetRequest("ra")),
]
REFUSED = [
    ("bo", PutRequest(b"/w/1", prev_kv=True)),
    ("al", PutRequest(b"foo", lease=1)),
    ("bo", DeleteRangeRequest(b"/w/", b"/w0", prev_kv=True)),
    ("al", compared(b"bar")),
    ("al", compared(b"foo", b"fop")),
    ("al", TxnRequest(success=(PutRequest(b"foo"),), failure=(RangeRequest(b"bar"),))),
    ("bo", TxnRequest(success=(PutRequest(b"/w/1", prev_kv=True),))),
    ("al", TxnRequest(success=(PutRequest(b"foo", lease=1),))),
    ("al", nested(DeleteRangeRequest(b"bar"), 3)),
    ("al", nested(PutRequest(b"bar"), 60)),
    ("al", LeaseRevokeRequest(1)),
    ("al", LeaseKeepAliveRequest(1)),
    ("al", LeaseTimeToLiveRequest(1, keys=True)),
    ("al", WatchCreateRequest(1, b"foo", b"\0")),
    ("al", WatchCreateRequest(1, b"")),
    ("da", WatchCreateRequest(1, b"")),
    ("da", WatchCreateRequest(1, b"", b"zz")),
    ("al", UserGetRequest("root")),
    ("al", RoleGetRequest("root")),
]


@pytest.mark.parametrize(("user", "request_"), ALLOWED)
def test_allowed(user: str, request_: Message) -> None:
    permissions().authorize(by(user), request_, keys_of_lease)


@pytest.mark.parametrize(("user", "request_"), REFUSED)
def test_refused(user: str, request_: Message) -> None:
    with pytest.raises(PermissionDenied):
        permissions().authorize(by(user), request_, keys_of_lease)


@pytest.mark.parametrize(
    ("key", "range_end"), [(b"", b""), (b"", b"k"), (b"", b"\0"), (b"k", b""), (b"k", b"\0")]
)
def test_a_watch_is_judged_by_what_it_sees(key: bytes, range_end: bytes) -> None:
    seen = watched_range(key, range_end)
    for user in ("al", "da", "ca", "root"):
        outcomes = []
        for create in (
            WatchCreateRequest(1, key, range_end),
            WatchCreateRequest(1, seen.key, seen.end),
        ):
            try:
                permissions().authorize(by(user), create, keys_of_lease)
                outcomes.append(True)
            except PermissionDenied:
                outcomes.append(False)
        assert outcomes[0] is outcomes[1]
