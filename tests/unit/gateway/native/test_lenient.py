"""Tests that a request may use the MessagePack str type where the protocol specifies bin."""

from __future__ import annotations

import msgpack
import pytest

from tests.unit.gateway.stage import Stage
from tools.protocol.examples import REQUESTS
from zetcd.errors import InvalidArgument, TxnTooDeep
from zetcd.gateway.native.lenient import MESSAGES_MAX, LenientDecoder
from zetcd.messages.client import UnaryRequest, WatchRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest, RangeRequest, TxnRequest
from zetcd.messages.watch import WatchCreateRequest


def with_str(message):
    return msgpack.packb(msgpack.unpackb(encode(message)), use_bin_type=False)


@pytest.mark.parametrize("message", REQUESTS.values(), ids=REQUESTS)
def test_every_request_means_the_same_with_str(message):
    assert LenientDecoder(UnaryRequest).decode(memoryview(with_str(message))) == message


def test_so_does_a_watch():
    message = WatchCreateRequest(1, b"a", b"b")
    assert LenientDecoder(WatchRequest).decode(memoryview(with_str(message))) == message


@pytest.mark.parametrize("size", [0, 31, 32, 255, 256, 65_535, 65_536])
def test_str_of_any_length_may_hold_any_bytes(size):
    stage = Stage()
    stage.hello()
    stage.raw_request(with_str(PutRequest(b"\xff", b"\xfe" * size)))
    stage.settle()
    assert stage.do(RangeRequest(b"\xff")).kvs[0].value == b"\xfe" * size


def nested(depth):
    request = PutRequest(b"a")
    for _ in range(depth):
        request = TxnRequest(success=(request,))
    return request


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (msgpack.packb([2, "a", 7]), InvalidArgument),
        (msgpack.packb([4, [], [[2, "a"], [], ["x"], [250, "a"], 7]]), InvalidArgument),
        (msgpack.packb([2, "a"]) + b"\0", InvalidArgument),
        (with_str(TxnRequest(success=(PutRequest(b"a"),) * MESSAGES_MAX)), InvalidArgument),
        (with_str(nested(100)), TxnTooDeep),
    ],
    ids=["wrong type", "no operations", "trailing byte", "too many parts", "too deep"],
)
def test_what_else_is_wrong_is_still_refused(body, error):
    stage = Stage()
    stage.hello()
    request_id = stage.raw_request(body)
    stage.turn()
    assert stage.error(request_id).number == error.number
