"""Fast handwritten protobuf parsers for key-value requests. All other requests are parsed by `readers`.

Requests are validated later. This module only rejects input that zetcd's types cannot represent, namely empty
operations and enum values that etcd does not define.
"""

from __future__ import annotations

from typing import Final

from zetcd.errors import EmptyKey, InvalidArgument, InvalidSortOption, KeyNotFound, TooManyOps
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SortOrder,
    SortTarget,
    TxnRequest,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

# A dictionary lookup is five times as fast as calling the enum.
_SORT_ORDERS: Final = {int(each): each for each in SortOrder}
_SORT_TARGETS: Final = {int(each): each for each in SortTarget}
_RESULTS: Final = {int(each): each for each in CompareResult}
_TARGETS: Final = {int(each): each for each in CompareTarget}
_FILTERS: Final = {int(each): each for each in WatchFilter}

_FIRST_KEY: Final = b"\0"

#: The protobuf tags for the key (field 1) and the value (field 2).
_FIRST_TAG: Final = 0x0A
_SECOND_TAG: Final = 0x12
#: The bytes that follow the key in a serializable range request.
_SERIALIZABLE: Final = b"\x38\x01"
#: The varint continuation bit. Values below this are encoded in a single byte.
_MORE: Final = 0x80


def enum_member[E](members: dict[int, E], field: str, value: int) -> E:
    """Look up an enum member by value. If there is none, raise `InvalidArgument` for ``field``."""
    member = members.get(value)
    if member is None:
        raise InvalidArgument(field=field, value=value, limit=f"one of {sorted(members)}")
    return member


def read_range(data: bytes) -> RangeRequest:
    """Parse a range request. The common key-only case uses a handwritten parser that is five times as fast.

    Raises:
        DecodeError: the message is malformed.
        InvalidSortOption: see `range_request`.
    """
    if len(data) >= 2 and data[0] == _FIRST_TAG and data[1] < _MORE:
        end = 2 + data[1]
        if len(data) == end:
            return RangeRequest(data[2:])
        if data[end:] == _SERIALIZABLE:
            return RangeRequest(data[2:end], serializable=True)
    return range_request(pb.RangeRequest.FromString(data))


def read_put(data: bytes) -> PutRequest:
    """Parse a put request, with a fast path for the common case of just a key and a value.

    Raises:
        DecodeError: the message is malformed.
    """
    return _plain_put(data) or put_request(pb.PutRequest.FromString(data))


def read_delete_range(data: bytes) -> DeleteRangeRequest:
    """Parse a delete request, or raise `DecodeError` if it is malformed."""
    return delete_range_request(pb.DeleteRangeRequest.FromString(data))


def read_txn(data: bytes) -> TxnRequest:
    """Parse a transaction, or raise `DecodeError` or an error from `txn_request`."""
    return txn_request(pb.TxnRequest.FromString(data))


def _plain_put(data: bytes) -> PutRequest | None:
    """Parse a put with only a short key and a value smaller than 16 KiB. Return None for any other put."""
    size = len(data)
    if size < 2 or data[0] != _FIRST_TAG or data[1] >= _MORE:
        return None
    key_end = 2 + data[1]
    start = key_end + 2
    if size < start or data[key_end] != _SECOND_TAG:
        return None
    length = data[start - 1]
    if length >= _MORE:
        if size == start or data[start] >= _MORE:
            return None
        length += (data[start] - 1) * _MORE
        start += 1
    return PutRequest(data[2:key_end], data[start:]) if size == start + length else None


def range_request(message: pb.RangeRequest) -> RangeRequest:
    """Convert a protobuf RangeRequest.

    Raises:
        InvalidSortOption: the sort order or target is not one that etcd defines.
        EmptyKey: the sort option is invalid and the key is also empty. As in etcd, this error takes precedence.
    """
    order = _SORT_ORDERS.get(message.sort_order)
    target = _SORT_TARGETS.get(message.sort_target)
    if order is None or target is None:
        raise InvalidSortOption if message.key else EmptyKey
    return RangeRequest(
        key=message.key,
        range_end=message.range_end,
        limit=message.limit,
        revision=message.revision,
        sort_order=order,
        sort_target=target,
        serializable=message.serializable,
        keys_only=message.keys_only,
        count_only=message.count_only,
        min_mod_revision=message.min_mod_revision,
        max_mod_revision=message.max_mod_revision,
        min_create_revision=message.min_create_revision,
        max_create_revision=message.max_create_revision,
    )


def put_request(message: pb.PutRequest) -> PutRequest:
    """Convert a protobuf PutRequest."""
    return PutRequest(
        message.key,
        message.value,
        message.lease,
        message.prev_kv,
        message.ignore_value,
        message.ignore_lease,
    )


def delete_range_request(message: pb.DeleteRangeRequest) -> DeleteRangeRequest:
    """Convert a protobuf DeleteRangeRequest."""
    return DeleteRangeRequest(message.key, message.range_end, message.prev_kv)


def txn_request(message: pb.TxnRequest) -> TxnRequest:
    """Convert a protobuf TxnRequest, including its nested operations.

    Raises:
        KeyNotFound: an operation is empty; etcd uses the same error.
        InvalidSortOption, InvalidArgument: an enum has a value that etcd does not define.
    """
    return TxnRequest(
        tuple([_compare(each) for each in message.compare]),
        tuple([_operation(each) for each in message.success]),
        tuple([_operation(each) for each in message.failure]),
    )


def read_large_txn(data: bytes, ops_max: int) -> TxnRequest:
    """Parse a large transaction, stopping at the first invalid part without converting the rest.

    Raises:
        DecodeError: the message is malformed.
        ZetcdError: see `txn_request`. For length and empty key errors, see `zetcd.core.mvcc.validation.check_txn`.
    """
    return _checked_txn(pb.TxnRequest.FromString(data), ops_max)


def _checked_txn(message: pb.TxnRequest, budget: int) -> TxnRequest:
    longest = max(len(message.compare), len(message.success), len(message.failure))
    if longest > budget:
        raise TooManyOps
    compares = tuple([_compare(each) for each in message.compare])
    if not all(each.key for each in compares):
        raise EmptyKey
    success = [_checked_operation(each, budget - longest) for each in message.success]
    failure = [_checked_operation(each, budget - longest) for each in message.failure]
    return TxnRequest(compares, tuple(success), tuple(failure))


def _checked_operation(message: pb.RequestOp, budget: int) -> RequestOp:
    if message.HasField("request_txn"):
        return _checked_txn(message.request_txn, budget)
    operation = _operation(message)
    if not isinstance(operation, TxnRequest) and not operation.key:
        raise EmptyKey
    return operation


def _compare(message: pb.Compare) -> Compare:
    """Convert a protobuf Compare. As in etcd, only the operand that matches the target is used."""
    target = enum_member(_TARGETS, "target", message.target)
    operand: int | bytes
    if target is CompareTarget.VALUE:
        operand = message.value
    elif target is CompareTarget.VERSION:
        operand = message.version
    elif target is CompareTarget.CREATE:
        operand = message.create_revision
    elif target is CompareTarget.MOD:
        operand = message.mod_revision
    else:
        operand = message.lease
    result = enum_member(_RESULTS, "result", message.result)
    return Compare(result, target, message.key, operand, message.range_end)


def _operation(message: pb.RequestOp) -> RequestOp:
    kind = message.WhichOneof("request")
    if kind == "request_put":
        return put_request(message.request_put)
    if kind == "request_range":
        return range_request(message.request_range)
    if kind == "request_delete_range":
        return delete_range_request(message.request_delete_range)
    if kind == "request_txn":
        return txn_request(message.request_txn)
    raise KeyNotFound


def watch_create_request(message: pb.WatchCreateRequest, stream_id: int) -> WatchCreateRequest:
    """Convert a protobuf WatchCreateRequest. As in etcd, unknown filters are ignored.

    An empty key means the smallest possible key. Without a range end, only that one key is watched.
    """
    return WatchCreateRequest(
        stream_id=stream_id,
        key=message.key or _FIRST_KEY,
        range_end=message.range_end,
        start_revision=message.start_revision,
        progress_notify=message.progress_notify,
        filters=tuple([_FILTERS[each] for each in message.filters if each in _FILTERS]),
        prev_kv=message.prev_kv,
        watch_id=message.watch_id,
        fragment=message.fragment,
    )
