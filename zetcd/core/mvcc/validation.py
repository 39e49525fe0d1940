"""Performs the request validation that does not depend on the store's state.

The gateways run these checks before proposing a request, and the applier repeats them before executing it. The results
must be the same in both places and on all members. The errors and messages match those of the key checks in etcd's
v3rpc package.
"""

from __future__ import annotations

from typing import Final, NoReturn

from zetcd.common.scalars import LeaseID
from zetcd.core.mvcc.interval import IntervalSet
from zetcd.errors import (
    DuplicateKey,
    EmptyKey,
    InvalidArgument,
    InvalidSortOption,
    LeaseProvided,
    TooManyOps,
    TxnTooDeep,
    ValueProvided,
)
from zetcd.messages.kv import (
    Compare,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SortOrder,
    SortTarget,
    TxnRequest,
)

#: As in etcd, lease ids, revisions and limits are signed 64-bit integers. MessagePack can encode larger values, so they
#: must be rejected here to avoid unexpected exceptions later.
INT64_MAX: Final = 2**63 - 1
#: Hard limit on transaction nesting depth, regardless of the configuration. It is far below the decoder's own limit.
TXN_DEPTH_MAX: Final = 64


def check_range(request: RangeRequest) -> None:
    """Validate a range request.

    Raises:
        EmptyKey: the key is empty.
        InvalidSortOption: the sort order or sort target is unknown.
        InvalidArgument: a numeric field does not fit in 64 bits.
    """
    if not request.key:
        raise EmptyKey
    if (
        request.limit > INT64_MAX
        or request.revision > INT64_MAX
        or request.min_mod_revision > INT64_MAX
        or request.max_mod_revision > INT64_MAX
        or request.min_create_revision > INT64_MAX
        or request.max_create_revision > INT64_MAX
    ):
        _refuse_numbers(request)
    if request.sort_order not in _SORT_ORDERS or request.sort_target not in _SORT_TARGETS:
        raise InvalidSortOption


def _refuse_numbers(request: RangeRequest) -> NoReturn:
    """Check a range request, and raise an error for the first field that does not fit in 64 bits."""
    values: dict[str, object] = {name: getattr(request, name) for name in _RANGE_NUMBERS}
    field, value = next(
        (name, value)
        for name, value in values.items()
        if isinstance(value, int) and value > INT64_MAX
    )
    raise InvalidArgument(field=field, value=value, limit="a signed 64-bit integer")


def check_put(request: PutRequest) -> None:
    """Validate a put request.

    Raises:
        EmptyKey: the key is empty.
        ValueProvided: a value was provided together with ``ignore_value``.
        LeaseProvided: a lease was provided together with ``ignore_lease``.
        InvalidArgument: the lease id does not fit in 64 bits.
    """
    if not request.key:
        raise EmptyKey
    if request.ignore_value and request.value:
        raise ValueProvided
    if request.lease:
        if request.ignore_lease:
            raise LeaseProvided
        check_lease_id(request.lease)


def check_delete_range(request: DeleteRangeRequest) -> None:
    """Validate a delete request.

    Raises:
        EmptyKey: the key is empty.
    """
    if not request.key:
        raise EmptyKey


def check_lease_id(lease: LeaseID) -> None:
    """Check that a lease id fits into a signed 64-bit integer.

    Raises:
        InvalidArgument: the lease id is out of range.
    """
    if not -INT64_MAX - 1 <= lease <= INT64_MAX:
        raise InvalidArgument(field="lease", value=lease, limit="a signed 64-bit integer")


def check_txn(
    request: TxnRequest, max_ops: int | None = None, max_depth: int = TXN_DEPTH_MAX
) -> None:
    """Validate a transaction, including all of its operations and nested transactions.

    Args:
        request: The transaction to validate.
        max_ops: The maximum length of each list of operations, or None for no limit. The applier passes None because
            members may be configured differently.
        max_depth: The maximum nesting depth, counting the outermost transaction.

    Raises:
        TooManyOps: a list of operations is too long. A nested transaction may use only the part of the limit that its
            parent has not used.
        TxnTooDeep: transactions are nested too deeply.
        DuplicateKey: a branch puts the same key twice, or both puts and deletes it.
        InvalidArgument: a comparison's operand has the wrong type for its target.
        EmptyKey, InvalidSortOption, ValueProvided, LeaseProvided: an individual operation is invalid.
    """
    _check_operations(request, max_ops, max_depth)
    if _has_two_writes(request):
        _check_duplicates(request.success)
        _check_duplicates(request.failure)


def is_too_deep(request: TxnRequest) -> bool:
    """Return whether transactions are nested beyond `TXN_DEPTH_MAX`, without recursing."""
    level = [request]
    for _ in range(TXN_DEPTH_MAX):
        level = [
            operation
            for each in level
            for operation in each.success + each.failure
            if type(operation) is TxnRequest
        ]
        if not level:
            return False
    return True


def is_read_only(request: TxnRequest) -> bool:
    """Return whether a transaction contains only range operations and can therefore bypass the log.

    As in etcd, a nested transaction counts as a write.
    """
    return all(
        isinstance(operation, RangeRequest)
        for branch in (request.success, request.failure)
        for operation in branch
    )


def is_serializable(request: TxnRequest) -> bool:
    """Return whether a transaction can be served from local state without contacting a quorum.

    Only range operations can request a serializable read. Unlike in etcd, a transaction that contains only comparisons
    is therefore linearizable.
    """
    operations = request.success + request.failure
    return bool(operations) and all(
        isinstance(operation, RangeRequest) and operation.serializable for operation in operations
    )


def _check_operations(request: TxnRequest, budget: int | None, depth: int) -> None:
    """Check the number of operations and the nesting depth, then validate each operation."""
    if depth <= 0:
        raise TxnTooDeep
    longest = max(len(request.compare), len(request.success), len(request.failure))
    if budget is not None and longest > budget:
        raise TooManyOps
    for compare in request.compare:
        _check_compare(compare)
    rest = None if budget is None else budget - longest
    for branch in (request.success, request.failure):
        for operation in branch:
            _check_operation(operation, rest, depth)


def _check_operation(operation: RequestOp, budget: int | None, depth: int) -> None:
    """Validate a single operation in a transaction."""
    if isinstance(operation, PutRequest):
        check_put(operation)
    elif isinstance(operation, RangeRequest):
        check_range(operation)
    elif isinstance(operation, DeleteRangeRequest):
        check_delete_range(operation)
    else:
        _check_operations(operation, budget, depth - 1)


def _check_compare(compare: Compare) -> None:
    """Validate a single comparison."""
    if not compare.key:
        raise EmptyKey
    if (compare.target is CompareTarget.VALUE) is not isinstance(compare.operand, bytes):
        limit = "bytes" if compare.target is CompareTarget.VALUE else "an integer"
        raise InvalidArgument(field="operand", value=type(compare.operand).__name__, limit=limit)


def _has_two_writes(request: TxnRequest) -> bool:
    """Return whether either branch has multiple writes or a nested transaction, making duplicates possible."""
    for branch in (request.success, request.failure):
        writes = [operation for operation in branch if not isinstance(operation, RangeRequest)]
        if len(writes) > 1 or any(isinstance(write, TxnRequest) for write in writes):
            return True
    return False


#: The keys written and the ranges deleted by a list of operations.
type _Writes = tuple[set[bytes], IntervalSet]


def _check_duplicates(operations: tuple[RequestOp, ...]) -> _Writes:
    """Check a branch for duplicate writes, and return the keys that it puts and the ranges that it deletes.

    The two branches of a nested transaction may write the same key, because only one of them runs. Both are checked
    against the other operations of the parent branch. Overlapping deletes are allowed.
    """
    puts: set[bytes] = set()
    deletes = IntervalSet()
    for operation in operations:
        if isinstance(operation, DeleteRangeRequest):
            deletes.add(operation.key, operation.range_end)
    nested = [
        _check_duplicates(branch)
        for operation in operations
        if isinstance(operation, TxnRequest)
        for branch in (operation.success, operation.failure)
    ]
    # The success and failure branches of each nested transaction are adjacent in `nested`.
    pairs = [(nested[position], nested[position + 1]) for position in range(0, len(nested), 2)]
    # Check each nested transaction for conflicts with later deletes, and then with earlier writes. This takes two
    # lookups per key.
    later = IntervalSet()
    for first, second in pairs[::-1]:
        _check_not_deleted(later, first, second)
    for first, second in pairs:
        if not (puts.isdisjoint(first[0]) and puts.isdisjoint(second[0])):
            raise DuplicateKey
        _check_not_deleted(deletes, first, second)
        puts.update(first[0])
        puts.update(second[0])
    for operation in operations:
        if isinstance(operation, PutRequest):
            if operation.key in puts or deletes.covers(operation.key):
                raise DuplicateKey
            puts.add(operation.key)
    return puts, deletes


def _check_not_deleted(deletes: IntervalSet, first: _Writes, second: _Writes) -> None:
    """Check that neither branch of a nested transaction puts a key that is in ``deletes``.

    Then add the ranges deleted by both branches to ``deletes``.
    """
    if not deletes.is_empty and any(deletes.covers(key) for key in sorted(first[0] | second[0])):
        raise DuplicateKey
    deletes.update(first[1])
    deletes.update(second[1])


_RANGE_NUMBERS: Final = (
    "limit",
    "revision",
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
)
_SORT_ORDERS: Final = frozenset(SortOrder)
_SORT_TARGETS: Final = frozenset(SortTarget)
