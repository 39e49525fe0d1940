"""Tests for what an audit log line records about each request and what it must never contain."""

from __future__ import annotations

import re
from typing import get_args

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.property.message_strategies import message_of
from zetcd.gateway.audit.lines import describe_request, has_written, is_read, is_vital, text_of
from zetcd.messages.auth import (
    AuthEnableRequest,
    AuthenticateRequest,
    Permission,
    PermissionType,
    RoleGrantPermissionRequest,
    UserAddRequest,
    UserGrantRoleRequest,
    UserListRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.client import UnaryRequest
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmType,
    MemberAddRequest,
    MemberRemoveRequest,
    SnapshotReadRequest,
)
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.watch import WatchCreateRequest

SECRET = "tell-nobody"
HIDDEN = SECRET.encode()
HEADER = ResponseHeader(9, 1)
PUT, GET, DELETE = PutRequest(b"p", HIDDEN), RangeRequest(b"g"), DeleteRangeRequest(b"d", b"e")
HOLDS = Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"c", HIDDEN)
INNER = TxnRequest(success=(PUT,), failure=(GET,))
TXN = TxnRequest((HOLDS,), (DELETE, INNER), (GET,))

LINES: list[tuple[Message, dict[str, object]]] = [
    (PutRequest(b"a", HIDDEN, lease=26), {"request": "Put", "key": "a", "lease": "1a"}),
    (PutTTLRequest(b"a", HIDDEN, 5, id=26), {"request": "PutTTL", "key": "a", "lease": "1a"}),
    (RangeRequest(b"a", b"\0"), {"request": "Range", "key": "a", "range_end": r"\x00"}),
    (DELETE, {"request": "DeleteRange", "key": "d", "range_end": "e"}),
    (CompactionRequest(7), {"request": "Compaction", "compact_revision": 7}),
    (WatchCreateRequest(1, b"a"), {"request": "WatchCreate", "key": "a"}),
    (LeaseGrantRequest(9, 255), {"request": "LeaseGrant", "lease": "ff"}),
    (MemberRemoveRequest(255), {"request": "MemberRemove", "member_id": "ff"}),
    (MemberAddRequest(("http://a",)), {"request": "MemberAdd", "peer_urls": ["http://a"]}),
    (
        AlarmRequest(AlarmAction.DEACTIVATE, 255, AlarmType.NOSPACE),
        {"request": "Alarm", "action": "DEACTIVATE", "alarm": "NOSPACE", "member_id": "ff"},
    ),
    (AuthenticateRequest("al", SECRET), {"request": "Authenticate", "name": "al"}),
    (UserAddRequest("al", SECRET, password_hash=HIDDEN), {"request": "UserAdd", "name": "al"}),
    (UserGrantRoleRequest("al", "r"), {"request": "UserGrantRole", "name": "al", "role": "r"}),
    (AuthEnableRequest(HIDDEN), {"request": "AuthEnable"}),
    (
        RoleGrantPermissionRequest("r", Permission(PermissionType.READ, b"a", b"b")),
        {
            "request": "RoleGrantPermission",
            "role": "r",
            "permission": "READ",
            "key": "a",
            "range_end": "b",
        },
    ),
    (
        LimitSetRequest(Limit(prefix=b"/a/", keys=9)),
        {"request": "LimitSet", "prefix": "/a/", "keys_max": 9},
    ),
    (
        TXN,
        {
            "request": "Txn",
            "operations": [
                {"request": "Compare", "key": "c"},
                {"request": "DeleteRange", "key": "d", "range_end": "e"},
                {"request": "Put", "key": "p"},
                {"request": "Range", "key": "g"},
                {"request": "Range", "key": "g"},
            ],
        },
    ),
]


@pytest.mark.parametrize(("request_", "line"), LINES, ids=lambda each: type(each).__name__)
def test_what_a_line_says(request_: Message, line: dict[str, object]) -> None:
    assert describe_request(request_) == line


def test_a_transaction_shows_what_was_executed() -> None:
    inner = TxnResponse(HEADER, succeeded=False, responses=(RangeResponse(HEADER),))
    response = TxnResponse(HEADER, True, (DeleteRangeResponse(HEADER, 0), inner))
    line = describe_request(TXN, response)
    assert line["succeeded"] is True
    assert [each["key"] for each in line["operations"]] == ["c", "d", "g"]  # type: ignore[attr-defined]
    assert not has_written(TXN, response)
    written = TxnResponse(HEADER, succeeded=True, responses=(PutResponse(HEADER),))
    assert has_written(TXN, TxnResponse(HEADER, True, (DeleteRangeResponse(HEADER, 0), written)))


def test_only_what_changed_something_has_a_revision() -> None:
    assert has_written(PUT, PutResponse(HEADER))
    assert has_written(DELETE, DeleteRangeResponse(HEADER, 1))
    assert not has_written(DELETE, DeleteRangeResponse(HEADER, 0))
    assert not has_written(GET, RangeResponse(HEADER))


def test_reads_are_many_and_changes_of_users_are_vital() -> None:
    reads = (GET, TxnRequest(success=(GET,)), LeaseKeepAliveRequest(1), AlarmRequest())
    assert all(is_read(each) for each in (*reads, SnapshotReadRequest(1, 5), UserListRequest()))
    changes = (PUT, TXN, SnapshotReadRequest(), AuthenticateRequest("al"), MemberRemoveRequest(1))
    assert not any(is_read(each) for each in changes)
    assert [is_vital(each) for each in changes] == [False, False, False, True, True]


def bytes_of(text: str) -> bytes:
    """Reverse `text_of` by following the description in the manual."""
    return re.sub(
        rb"\\(\\|x..)",
        lambda found: b"\\" if found[1] == b"\\" else bytes.fromhex(found[1][1:].decode()),
        text.encode(),
    )


@given(st.binary() | st.text().map(str.encode) | st.sampled_from([rb"\x00", b"\x9b", b"\xc2\x9b"]))
def test_keys_can_be_told_from_their_text(raw: bytes) -> None:
    text = text_of(raw)
    assert text.isprintable()
    assert bytes_of(text) == raw


def test_text_stays_text() -> None:
    assert text_of("/größe/a b".encode()) == "/größe/a b"


def _with_secrets(message: Message) -> Message:
    """Return a copy of the message with a secret in every field that can hold one."""
    fields = {}
    for name in message.__struct_fields__:
        value = getattr(message, name)
        if name in ("value", "operand", "password", "token", "token_key", "password_hash"):
            value = SECRET if isinstance(value, str) else HIDDEN
        elif isinstance(value, tuple):
            value = tuple([_with_secrets(e) if isinstance(e, Message) else e for e in value])
        fields[name] = value
    return type(message)(**fields)


@pytest.mark.slow
@pytest.mark.parametrize("kind", get_args(UnaryRequest), ids=lambda kind: str(kind.__name__))
@given(data=st.data())
def test_no_line_ever_holds_a_secret(kind: type[Message], data: st.DataObject) -> None:
    request = _with_secrets(data.draw(message_of(kind, 0)))
    assert SECRET not in str(describe_request(request))
