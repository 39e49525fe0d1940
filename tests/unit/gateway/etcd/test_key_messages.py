"""Tests that the handwritten encoders produce the same bytes as the generated protobuf classes."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from zetcd.gateway.etcd.key_messages import encoded_events, txn_fields
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.responses import key_value
from zetcd.messages.kv import (
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    TxnResponse,
)

NUMBERS = st.integers(0, 2**63 - 1)
BYTES = st.binary(max_size=200)
KV = st.builds(KeyValue, BYTES, NUMBERS, NUMBERS, NUMBERS, BYTES, st.integers(-(2**63), 2**63 - 1))
KVS = st.lists(KV, max_size=3).map(tuple)
HEADER = st.builds(ResponseHeader, NUMBERS, NUMBERS)


def transactions(operations):
    return st.builds(
        TxnResponse, HEADER, st.booleans(), st.lists(operations, max_size=3).map(tuple)
    )


OPERATIONS = st.recursive(
    st.builds(PutResponse, HEADER, st.none() | KV)
    | st.builds(RangeResponse, HEADER, KVS, st.booleans(), NUMBERS)
    | st.builds(DeleteRangeResponse, HEADER, NUMBERS, KVS),
    transactions,
    max_leaves=4,
)


def operation(ours) -> pb.ResponseOp:
    header = pb.ResponseHeader(revision=ours.header.revision)
    match ours:
        case PutResponse(prev_kv=before):
            put = pb.PutResponse(header=header, prev_kv=before and key_value(before))
            return pb.ResponseOp(response_put=put)
        case RangeResponse(kvs=kvs, more=more, count=count):
            found = pb.RangeResponse(header=header, kvs=map(key_value, kvs), more=more, count=count)
            return pb.ResponseOp(response_range=found)
        case DeleteRangeResponse(deleted=count, prev_kvs=kvs):
            gone = pb.DeleteRangeResponse(
                header=header, deleted=count, prev_kvs=map(key_value, kvs)
            )
            return pb.ResponseOp(response_delete_range=gone)
    return pb.ResponseOp(response_txn=transaction(ours, pb.ResponseHeader()))


def transaction(ours, header=None) -> pb.TxnResponse:
    operations = map(operation, ours.responses)
    return pb.TxnResponse(header=header, succeeded=ours.succeeded, responses=operations)


@given(transactions(OPERATIONS))
def test_transactions(response: TxnResponse) -> None:
    assert txn_fields(response) == transaction(response).SerializeToString()


@given(st.lists(st.builds(Event, st.sampled_from(EventType), KV, st.none() | KV), max_size=3))
def test_events(events: list[Event]) -> None:
    theirs = [
        kv_pb2.Event(
            type=each.type, kv=key_value(each.kv), prev_kv=each.prev_kv and key_value(each.prev_kv)
        )
        for each in events
    ]
    assert encoded_events(events) == pb.WatchResponse(events=theirs).SerializeToString()
