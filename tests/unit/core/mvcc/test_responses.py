"""Tests that a key list is encoded like a tuple of its keys, and is discarded if it grows too large."""

import pytest

from zetcd.core.mvcc.budget import response_bytes
from zetcd.core.mvcc.responses import KeyList, ResponseCapacity
from zetcd.messages.codec import encode
from zetcd.messages.kv import KeyValue


@pytest.mark.parametrize("count", [0, 3, 70_000])
def test_the_list_encodes_as_the_tuple_of_its_keys(count):
    kvs = tuple(KeyValue(b"%d" % number, 2, 3, 1, b"v") for number in range(count))
    keys = KeyList(ResponseCapacity())
    for low in range(0, count, 3_000):
        assert keys.add(kvs[low : low + 3_000])
    assert encode(keys.finished()) == encode(kvs)


def test_a_list_that_exceeds_the_room_keeps_nothing():
    kvs = (KeyValue(b"k", 2, 3, 1, bytes(100)),)
    room = ResponseCapacity(2 * response_bytes(kvs))
    keys = KeyList(room)
    assert [keys.add(kvs) for _ in range(3)] == [True, True, False]
    assert room.is_exceeded
    assert keys.finished() == ()
