"""Tests that a message produces the same JSON no matter how its bytes are split into chunks."""

from __future__ import annotations

import msgspec
import pytest

from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.http.json_messages import to_json
from zetcd.gateway.transport.http.json_writer import STEP_BYTES, JsonWriter

KVS = [{"key": b"k%d" % number, "lease": -number} for number in range(1_500)]
LARGE = {"key": b"large", "value": bytes(3 * STEP_BYTES), "lease": 1}
RANGE = {
    "response_range": {"header": {}, "kvs": [*KVS, LARGE, LARGE, *KVS], "more": True, "count": 3}
}
TXN = pb.TxnResponse(
    header={"revision": 2},
    responses=[{"response_put": {}}, RANGE, {"response_txn": {"responses": [RANGE]}}, {}],
)


@pytest.mark.parametrize("size", [7, 1_000, STEP_BYTES, 10**6])
@pytest.mark.parametrize(
    "message", [TXN, pb.TxnResponse(), pb.LeaseTimeToLiveResponse(keys=[b"k" * 20_000] * 3)]
)
def test_parts_of_any_size_give_the_same_text(message, size):
    encoded = message.SerializeToString()
    writer = JsonWriter(type(message), len(encoded))
    texts = [writer.feed(encoded[at : at + size]) for at in range(0, len(encoded) or 1, size)]
    assert b"{" + b"".join(texts) == msgspec.json.encode(to_json(message))
