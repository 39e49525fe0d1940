"""Tests that check the protobuf encoding of requests and responses against the official library."""

from __future__ import annotations

import msgspec
import pytest
from google.protobuf.unknown_fields import UnknownFieldSet

from zetcd.api.calls import CALLS
from zetcd.api.fields import fields_of
from zetcd.api.protobuf import decode, encode
from zetcd.common.scalars import NodeID
from zetcd.gateway.etcd import requests
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.readers import READERS
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.messages.base import Message
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    AlarmType,
    DefragmentRequest,
    HashKVRequest,
    HashKVResponse,
    Member,
    MemberAddRequest,
    MemberAddResponse,
    MemberListRequest,
    MemberListResponse,
    MemberPromoteRequest,
    MemberPromoteResponse,
    MemberRemoveRequest,
    MemberRemoveResponse,
    MemberUpdateRequest,
    MemberUpdateResponse,
    MoveLeaderRequest,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    SortOrder,
    SortTarget,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter, WatchResponse

LARGE = 2**64 - 3  # A member id.
NEGATIVE = -7  # Lease ids can be negative in etcd.
RANGE = RangeRequest(
    b"k", b"l", 3, 4, SortOrder.DESCEND, SortTarget.VALUE, True, True, False, 5, 6, 7, 8
)
PUT = PutRequest(b"k", b"\xff\0", NEGATIVE, prev_kv=True, ignore_lease=True)
COMPARES = (
    Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"k", b""),
    Compare(CompareResult.NOT_EQUAL, CompareTarget.VERSION, b"k", 0),
    Compare(CompareResult.LESS, CompareTarget.MOD, b"k", 9, b"z"),
    Compare(CompareResult.GREATER, CompareTarget.CREATE, b"k", 2**62),
    Compare(CompareResult.EQUAL, CompareTarget.LEASE, b"k", NEGATIVE),
)


@pytest.mark.parametrize(
    "request_",
    [
        RANGE,
        RangeRequest(b""),
        PUT,
        DeleteRangeRequest(b"a", b"\0", prev_kv=True),
        TxnRequest(COMPARES, (RANGE, PUT), (DeleteRangeRequest(b"a"), TxnRequest())),
        CompactionRequest(300, physical=True),
        LeaseGrantRequest(60, 0x7F),
        LeaseRevokeRequest(NEGATIVE),
        LeaseKeepAliveRequest(2**62),
        LeaseTimeToLiveRequest(5, keys=True),
        LeaseLeasesRequest(),
        MemberListRequest(linearizable=False),
        MemberAddRequest(("http://a:1", "http://b:1"), is_learner=True),
        MemberRemoveRequest(LARGE),
        MemberUpdateRequest(LARGE, ("http://a:1",)),
        MemberPromoteRequest(LARGE),
        StatusRequest(),
        HashKVRequest(12),
        MoveLeaderRequest(LARGE),
        DefragmentRequest(),
        AlarmRequest(AlarmAction.DEACTIVATE, LARGE, AlarmType.CORRUPT),
    ],
)
def test_the_gateway_reads_what_the_client_writes(request_: Message) -> None:
    """Every field is preserved, and the encoding contains no fields that are unknown to etcd."""
    kind = type(request_).__name__
    read = getattr(pb, kind).FromString(encode(request_))
    assert READERS[CALLS[type(request_)].grpc_path](encode(request_)) == request_
    assert len(UnknownFieldSet(read)) == 0


def test_a_watch_keeps_everything_but_its_stream() -> None:
    filters = (WatchFilter.NOPUT, WatchFilter.NODELETE)
    create = WatchCreateRequest(4, b"k", b"l", 9, True, filters, True, 3, True)
    read = pb.WatchCreateRequest.FromString(encode(create))
    assert requests.watch_create_request(read, 4) == create


HEADER = ResponseHeader(7, 3)
KV = KeyValue(b"k", 5, 9, 3, b"v\n\xff", NEGATIVE)
MEMBER = Member(LARGE, "a", ("http://a:1", "http://b:1"), ("http://a:2",), is_learner=True)


@pytest.mark.parametrize(
    "response",
    [
        RangeResponse(HEADER, (KV, KeyValue(b"l")), more=True, count=2**40),
        RangeResponse(HEADER),
        PutResponse(HEADER, KV),
        PutResponse(HEADER),
        DeleteRangeResponse(HEADER, 2, (KV, KV)),
        CompactionResponse(HEADER),
        LeaseGrantResponse(HEADER, NEGATIVE, 60),
        LeaseRevokeResponse(HEADER),
        LeaseKeepAliveResponse(HEADER, 5, 60),
        LeaseTimeToLiveResponse(HEADER, 5, -1),
        LeaseTimeToLiveResponse(HEADER, 5, 40, 60, (b"a", b"")),
        LeaseLeasesResponse(HEADER, (1, NEGATIVE, 2**62)),
        MemberListResponse(HEADER, (MEMBER, Member(1))),
        MemberAddResponse(HEADER, MEMBER, (MEMBER,)),
        MemberRemoveResponse(HEADER, (MEMBER,)),
        MemberUpdateResponse(HEADER, (MEMBER,)),
        MemberPromoteResponse(HEADER, (MEMBER,)),
        StatusResponse(
            HEADER, "3.6.0", 20_480, LARGE, 100, 3, 99, ("a", "b"), 8_192, True, "3.6", 1 << 31
        ),
        HashKVResponse(HEADER, 2**32 - 1, 4, 7),
        AlarmResponse(HEADER, (AlarmMember(LARGE, AlarmType.NOSPACE),)),
    ],
)
def test_the_client_reads_what_the_gateway_writes(response: Message) -> None:
    data = ResponseEncoder(1, 2).encode(response)
    assert decode(type(response), data) == response


def test_responses_of_a_transaction_keep_their_kinds() -> None:
    inner = (
        RangeResponse(HEADER, (KV,), count=1),
        PutResponse(HEADER),
        DeleteRangeResponse(HEADER, 1, (KV,)),
        TxnResponse(HEADER, True, (PutResponse(HEADER),)),
    )
    read = decode(TxnResponse, ResponseEncoder(1, 2).encode(TxnResponse(HEADER, True, inner)))
    assert read.succeeded
    assert [type(each) for each in read.responses] == [type(each) for each in inner]
    found = read.responses[0]
    assert isinstance(found, RangeResponse)
    assert found.kvs == (KV,)


def test_events_of_a_watch() -> None:
    events = [
        pb.WatchResponse(header=pb.ResponseHeader(cluster_id=1, revision=9), watch_id=-1),
    ]
    put = events[0].events.add()
    put.kv.key = b"k"
    deletion = events[0].events.add(type=1)
    deletion.prev_kv.value = b"v"
    read = decode(WatchResponse, events[0].SerializeToString())
    assert read == WatchResponse(
        ResponseHeader(9, 0),
        0,
        -1,
        events=(
            Event(EventType.PUT, KeyValue(b"k")),
            Event(EventType.DELETE, KeyValue(b""), KeyValue(b"", value=b"v")),
        ),
    )


@pytest.mark.parametrize(
    "data", [b"\x0a\x05a", b"\x0a", b"\x80", b"\x0b", b"\x08\x01", b"\x12\x00"]
)
def test_what_is_no_response_is_refused(data: bytes) -> None:
    with pytest.raises(ValueError):
        decode(LeaseGrantResponse, data)


def test_member_ids_are_unsigned_however_their_type_is_spelled():
    alias = NodeID
    kind = msgspec.defstruct(
        "Ids", [("one", alias), ("many", tuple[alias, ...]), ("lease", int)], bases=(Message,)
    )
    assert [each.is_unsigned for each in fields_of(kind)] == [True, True, False]
    assert [each.name for each in fields_of(Member) if each.is_unsigned] == ["id"]
