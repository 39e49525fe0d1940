"""Builds API requests for use by the clients and in transactions.

If ``range_end`` is a string, `zetcd.client.arguments.validate_and_encode` converts it to bytes when the request is
sent.
"""

from __future__ import annotations

from typing import Final, TypedDict, Unpack

from zetcd.client.arguments import as_bytes, validate_and_encode
from zetcd.common import prefixes
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import InvalidArgument
from zetcd.messages.auth import AuthChange, AuthQuery, AuthResponse
from zetcd.messages.base import Message
from zetcd.messages.client import UnaryRequest, UnaryResponse
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    SortOrder,
    SortTarget,
)
from zetcd.messages.standby import SwitchRequest, SwitchResponse
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

#: The request and response types that a client supports. A `SwitchRequest` requires an etcd API endpoint.
Request = UnaryRequest | AuthChange | AuthQuery | SwitchRequest
Response = UnaryResponse | AuthResponse | SwitchResponse

#: The ``range_end`` that selects ``key`` and every key after it.
FROM_KEY: Final = prefixes.FROM_KEY


class RangeOptions(TypedDict, total=False):
    """Options for a `RangeRequest`, covering the fields other than the key."""

    range_end: bytes | str
    limit: int
    revision: Revision
    sort_order: SortOrder
    sort_target: SortTarget
    serializable: bool
    keys_only: bool
    count_only: bool
    min_mod_revision: Revision
    max_mod_revision: Revision
    min_create_revision: Revision
    max_create_revision: Revision


class PutOptions(TypedDict, total=False):
    """Options for a `PutRequest`, covering the fields other than the key and value."""

    lease: LeaseID
    prev_kv: bool
    ignore_value: bool
    ignore_lease: bool


class DeleteOptions(TypedDict, total=False):
    """Options for a `DeleteRangeRequest`, covering the fields other than the key."""

    range_end: bytes | str
    prev_kv: bool


class WatchOptions(TypedDict, total=False):
    """Options for a `WatchCreateRequest`, covering the fields other than the key."""

    range_end: bytes | str
    start_revision: Revision
    progress_notify: bool
    filters: tuple[WatchFilter, ...]
    prev_kv: bool
    fragment: bool
    need_leader: bool


def prefix_end(prefix: bytes | str) -> bytes:
    r"""Return the ``range_end`` that selects all keys starting with ``prefix``.

    >>> prefix_end(b"ab"), prefix_end(b"a\xff"), prefix_end(b"\xff"), prefix_end(b"")
    (b'ac', b'b', b'\x00', b'\x00')
    """
    return prefixes.end_of_prefix(as_bytes("prefix", prefix))


def prefix_range(prefix: bytes | str) -> tuple[bytes, bytes]:
    r"""Return the key and range_end that select a prefix. An empty prefix matches all keys."""
    return as_bytes("prefix", prefix) or b"\0", prefix_end(prefix)


def refuse_range_end(options: RangeOptions | DeleteOptions | WatchOptions) -> None:
    """Raise `InvalidArgument` if ``options`` has a range end, for a call that would replace it with its own."""
    if range_end := options.get("range_end"):
        limit = "omitted, because this call selects its own range; pass it to get, delete or watch"
        raise InvalidArgument(field="range_end", value=range_end, limit=limit)


def encode_request(request: Message) -> bytes:
    """Encode a request as bytes.

    Raises:
        InvalidArgument: a field has a type or value that cannot be encoded. Nothing was sent.
    """
    return validate_and_encode(request)[1]


def get(key: bytes | str, **options: Unpack[RangeOptions]) -> RangeRequest:
    """Return a get operation for use in a transaction."""
    return RangeRequest(as_bytes("key", key), **options)  # type: ignore[arg-type]


def put(key: bytes | str, value: bytes | str = b"", **options: Unpack[PutOptions]) -> PutRequest:
    """Return a put operation for use in a transaction."""
    return PutRequest(as_bytes("key", key), as_bytes("value", value), **options)


def put_ttl(
    key: bytes | str, value: bytes | str, ttl: int, **options: Unpack[PutOptions]
) -> PutTTLRequest:
    """Return a put request that creates its own lease. This request cannot be used in a transaction.

    Raises:
        InvalidArgument: the options also specify a lease.
    """
    for field in ("lease", "ignore_lease"):
        if options.get(field):
            limit = "omitted, because ttl creates its own lease"
            raise InvalidArgument(field=field, value=options.get(field), limit=limit)
    is_prev, is_kept = options.get("prev_kv", False), options.get("ignore_value", False)
    return PutTTLRequest(
        as_bytes("key", key), as_bytes("value", value), ttl, prev_kv=is_prev, ignore_value=is_kept
    )


def delete(key: bytes | str, **options: Unpack[DeleteOptions]) -> DeleteRangeRequest:
    """Return a delete operation for use in a transaction."""
    return DeleteRangeRequest(as_bytes("key", key), **options)  # type: ignore[arg-type]


def watch_request(key: bytes | str, **options: Unpack[WatchOptions]) -> WatchCreateRequest:
    """Return a request to create a watch. The stream id is assigned when the request is sent."""
    return WatchCreateRequest(0, as_bytes("key", key), **options)  # type: ignore[arg-type]
