"""Encodes keys, events and transaction operations as protobuf. This module does no I/O.

Keys, events and operations make up most responses, so their encoders are handwritten. When compiled, they are four
times as fast as the protobuf classes. The tests check the two encodings against each other.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from zetcd.common.varint import bytes_field, number_field, varint
from zetcd.gateway.reads.ranges import EncodedRange
from zetcd.messages.kv import (
    DeleteRangeResponse,
    Event,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseOp,
    TxnResponse,
)

#: The field number of ``RangeResponse.kvs``.
_KVS: Final = 2
#: The field number of ``WatchResponse.events``.
_EVENTS: Final = 11


def kv_field(field: int, kv: KeyValue) -> bytes:
    """Encode a key-value pair as a protobuf field, copying its value only once."""
    key, value = kv.key, kv.value
    head = b"".join(
        [
            bytes_field(1, key) if key else b"",
            number_field(2, kv.create_revision),
            number_field(3, kv.mod_revision),
            number_field(4, kv.version),
            b"\x2a" + varint(len(value)) if value else b"",
        ]
    )
    lease = number_field(6, kv.lease)
    size = varint(len(head) + len(value) + len(lease))
    return b"".join([varint(field << 3 | 2), size, head, value, lease])


def encoded_kv(kv: KeyValue) -> bytes:
    """Encode one key-value pair of a range response, including its field tag."""
    return kv_field(_KVS, kv)


def encoded_kvs(kvs: Iterable[KeyValue]) -> bytes:
    """Encode the ``kvs`` field of a range response."""
    return b"".join([kv_field(_KVS, kv) for kv in kvs])


def kv_chunks(response: RangeResponse) -> Sequence[bytes]:
    """Return the encoded key-value pairs of a range response, each including its field tag."""
    if type(response) is EncodedRange:
        return response.encoded_kvs
    return [kv_field(_KVS, kv) for kv in response.kvs]


def range_end(response: RangeResponse) -> bytes:
    """Encode the ``more`` and ``count`` fields, which follow the keys in a range response."""
    return (b"\x18\x01" if response.more else b"") + number_field(4, response.count)


def put_fields(response: PutResponse) -> bytes:
    """Encode a put response, excluding the header."""
    return b"" if response.prev_kv is None else kv_field(2, response.prev_kv)


def delete_fields(response: DeleteRangeResponse) -> bytes:
    """Encode a delete response, excluding the header."""
    prev_kvs = [kv_field(3, kv) for kv in response.prev_kvs]
    return number_field(2, response.deleted) + b"".join(prev_kvs)


def txn_fields(response: TxnResponse) -> bytes:
    """Encode a transaction response, excluding the header."""
    operations = [bytes_field(3, _operation(each)) for each in response.responses]
    return (b"\x10\x01" if response.succeeded else b"") + b"".join(operations)


def _operation(response: ResponseOp) -> bytes:
    """Encode a ResponseOp.

    As in etcd, an operation's header contains only the revision, and a nested transaction's header is empty.
    """
    if isinstance(response, TxnResponse):
        return bytes_field(4, bytes_field(1, b"") + txn_fields(response))
    header = bytes_field(1, number_field(3, response.header.revision))
    if isinstance(response, PutResponse):
        return bytes_field(2, header + put_fields(response))
    if isinstance(response, RangeResponse):
        return bytes_field(1, b"".join([header, encoded_kvs(response.kvs), range_end(response)]))
    return bytes_field(3, header + delete_fields(response))


def encoded_events(events: Iterable[Event]) -> bytes:
    """Encode the ``events`` field of a watch response."""
    return b"".join([bytes_field(_EVENTS, _event(each)) for each in events])


def _event(event: Event) -> bytes:
    prev_kv = b"" if event.prev_kv is None else kv_field(3, event.prev_kv)
    return b"".join([number_field(1, int(event.type)), kv_field(2, event.kv), prev_kv])
