"""Implements the three protobuf messages stored in etcd's buckets: KeyValue, Lease and AlarmMember.

The messages contain only integers and bytes, so they are encoded by hand. This avoids loading the gateway's protobuf
modules for an import or export.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.common.varint import bytes_field, number_field, read_fields, signed, varint
from zetcd.errors import CorruptSnapshot

#: Field number of a zetcd-specific lease field. It is far higher than any number that etcd is likely to use.
_INHERITED_FIELD: Final = 100
_VALUE_TAG: Final = bytes_field(5, b"")[:1]


class StoredKeyValue(NamedTuple):
    """The fields of an mvccpb.KeyValue message."""

    key: bytes
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    value: bytes = b""
    lease: int = 0


class StoredLease(NamedTuple):
    """The fields of a leasepb.Lease message."""

    id: int
    ttl: int
    remaining_ttl: int = 0
    #: Whether the lease was granted before a standby was forcibly promoted, and therefore cannot be renewed. etcd
    #: ignores this field.
    is_inherited: bool = False


class StoredAlarm(NamedTuple):
    """The fields of an etcdserverpb.AlarmMember message."""

    member_id: int
    alarm: int


def encode_key_value(kv: StoredKeyValue) -> bytes:
    """Encode a KeyValue."""
    return b"".join(
        (
            _optional_bytes(1, kv.key),
            number_field(2, kv.create_revision),
            number_field(3, kv.mod_revision),
            number_field(4, kv.version),
            _optional_bytes(5, kv.value),
            number_field(6, kv.lease),
        )
    )


def encode_around_value(kv: StoredKeyValue, value_bytes: int) -> tuple[bytes, bytes]:
    """Return the parts of an encoded KeyValue that precede and follow a value of the given size."""
    head = StoredKeyValue(kv.key, kv.create_revision, kv.mod_revision, kv.version)
    length = _VALUE_TAG + varint(value_bytes)
    return encode_key_value(head) + length, number_field(6, kv.lease)


def decode_key_value(content: bytes) -> StoredKeyValue:
    """Decode a KeyValue.

    Raises:
        CorruptSnapshot: the message is malformed.
    """
    numbers, strings = _decode(content)
    return StoredKeyValue(
        strings.get(1, b""),
        signed(numbers.get(2, 0)),
        signed(numbers.get(3, 0)),
        signed(numbers.get(4, 0)),
        strings.get(5, b""),
        signed(numbers.get(6, 0)),
    )


def encode_lease(lease: StoredLease) -> bytes:
    """Encode a Lease."""
    return (
        number_field(1, lease.id)
        + number_field(2, lease.ttl)
        + number_field(3, lease.remaining_ttl)
        + number_field(_INHERITED_FIELD, int(lease.is_inherited))
    )


def decode_lease(content: bytes) -> StoredLease:
    """Decode a Lease.

    Raises:
        CorruptSnapshot: the message is malformed.
    """
    numbers, _ = _decode(content)
    lease_id, ttl, remaining_ttl = (signed(numbers.get(field, 0)) for field in (1, 2, 3))
    return StoredLease(lease_id, ttl, remaining_ttl, bool(numbers.get(_INHERITED_FIELD)))


def encode_alarm(alarm: StoredAlarm) -> bytes:
    """Encode an AlarmMember."""
    return number_field(1, alarm.member_id) + number_field(2, alarm.alarm)


# --- the wire format ------------------------------------------------------------------------------


def _optional_bytes(field: int, value: bytes) -> bytes:
    return bytes_field(field, value) if value else b""


def _decode(content: bytes) -> tuple[dict[int, int], dict[int, bytes]]:
    """Decode a message's integer and bytes fields. If a field is repeated, its last value is used."""
    try:
        fields = read_fields(content)
    except ValueError as error:
        raise CorruptSnapshot(f"cannot decode a record: {error}") from None
    numbers = {field: value for field, value in fields if isinstance(value, int)}
    strings = {field: value for field, value in fields if isinstance(value, bytes)}
    return numbers, strings
