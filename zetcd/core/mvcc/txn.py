"""Executes transactions (etcd's KV.Txn).

To ensure that a failed transaction has no effect, execution is divided into four steps:

    choose_path     evaluates all comparisons, including nested ones, against the state before the
                    transaction, and determines which branch runs at each level
    check_path      checks the chosen branches for unknown leases, puts that ignore a field of a missing
                    key, and unreadable revisions. All members reach the same result, even those that later skip the
                    range reads because no client is waiting for the response
    execute_path    runs the operations in order; a range read sees the preceding writes
    `StoreWriter.end`  finishes the revision; this step is left to the caller
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from zetcd.common.scalars import LeaseID
from zetcd.core.mvcc.compares import Compares
from zetcd.core.mvcc.responses import range_response
from zetcd.core.mvcc.slices import Slicer
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted, KeyNotFound, LeaseNotFound
from zetcd.messages.kv import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RequestOp,
    ResponseHeader,
    ResponseOp,
    TxnRequest,
    TxnResponse,
)


class TxnPath(NamedTuple):
    """Records which branch is taken by a transaction and by each of its nested transactions."""

    succeeded: bool
    #: The path of each nested `TxnRequest` in the chosen branch, in order.
    nested: tuple[TxnPath, ...] = ()


def chosen_branch(request: TxnRequest, path: TxnPath) -> tuple[RequestOp, ...]:
    """Return the operations in the chosen branch."""
    return request.success if path.succeeded else request.failure


def choose_path(view: View, request: TxnRequest, compares: Compares | None = None) -> TxnPath:
    """Evaluate a transaction's comparisons against ``view`` to determine which branches will run.

    Raises:
        LimitReached: evaluating the comparisons exceeds the budget of ``compares``.
    """
    compares = compares or Compares(Slicer())
    succeeded = True
    for compare in request.compare:
        if not compares.holds(view, compare):
            succeeded = False
            break
    branch = request.success if succeeded else request.failure
    nested = [choose_path(view, each, compares) for each in branch if isinstance(each, TxnRequest)]
    return TxnPath(succeeded, tuple(nested))


def check_path(view: View, request: TxnRequest, path: TxnPath, leases: Container[LeaseID]) -> None:
    """Check that every operation in the chosen branches will succeed.

    Raises:
        KeyNotFound: a put sets ``ignore_value`` or ``ignore_lease`` for a key that does not exist.
        LeaseNotFound: a put specifies a lease that does not exist.
        Compacted, FutureRev: a range requests a revision that is not available.
    """
    nested = iter(path.nested)
    for operation in chosen_branch(request, path):
        if isinstance(operation, PutRequest):
            _check_kept_fields(view, operation)
            _check_lease(operation, leases)
        elif isinstance(operation, RangeRequest):
            if operation.revision < 0:
                # As in etcd, a negative revision is rejected inside a transaction, although outside a transaction it
                # selects the current revision.
                raise Compacted
            view.resolve_revision(operation.revision)
        elif isinstance(operation, TxnRequest):
            check_path(view, operation, next(nested), leases)


def check_put_state(view: View, request: PutRequest, leases: Container[LeaseID]) -> None:
    """Check a standalone put against the store. As in etcd, the lease is checked before the key.

    Raises:
        LeaseNotFound: the lease does not exist.
        KeyNotFound: ``ignore_value`` or ``ignore_lease`` is set, but the key does not exist.
    """
    _check_lease(request, leases)
    _check_kept_fields(view, request)


def _check_kept_fields(view: View, request: PutRequest) -> None:
    if (request.ignore_value or request.ignore_lease) and view.entry(request.key) is None:
        raise KeyNotFound


def _check_lease(request: PutRequest, leases: Container[LeaseID]) -> None:
    if request.lease and request.lease not in leases:
        raise LeaseNotFound


def operations_of(request: TxnRequest, path: TxnPath) -> list[RequestOp]:
    """Return the operations in the chosen branch, in order, with nested transactions flattened."""
    operations: list[RequestOp] = []
    nested = iter(path.nested)
    for operation in chosen_branch(request, path):
        if isinstance(operation, TxnRequest):
            operations += operations_of(operation, next(nested))
        else:
            operations.append(operation)
    return operations


def writes_of(
    request: TxnRequest, path: TxnPath
) -> tuple[list[PutRequest], list[DeleteRangeRequest]]:
    """Return the puts and deletes in the chosen branch, including those in nested transactions."""
    operations = operations_of(request, path)
    puts = [each for each in operations if isinstance(each, PutRequest)]
    return puts, [each for each in operations if isinstance(each, DeleteRangeRequest)]


def execute_path(
    writer: StoreWriter, request: TxnRequest, path: TxnPath, *, wants_responses: bool
) -> tuple[ResponseOp, ...]:
    """Execute the operations in the chosen branch as part of the writer's current revision.

    Args:
        writer: The writer to apply the changes with.
        request: A transaction that has passed `check_path`.
        path: The result of calling `choose_path` on the same store state.
        wants_responses: If False, skip the work that is only needed for the response, such as reading ranges and
            previous values.

    Returns:
        One response per operation, or an empty tuple if responses were not requested. Each response header contains
        only the revision at that point in the transaction.
    """
    responses: list[ResponseOp] = []
    nested = iter(path.nested)
    for operation in chosen_branch(request, path):
        writer.slicer.record_work(1)
        if not wants_responses:
            _execute_silently(writer, operation, nested)
        else:
            responses.append(_execute(writer, operation, nested))
    return tuple(responses)


def _execute(writer: StoreWriter, operation: RequestOp, nested: Iterator[TxnPath]) -> ResponseOp:
    """Execute one operation and return its response."""
    if isinstance(operation, PutRequest):
        before = writer.execute_put(operation)
        return PutResponse(ResponseHeader(writer.revision, 0), before)
    if isinstance(operation, RangeRequest):
        header = ResponseHeader(writer.revision, 0)
        return range_response(
            writer.view, operation, header, writer.slicer, writer.response_capacity
        )
    if isinstance(operation, DeleteRangeRequest):
        deleted, prev_kvs = writer.execute_delete_range(operation)
        response = DeleteRangeResponse(ResponseHeader(writer.revision, 0), deleted)
        return replace(response, prev_kvs=prev_kvs)
    path = next(nested)
    responses = execute_path(writer, operation, path, wants_responses=True)
    return TxnResponse(ResponseHeader(writer.revision, 0), path.succeeded, responses)


def _execute_silently(writer: StoreWriter, operation: RequestOp, nested: Iterator[TxnPath]) -> None:
    """Execute one operation without building its response."""
    if isinstance(operation, PutRequest):
        writer.execute_put(operation)
    elif isinstance(operation, DeleteRangeRequest):
        writer.execute_delete_range(DeleteRangeRequest(operation.key, operation.range_end))
    elif isinstance(operation, TxnRequest):
        execute_path(writer, operation, next(nested), wants_responses=False)
