"""Defines the key-value API, which encodes etcd's KV requests and responses as typed arrays.

For ease of reference, fields have the same order and default values as in etcd's protobuf definitions. Requests use
tags 1..63, and responses use tags 64..127.
"""

from __future__ import annotations

from enum import IntEnum

from zetcd.common.scalars import LeaseID, Revision, Term
from zetcd.messages.base import Message


class SortOrder(IntEnum):
    """The order in which range results are sorted. NONE behaves like ASCEND unless the sort target is KEY."""

    NONE = 0
    ASCEND = 1
    DESCEND = 2


class SortTarget(IntEnum):
    """The field by which range results are sorted."""

    KEY = 0
    VERSION = 1
    CREATE = 2
    MOD = 3
    VALUE = 4


class CompareResult(IntEnum):
    """The comparison operator in a transaction condition."""

    EQUAL = 0
    GREATER = 1
    LESS = 2
    NOT_EQUAL = 3


class CompareTarget(IntEnum):
    """The field that a comparison tests."""

    VERSION = 0
    CREATE = 1
    MOD = 2
    VALUE = 3
    LEASE = 4


class KeyValue(Message, frozen=True, cache_hash=True):
    """A key-value pair as of a particular revision.

    The hash is cached because gateways use this struct as a dictionary key to look up its encoded form.
    """

    key: bytes
    create_revision: Revision = 0
    mod_revision: Revision = 0
    #: The number of puts since the key was created, starting at 1. It is 0 in a tombstone.
    version: int = 0
    value: bytes = b""
    lease: LeaseID = 0


class EventType(IntEnum):
    """The type of change made to a key."""

    PUT = 0
    DELETE = 1


class Event(Message, frozen=True):
    """A change to a single key. In a DELETE event, only key and mod_revision are set in ``kv``."""

    type: EventType
    kv: KeyValue
    prev_kv: KeyValue | None = None


class ResponseHeader(Message, frozen=True):
    """Contains the store's revision and the Raft term. The cluster and member ids are sent in the WELCOME frame."""

    revision: Revision
    raft_term: Term


class RangeRequest(Message, frozen=True, tag=1):
    """Reads a single key or the range [key, range_end). See KV.Range in the etcd API reference."""

    key: bytes
    #: The end of the range. b"" selects one key, and b"\0" selects all keys >= key.
    range_end: bytes = b""
    #: The maximum number of keys to return. If it is zero or negative, there is no limit.
    limit: int = 0
    #: The revision to read at. If it is zero or negative, the current revision is used.
    revision: Revision = 0
    sort_order: SortOrder = SortOrder.NONE
    sort_target: SortTarget = SortTarget.KEY
    serializable: bool = False
    keys_only: bool = False
    count_only: bool = False
    #: The minimum and maximum revision fields filter keys by mod revision and create revision. The bounds are
    #: inclusive, and 0 means unbounded.
    min_mod_revision: Revision = 0
    max_mod_revision: Revision = 0
    min_create_revision: Revision = 0
    max_create_revision: Revision = 0


class RangeResponse(Message, frozen=True, tag=64):
    """The response to `RangeRequest`."""

    header: ResponseHeader
    kvs: tuple[KeyValue, ...] = ()
    #: Whether the result was truncated by the limit.
    more: bool = False
    #: The total number of keys in the range, regardless of the limit and the revision filters.
    count: int = 0


class PutRequest(Message, frozen=True, tag=2):
    """Writes a single key. See KV.Put in the etcd API reference."""

    key: bytes
    value: bytes = b""
    lease: LeaseID = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


class PutResponse(Message, frozen=True, tag=65):
    """The response to `PutRequest`."""

    header: ResponseHeader
    prev_kv: KeyValue | None = None


class PutTTLRequest(Message, frozen=True, tag=6):
    """Atomically writes a key and attaches it to a new, dedicated lease.

    Deleting the key revokes the lease, and vice versa.
    """

    key: bytes
    value: bytes
    #: The requested TTL, in seconds. If it is less than the minimum TTL, the minimum is used instead.
    ttl: int
    prev_kv: bool = False
    ignore_value: bool = False
    #: The lease id, or 0 to let the server choose one, as in `LeaseGrantRequest`.
    id: LeaseID = 0


class PutTTLResponse(Message, frozen=True, tag=70):
    """The response to `PutTTLRequest`."""

    header: ResponseHeader
    #: The id of the key's lease.
    id: LeaseID
    #: The TTL that was actually granted, in seconds.
    ttl: int
    prev_kv: KeyValue | None = None


class DeleteRangeRequest(Message, frozen=True, tag=3):
    """Deletes a single key or a range of keys. See KV.DeleteRange in the etcd API reference."""

    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


class DeleteRangeResponse(Message, frozen=True, tag=66):
    """The response to `DeleteRangeRequest`."""

    header: ResponseHeader
    deleted: int = 0
    prev_kvs: tuple[KeyValue, ...] = ()


class Compare(Message, frozen=True):
    """A single condition in a transaction."""

    result: CompareResult
    target: CompareTarget
    key: bytes
    #: The value to compare with: bytes if the target is VALUE, and an integer otherwise.
    operand: int | bytes = 0
    #: The end of the key range. If it is set, the condition must be true for every key in the range.
    range_end: bytes = b""

    def __bool__(self) -> bool:
        # Without this error, ``a and b`` would evaluate to ``b``, silently dropping condition ``a`` from the
        # transaction.
        raise TypeError(
            "conditions are evaluated by the cluster and cannot be used with 'and', 'or', 'not', 'if' or "
            "chained comparisons. To require several conditions, pass them as separate arguments: "
            "when(version(key) > 5, version(key) < 10)"
        )


class TxnRequest(Message, frozen=True, tag=4):
    """Atomically evaluates the conditions and executes either the success or the failure operations.

    See KV.Txn in the etcd API reference.
    """

    compare: tuple[Compare, ...] = ()
    success: tuple[RequestOp, ...] = ()
    failure: tuple[RequestOp, ...] = ()


class TxnResponse(Message, frozen=True, tag=67):
    """The response to `TxnRequest`. It contains one response for each operation in the branch that was executed."""

    header: ResponseHeader
    succeeded: bool = False
    responses: tuple[ResponseOp, ...] = ()


class CompactionRequest(Message, frozen=True, tag=5):
    """Discards the key history before ``revision``. See KV.Compact in the etcd API reference."""

    revision: Revision
    #: Whether to wait until the compacted history has been physically removed.
    physical: bool = False


class CompactionResponse(Message, frozen=True, tag=68):
    """The response to `CompactionRequest`."""

    header: ResponseHeader


class RevisionBumpRequest(Message, frozen=True, tag=59):
    """Increases the store's revision and compacts the history up to the new revision.

    This request is written to the log by a recovery. It cannot be sent by clients.
    """

    amount: int


RequestOp = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest
ResponseOp = RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse
