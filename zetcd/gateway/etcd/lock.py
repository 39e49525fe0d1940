"""Implements the v3lock service and the wait queue that it shares with elections. As in etcd, the oldest key wins.

To acquire a lock, a client puts a key made up of the lock name and the client's lease id. The key with the lowest
create revision owns the lock. Every other client waits for the key just ahead of its own to be deleted, so releasing
the lock wakes only one waiter.

Calls that use the same lease share a single key, even if they run on different members. They do not coordinate with
each other.

Invariants
    - An abandoned call deletes its key only if an older key still exists. The older key proves that no other call has
      reported the abandoned call's key as the lock owner (see `leave_queue`).
    - A call returns a key only after seeing it at the front of the queue. If the key is deleted before it reaches the
      front, the call rejoins the queue. If the key is deleted after reaching the front, the lock has been released and
      the call fails.
    - The server never renews a lease supplied by the client.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from typing import Final, NamedTuple, cast

from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import Compacted, LeaseNotFound, MutexSessionExpired
from zetcd.gateway.etcd.proto import v3lock_pb2
from zetcd.gateway.etcd.recipes import Await, Outcome, RecipeContext, Step, Steps
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.watch_calls import STREAM
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    Event,
    PutRequest,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    SortOrder,
    SortTarget,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

#: TTL of the lease that is granted when the client does not supply one. Same as in etcd.
SESSION_TTL_SECONDS: Final = 60


class QueueKey(NamedTuple):
    """A key in a lock or election queue."""

    key: bytes
    lease: LeaseID
    #: The key's create revision, which determines its place in the queue.
    revision: Revision
    value: bytes
    header: ResponseHeader
    #: Whether this is the oldest key in the queue.
    is_first: bool


def prefix_end(prefix: bytes) -> bytes:
    """Return the range end that matches all keys under ``prefix``. The prefix must end with a slash."""
    return prefix[:-1] + bytes((prefix[-1] + 1,))


def oldest_request(prefix: bytes) -> RangeRequest:
    """Return the request that reads the oldest key in the queue."""
    return RangeRequest(
        prefix,
        prefix_end(prefix),
        limit=1,
        sort_order=SortOrder.ASCEND,
        sort_target=SortTarget.CREATE,
    )


def is_created_at(key: bytes, revision: Revision) -> Compare:
    """Build a comparison that tests a key's create revision. Revision 0 means that the key does not exist."""
    return Compare(CompareResult.EQUAL, CompareTarget.CREATE, key, revision)


def leave_queue(prefix: bytes, key: bytes, revision: Revision) -> TxnRequest:
    """Build a transaction that deletes the key created at ``revision``, unless that key is first in the queue."""
    none_is_older = Compare(
        CompareResult.GREATER, CompareTarget.CREATE, prefix, revision - 1, prefix_end(prefix)
    )
    unless_first = TxnRequest((none_is_older,), (), (DeleteRangeRequest(key),))
    return TxnRequest((is_created_at(key, revision),), (unless_first,))


def replace_value(
    key: bytes, revision: Revision, value: bytes
) -> Generator[Step, Outcome, TxnResponse]:
    """Update the key to ``value`` if its create revision is still ``revision``. The key keeps its lease."""
    txn = TxnRequest((is_created_at(key, revision),), (PutRequest(key, value, ignore_lease=True),))
    return cast(TxnResponse, (yield txn))


def acquire(
    name: bytes, value: bytes | None, lease: LeaseID, context: RecipeContext
) -> Generator[Step, Outcome, QueueKey]:
    """Enqueue a key for ``lease`` under ``name`` and wait until it reaches the front of the queue.

    If ``value`` is None, an existing key keeps its value.

    Raises:
        MutexSessionExpired: the lease expired or was revoked during the wait, or the key was unlocked.
    """
    prefix = name + b"/"
    if not lease:
        lease = cast(LeaseGrantResponse, (yield LeaseGrantRequest(SESSION_TTL_SECONDS))).id
        # The client is unaware of this lease, so it cannot renew the lease or use the same key in another call.
        context.own_lease = lease
        context.undo = LeaseRevokeRequest(lease)
    place = yield from _enqueue(prefix, value or b"", lease)
    while True:
        if not context.own_lease:
            context.undo = leave_queue(prefix, place.key, place.revision)
        header = yield from _wait_for_turn(prefix, place, value)
        if header is not None:
            return place._replace(header=header)
        try:
            place = yield from _enqueue(prefix, value or b"", lease)
        except LeaseNotFound:
            context.undo = None
            raise MutexSessionExpired from None


def _enqueue(prefix: bytes, value: bytes, lease: LeaseID) -> Generator[Step, Outcome, QueueKey]:
    """Create the queue key for ``lease`` under ``prefix``, unless it already exists."""
    key = prefix + b"%x" % lease
    txn = TxnRequest(
        (is_created_at(key, 0),),
        (PutRequest(key, value, lease), oldest_request(prefix)),
        (RangeRequest(key), oldest_request(prefix)),
    )
    response = cast(TxnResponse, (yield txn))
    revision = response.header.revision
    if not response.succeeded:
        existing = cast(RangeResponse, response.responses[0]).kvs[0]
        revision, value = existing.create_revision, existing.value
    oldest = cast(RangeResponse, response.responses[1]).kvs
    is_first = not oldest or oldest[0].create_revision == revision
    return QueueKey(key, lease, revision, value, response.header, is_first)


def _wait_for_turn(
    prefix: bytes, place: QueueKey, value: bytes | None
) -> Generator[Step, Outcome, ResponseHeader | None]:
    """Set the key to ``value`` if necessary, then wait until it reaches the front of the queue.

    Return the header of the response that confirmed the key's position, or None if the key was removed from the queue.
    """
    header = place.header
    if value is not None and value != place.value:
        replaced = yield from replace_value(place.key, place.revision, value)
        if not replaced.succeeded:
            return None
        header = replaced.header
    if place.is_first:
        return header
    turn = yield from _wait_for_older(prefix, place.revision)
    own = cast(RangeResponse, (yield RangeRequest(place.key)))
    if _has(own, place):
        return own.header
    with suppress(Compacted):
        if turn and not _has(
            cast(RangeResponse, (yield RangeRequest(place.key, revision=turn))), place
        ):
            return None
    # Another call with this lease may have held and released the lock, so do not silently reacquire it.
    raise MutexSessionExpired


def _has(response: RangeResponse, place: QueueKey) -> bool:
    return bool(response.kvs) and response.kvs[0].create_revision == place.revision


def _wait_for_older(prefix: bytes, revision: Revision) -> Generator[Step, Outcome, Revision]:
    """Wait for all keys created before ``revision`` to be deleted.

    Return the revision of the last observed deletion, or 0 if there was none.
    """
    deleted = 0
    youngest_before = RangeRequest(
        prefix,
        prefix_end(prefix),
        limit=1,
        sort_order=SortOrder.DESCEND,
        sort_target=SortTarget.CREATE,
        max_create_revision=revision - 1,
    )
    while True:
        response = cast(RangeResponse, (yield youngest_before))
        if not response.kvs:
            return deleted
        watch = WatchCreateRequest(
            STREAM,
            response.kvs[0].key,
            start_revision=response.header.revision,
            filters=(WatchFilter.NOPUT,),
        )
        # The watch reports only the key's deletion. If that event was compacted, the next read detects the deletion.
        with suppress(Compacted):
            deleted = cast(tuple[Event, ...], (yield Await(watch)))[0].kv.mod_revision


def lock(
    request: v3lock_pb2.LockRequest, responses: ResponseEncoder, context: RecipeContext
) -> Steps:
    """Acquire the named lock, waiting for as long as necessary."""
    place = yield from acquire(request.name, None, request.lease, context)
    response = v3lock_pb2.LockResponse(header=responses.header_message(place.header), key=place.key)
    return response.SerializeToString()


def unlock(
    request: v3lock_pb2.UnlockRequest, responses: ResponseEncoder, _context: RecipeContext
) -> Steps:
    """Release a lock."""
    response = cast(DeleteRangeResponse, (yield DeleteRangeRequest(request.key)))
    header = responses.header_message(response.header)
    return v3lock_pb2.UnlockResponse(header=header).SerializeToString()
