"""Compares two stores table by table and describes the differences in human-readable form.

Because the report may be shared with other people, it shows only the size and checksum of each value. Keys are not
redacted.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import google_crc32c

from zetcd.core.apply.auth_tables import record_name, record_text
from zetcd.core.apply.fences import FENCE_PREFIX
from zetcd.core.apply.tables import (
    ENCRYPTION_KEY,
    FORMER_KEYS_KEY,
    IDENTITY_KEY,
    LOG_VERSION_PREFIX,
    is_same_store,
)
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, ReadTable, ReadTransaction, Table
from zetcd.core.mvcc.key_blocks import COUNTED_AT_KEY
from zetcd.core.mvcc.record import decode_record, unpack_header
from zetcd.core.mvcc.revision import TOMBSTONE, decode_entry, unpack_key
from zetcd.core.mvcc.state import STATE_KEY, unpack_state
from zetcd.offline.check.report import DIFFERENCES_MAX, CheckedPart, CheckResult

#: Maximum number of characters to show for a key or an undecodable value.
_SHOWN_MAX: Final = 60
_UNREADABLE: Final = (struct.error, ValueError, OverflowError)
#: A key, together with its values in the member's store and in the replayed store. Either list can be empty.
_Item = tuple[bytes, list[bytes], list[bytes]]


class _Side(NamedTuple):
    table: ReadTable
    has_many: bool

    def items(self, stop: bytes | None) -> Iterator[tuple[bytes, list[bytes]]]:
        """Yield each key together with all of its values, in ascending key order."""
        for key, value in self.table.scan(b"", stop):
            yield key, self.table.values(key) if self.has_many else [value]


def compare_table(
    table: Table, store: ReadTransaction, replayed: ReadTransaction, stop: bytes | None = None
) -> CheckedPart:
    """Compare a table in the member's store with the same table rebuilt by replaying the log.

    Args:
        table: The table to compare.
        store: The member's store.
        replayed: The store built by replaying the log.
        stop: The exclusive upper bound on the keys to compare, or None to compare all keys.
    """
    has_many = table in MULTI_VALUE_TABLES
    sides = _Side(store.table(table), has_many), _Side(replayed.table(table), has_many)
    keys_count = differences_count = 0
    differences: list[str] = []
    for key, found, expected in _merge_sorted(sides[0].items(stop), sides[1].items(stop)):
        keys_count += 1
        if found == expected or (table is Table.META and not _meta_differs(key, found, expected)):
            continue
        differences_count += 1
        if len(differences) < DIFFERENCES_MAX:
            differences.append(_describe(table, key, found, expected))
    facts: dict[str, int | str] = {"keys": keys_count, "differences": differences_count}
    name = f"table {table.name.lower()}"
    if not differences_count:
        return CheckedPart(name, CheckResult.OK, f"{keys_count} keys, all as the log says", facts)
    summary = f"{differences_count} of {keys_count} keys do not match the log"
    return CheckedPart(name, CheckResult.CORRUPT, summary, facts, tuple(differences))


def _merge_sorted(
    found: Iterator[tuple[bytes, list[bytes]]], expected: Iterator[tuple[bytes, list[bytes]]]
) -> Iterator[_Item]:
    """Merge two sorted sequences by key, yielding each key with its values from both."""
    left, right = next(found, None), next(expected, None)
    while left is not None or right is not None:
        if right is None or (left is not None and left[0] < right[0]):
            assert left is not None
            yield left[0], left[1], []
            left = next(found, None)
        elif left is None or right[0] < left[0]:
            yield right[0], [], right[1]
            right = next(expected, None)
        else:
            yield left[0], left[1], right[1]
            left, right = next(found, None), next(expected, None)


def _meta_differs(key: bytes, found: list[bytes], expected: list[bytes]) -> bool:
    """Return whether a META record differs, ignoring differences that are normal between members.

    Members can legitimately differ in their compaction progress, in their encryption state, and in any records that
    earlier versions did not store.
    """
    if key in (ENCRYPTION_KEY, FORMER_KEYS_KEY, COUNTED_AT_KEY) or key.startswith(
        (LOG_VERSION_PREFIX, FENCE_PREFIX)
    ):
        return False
    if not found or not expected:
        return True
    if key == STATE_KEY:
        return _state(found[0]) != _state(expected[0])
    return key != IDENTITY_KEY or not is_same_store(found[0], expected[0])


# --- formatting ------------------------------------------------------------------------------


def _describe(table: Table, key: bytes, found: list[bytes], expected: list[bytes]) -> str:
    name_of, form_of = _FORMS.get(table, (_format_bytes, _plain))
    try:
        name = name_of(key)
    except _UNREADABLE:
        name = f"unreadable key {_format_bytes(key)}"
    # The lists can be long, so omit the values that appear in both.
    has = _values_text(form_of, key, [each for each in found if each not in expected])
    says = _values_text(form_of, key, [each for each in expected if each not in found])
    return f"{name}: store has {has}, but log has {says}"


def _values_text(form_of: Callable[[bytes, bytes], str], key: bytes, values: list[bytes]) -> str:
    """Format values for display, falling back to raw bytes for any that are too damaged to decode."""
    texts: list[str] = []
    for value in values:
        try:
            texts.append(form_of(key, value))
        except _UNREADABLE:
            texts.append(f"unreadable {_format_bytes(value)}")
    return "; ".join(texts) or "nothing"


def _format_bytes(content: bytes) -> str:
    text = repr(bytes(content))[1:]
    return text if len(text) <= _SHOWN_MAX else f"{text[:_SHOWN_MAX]}… ({len(content)} bytes)"


def _format_size_and_crc(content: bytes) -> str:
    return f"{len(content)} bytes (CRC {google_crc32c.value(bytes(content)):08x})"


def _plain(_key: bytes, value: bytes) -> str:
    return _format_size_and_crc(value)


def _revision_name(key: bytes) -> str:
    main, sub = unpack_key(key)
    return f"revision {main}.{sub}"


def _record(key: bytes, value: bytes) -> str:
    kv = decode_record(unpack_key(key)[0], value)
    if unpack_header(value)[3] & TOMBSTONE:
        return f"delete of {_format_bytes(kv.key)}"
    lease = f" lease {kv.lease:x}" if kv.lease else ""
    return (
        f"put of {_format_bytes(kv.key)} (version {kv.version}, created at revision {kv.create_revision}){lease} value "
        f"{_format_size_and_crc(kv.value)}"
    )


def _key_name(key: bytes) -> str:
    return f"key {_format_bytes(key)}"


def _entry(_key: bytes, value: bytes) -> str:
    entry = decode_entry(value)
    kind = "delete" if entry.flags & TOMBSTONE else f"version {entry.version}"
    return f"{kind} at {entry.main}.{entry.sub}"


def _number_name(what: str) -> Callable[[bytes], str]:
    return lambda key: f"{what} {int.from_bytes(key, 'big'):x}"


def _lease(_key: bytes, value: bytes) -> str:
    granted, remaining = struct.unpack_from(">QQ", value)
    end = ", revoked when its last key is removed" if value[16:] else ""
    return f"TTL {granted} s, checkpointed remaining TTL {remaining} s{end}"


def _format_attached_key(_key: bytes, value: bytes) -> str:
    return f"key {_format_bytes(value)}"


def _state(value: bytes) -> str:
    state = unpack_state(value)
    return (
        f"index {state.consistent_index}, term {state.applied_term}, revision {state.current_revision}, "
        f"compacted at {state.compact_revision}"
    )


def _meta(key: bytes, value: bytes) -> str:
    return _state(value) if key == STATE_KEY else _format_bytes(value)


_Forms = tuple[Callable[[bytes], str], Callable[[bytes, bytes], str]]
_FORMS: Final[dict[Table, _Forms]] = {
    Table.REV: (_revision_name, _record),
    Table.INDEX: (_key_name, _entry),
    Table.LEASE_KEYS: (_number_name("lease"), _format_attached_key),
    Table.LEASE: (_number_name("lease"), _lease),
    Table.MEMBER: (_number_name("member"), lambda _, value: _format_bytes(value)),
    Table.AUTH: (record_name, record_text),
    Table.META: (bytes.decode, _meta),
}
