"""Describes a request for the audit log, including its outcome and the keys, users or members involved.

Only the fields listed here and in `zetcd.api.calls` are logged, so values, passwords, hashes and tokens never appear in
the log.

    >>> from zetcd.messages.kv import PutRequest
    >>> describe_request(PutRequest(b"a", b"secret", lease=26))
    {'request': 'Put', 'key': 'a', 'lease': '1a'}
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import islice
from typing import Final

from zetcd.api.calls import CALLS, AuditPolicy, kinds_with
from zetcd.core.mvcc.validation import is_read_only
from zetcd.messages.auth import Permission, RoleGrantPermissionRequest
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmAction, AlarmRequest, SnapshotReadRequest
from zetcd.messages.kv import (
    Compare,
    DeleteRangeResponse,
    PutRequest,
    PutTTLRequest,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.watch import WatchCreateRequest

#: Keys and names are truncated to this length.
FIELD_BYTES_MAX: Final = 1024
#: The maximum number of items logged for a URL list, or for a transaction that made no changes.
ITEMS_MAX: Final = 8

_RANGE: Final = ("key", "range_end")
#: The fields logged for each request type, as ``field`` or ``field:logged name``. Empty fields are omitted.
_LOGGED_FIELDS: Final[Mapping[type[Message], tuple[str, ...]]] = {
    **{kind: row.shown for kind, row in CALLS.items()},
    WatchCreateRequest: _RANGE,
    Compare: _RANGE,
    Permission: ("type:permission", *_RANGE),
    Limit: (
        "user:name",
        "prefix",
        "requests:requests_max",
        "watches:watches_max",
        "leases:leases_max",
        "keys:keys_max",
        "stored_bytes:bytes_max",
        "write_rate:write_rate_max",
        "request_keys:request_keys_max",
        "response_bytes:response_bytes_max",
        "connections:connections_max",
    ),
}
_FIELDS: Final = {
    kind: tuple([(each.partition(":")[0], each.rpartition(":")[2]) for each in shown])
    for kind, shown in _LOGGED_FIELDS.items()
}
#: Numeric fields that clients display in hexadecimal.
_HEXADECIMAL: Final = frozenset({"lease", "member_id"})
_READS: Final = kinds_with(AuditPolicy.READ)
_VITAL: Final = kinds_with(AuditPolicy.VITAL)


def is_read(request: Message) -> bool:
    """Return whether a request is a read or a keep-alive. Only a sample of these requests is logged."""
    if type(request) is TxnRequest:
        return is_read_only(request)
    if type(request) is AlarmRequest:
        return request.action is AlarmAction.GET
    if type(request) is SnapshotReadRequest:
        # A snapshot is read in many parts. The first part is always logged, and the rest are sampled like other reads.
        return request.offset > 0
    return type(request) in _READS


def is_vital(request: Message) -> bool:
    """Return whether a request is a login or a change to users, roles, limits, members or alarms."""
    return type(request) in _VITAL


def text_of(content: bytes) -> str:
    r"""Convert bytes to unambiguous, printable text.

    Non-printable bytes are escaped as ``\xNN``, backslashes are doubled, and truncation is marked with ``\...``.
    """
    if len(content) > FIELD_BYTES_MAX:
        return f"{text_of(content[:FIELD_BYTES_MAX])}\\...({len(content)} bytes)"
    text = content.replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace")
    if text.isprintable():
        return text
    return "".join([each if each.isprintable() else _escape(each) for each in text])


def _escape(character: str) -> str:
    return "".join([f"\\x{byte:02x}" for byte in character.encode()])


def describe_request(
    request: Message, response: Message | None = None, *, is_brief: bool = False
) -> dict[str, object]:
    """Return the audit log fields for a request.

    If a transaction's response is given, only the operations that were executed are listed.

    If ``is_brief`` is set, only the first few operations of a transaction are included.
    """
    if isinstance(request, LimitSetRequest):
        request = LimitSetRequest(request.limit)
    line: dict[str, object] = {"request": type(request).__name__.removesuffix("Request")}
    if type(request) is TxnRequest:
        if type(response) is TxnResponse:
            line["succeeded"] = response.succeeded
        operations = _operations(request, response)
        shown = islice(operations, ITEMS_MAX if is_brief else None)
        line["operations"] = [describe_request(each) for each in shown]
        if next(operations, None) is not None:
            line["has_more_operations"] = True
        return line
    _describe(request, line)
    if type(request) is RoleGrantPermissionRequest and request.permission is not None:
        _describe(request.permission, line)
    elif type(request) is LimitSetRequest:
        _describe(request.limit, line)
    return line


def _describe(message: Message, line: dict[str, object]) -> None:
    for field, name in _FIELDS.get(type(message), ()):
        value = getattr(message, field)
        if isinstance(value, IntEnum):
            line[name] = value.name
        elif value:
            line[name] = _format_value(name, value)


def _format_value(name: str, value: object) -> object:
    if isinstance(value, bytes):
        return text_of(value)
    if isinstance(value, str):
        return text_of(value.encode())
    if isinstance(value, tuple):
        return [text_of(str(each).encode()) for each in value[:ITEMS_MAX]]
    return f"{value:x}" if name in _HEXADECIMAL else value


def _executed_operations(
    request: TxnRequest, response: TxnResponse
) -> Sequence[tuple[Message, Message]]:
    operations = request.success if response.succeeded else request.failure
    return list(zip(operations, response.responses, strict=False))


def _operations(request: TxnRequest, response: Message | None) -> Iterator[Message]:
    """Yield a transaction's comparisons and operations, flattening nested transactions."""
    yield from request.compare
    if type(response) is TxnResponse:
        pairs: Sequence[tuple[Message, Message | None]] = _executed_operations(request, response)
    else:
        pairs = [(each, None) for each in (*request.success, *request.failure)]
    for operation, result in pairs:
        if type(operation) is TxnRequest:
            yield from _operations(operation, result)
        else:
            yield operation


def has_written(request: Message, response: Message) -> bool:
    """Return whether a request modified any keys, and therefore created the revision in its response."""
    if type(request) is TxnRequest and type(response) is TxnResponse:
        return any(has_written(*each) for each in _executed_operations(request, response))
    if type(response) is DeleteRangeResponse:
        return response.deleted > 0
    return type(request) in (PutRequest, PutTTLRequest)
