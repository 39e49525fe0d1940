"""Implements the lock and election recipes in a form that works for both blocking and async clients.

A recipe is a generator that yields steps and finally returns its outcome. The client executes each step and passes the
result back to the generator. If a step fails, the client throws the error into the generator. `Client` and
`AsyncClient` drive the same generators, so each recipe is implemented only once.

The recipes are the same as etcd's. Each contender creates the key ``name/<lease id in hex>``, attached to the
contender's lease. The contender whose key has the lowest create revision holds the lock or wins the election. Each
contender watches only the key immediately ahead of its own, so a release wakes just one waiter.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from zetcd.client.log import warn_visibly
from zetcd.client.requests import Request, Response, delete, get, prefix_end, put, watch_request
from zetcd.client.txn import Conditions, create_revision
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import (
    Compacted,
    DeadlineExceeded,
    ElectionNoLeader,
    ElectionNotLeader,
    LeaseNotFound,
    SessionExpired,
    UnknownOutcome,
    ZetcdError,
)
from zetcd.messages.kv import (
    EventType,
    KeyValue,
    RangeRequest,
    RangeResponse,
    RequestOp,
    SortOrder,
    SortTarget,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter, WatchResponse


class OpenWatch(NamedTuple):
    """A recipe step that opens a watch, replacing any previous one. The step returns None."""

    request: WatchCreateRequest


class NextResponse(NamedTuple):
    """A recipe step that waits for the next response from the current watch."""

    #: How long to wait for a response. If none arrives in time, the step's result is None.
    seconds: float = float("inf")


class CloseWatch(NamedTuple):
    """A recipe step that closes the current watch. The step returns None."""


class Emit(NamedTuple):
    """A recipe step that delivers the leader's key to the observer. The step returns None."""

    kv: KeyValue


Step = Request | OpenWatch | NextResponse | CloseWatch | Emit
StepResult = Response | WatchResponse | None


class Ownership(NamedTuple):
    """Identifies the holder of a lock or the winner of an election."""

    #: The owner's key.
    key: bytes
    #: The key's create revision. It increases with each new owner, so a storage system can use it to reject requests
    #: from former owners.
    fencing_token: Revision


@dataclass(frozen=True, slots=True)
class Contender:
    """A client that is competing for a lock or running in an election."""

    name: bytes
    lease_id: LeaseID

    @property
    def prefix(self) -> bytes:
        """The key prefix shared by all contenders."""
        return self.name + b"/"

    @property
    def key(self) -> bytes:
        """This contender's key."""
        return self.prefix + format(self.lease_id, "x").encode()


def acquire(contender: Contender, value: bytes = b"") -> Generator[Step, StepResult, Ownership]:
    """Join the queue, and wait until this contender acquires the lock or wins the election.

    Raises:
        SessionExpired: the lease expired while the contender was waiting.
    """
    own, is_owner, found = yield from enqueue(contender, value)
    if found != value:
        yield from proclaim(own, value, contender.lease_id)
    if not is_owner:
        yield from wait_for_turn(contender, own, lambda: None)
    return own


def wait_for_turn(
    contender: Contender, own: Ownership, check: Callable[[], None]
) -> Generator[Step, StepResult]:
    """Wait until ``own`` is the oldest key in the queue.

    ``check`` is called periodically and can abort the wait by raising an exception.

    Raises:
        SessionExpired: the contender's key no longer exists.
    """
    yield from _wait_for_predecessors(contender, own.fencing_token, check)
    if (yield from find_own(contender)) != own.fencing_token:
        raise SessionExpired("the lease expired while the client was waiting")


def wait_for_loss(own: Ownership, check: Callable[[], None]) -> Generator[Step, StepResult]:
    """Wait until the owner's key is gone. ``check`` is called periodically, and can end the wait by raising."""
    while True:
        found = yield from _read(get(own.key))
        if not found.kvs or found.kvs[0].create_revision != own.fencing_token:
            return
        with contextlib.suppress(Compacted):
            return (yield from _wait_deleted(own.key, found.header.revision, check))


def find_own(contender: Contender) -> Generator[Step, StepResult, Revision]:
    """Return the create revision of the contender's key, or 0 if the key does not exist."""
    present = yield from _read(get(contender.key))
    return present.kvs[0].create_revision if present.kvs else 0


def try_acquire(contender: Contender) -> Generator[Step, StepResult, Ownership | None]:
    """Acquire the lock if it is free. Otherwise, delete the contender's key and return None."""
    try:
        own, is_owner, _ = yield from enqueue(contender, b"")
    except UnknownOutcome:
        with contextlib.suppress(ZetcdError):
            yield from abandon(contender)
        raise
    if is_owner:
        return own
    yield from release(own)
    return None


def release(own: Ownership) -> Generator[Step, StepResult]:
    """Release the lock or give up leadership. Do nothing if the contender no longer holds it."""
    is_own = create_revision(own.key) == own.fencing_token
    yield from _transact(Conditions((is_own,)).then(delete(own.key)).request())


def abandon(contender: Contender) -> Generator[Step, StepResult]:
    """Remove the contender from the queue."""
    yield CloseWatch()
    if revision := (yield from find_own(contender)):
        yield from release(Ownership(contender.key, revision))


def proclaim(own: Ownership, value: bytes, lease_id: LeaseID) -> Generator[Step, StepResult]:
    """Update the leader's published value without holding a new election.

    Raises:
        ElectionNotLeader: this candidate is not the leader.
    """
    is_own = create_revision(own.key) == own.fencing_token
    write = put(own.key, value, lease=lease_id)
    response = yield from _transact(Conditions((is_own,)).then(write).request())
    if not response.succeeded:
        raise ElectionNotLeader


def leader_request(name: bytes) -> RangeRequest:
    """Return the request that reads the leader's key."""
    return _oldest(name + b"/")


def leader_in(name: bytes, found: RangeResponse) -> KeyValue | None:
    """Return the leader's key from the response to `leader_request`, or None if there is no leader."""
    if not found.kvs:
        return None
    _warn_if_foreign(name, found.kvs[0])
    return found.kvs[0]


def find_leader(name: bytes) -> Generator[Step, StepResult, KeyValue]:
    """Return the leader's key and value.

    Raises:
        ElectionNoLeader: the election has no leader.
    """
    leader = leader_in(name, (yield from _read(leader_request(name))))
    if leader is None:
        raise ElectionNoLeader
    return leader


def observe(name: bytes) -> Generator[Step, StepResult]:
    """Emit the leader's key immediately and whenever the leader or its value changes, until canceled."""
    prefix = name + b"/"
    shown: Revision = 0
    while True:
        # If the watch fails because of a compaction, the next read picks up any changes that it missed.
        with contextlib.suppress(Compacted):
            found = yield from _read(_oldest(prefix))
            revision = found.header.revision
            if not found.kvs:
                leader, revision = yield from _first_put(prefix, revision)
            else:
                leader = found.kvs[0]
            if leader.mod_revision != shown:
                shown = leader.mod_revision
                yield Emit(leader)
            yield OpenWatch(watch_request(leader.key, start_revision=revision + 1))
            is_deleted = False
            while not is_deleted:
                shown, is_deleted = yield from _emit_next(shown)
            yield CloseWatch()


def _first_put(
    prefix: bytes, revision: Revision
) -> Generator[Step, StepResult, tuple[KeyValue, Revision]]:
    """Wait for the first put under a prefix. The prefix has no keys at ``revision``."""
    yield OpenWatch(
        watch_request(
            prefix,
            range_end=prefix_end(prefix),
            start_revision=revision + 1,
            filters=(WatchFilter.NODELETE,),
        )
    )
    while True:
        response = yield NextResponse()
        assert isinstance(response, WatchResponse)
        if response.events:
            kv = response.events[0].kv
            yield CloseWatch()
            return kv, kv.mod_revision


def _emit_next(shown: Revision) -> Generator[Step, StepResult, tuple[Revision, bool]]:
    """Emit the put events from the next watch response.

    Return the last revision emitted and whether the key was deleted.
    """
    response = yield NextResponse()
    assert isinstance(response, WatchResponse)
    for event in response.events:
        if event.type is EventType.DELETE:
            return shown, True
        shown = event.kv.mod_revision
        yield Emit(event.kv)
    return shown, False


def enqueue(
    contender: Contender, value: bytes, on_unknown: Callable[[UnknownOutcome], object] = bool
) -> Generator[Step, StepResult, tuple[Ownership, bool, bytes]]:
    """Create the contender's key if it does not already exist.

    Return three values: the key's `Ownership`, whether the key is first in the queue, and the key's value.
    ``on_unknown`` is called for each attempt whose outcome is unknown.
    """
    key, oldest = contender.key, _oldest(contender.prefix)
    create: tuple[RequestOp, ...] = (put(key, value, lease=contender.lease_id), oldest)
    request = Conditions((create_revision(key) == 0,)).then(*create).otherwise(get(key), oldest)
    response = yield from _transact(request.request(), on_unknown)
    own_response, oldest_response = response.responses
    if response.succeeded:
        revision = response.header.revision
    else:
        assert isinstance(own_response, RangeResponse)
        revision = own_response.kvs[0].create_revision
        value = own_response.kvs[0].value
    assert isinstance(oldest_response, RangeResponse)
    first = oldest_response.kvs[0]
    if first.key != key:
        _warn_if_foreign(contender.name, first)
    return Ownership(key, revision), first.create_revision == revision, value


def _wait_for_predecessors(
    contender: Contender, revision: Revision, check: Callable[[], None]
) -> Generator[Step, StepResult]:
    """Wait until all older keys have been deleted, watching only the immediate predecessor at any time."""
    prefix = contender.prefix
    while True:
        found = yield from _read(
            get(
                prefix,
                range_end=prefix_end(prefix),
                limit=1,
                sort_order=SortOrder.DESCEND,
                sort_target=SortTarget.CREATE,
                max_create_revision=revision - 1,
            )
        )
        if not found.kvs:
            return
        _warn_if_foreign(contender.name, found.kvs[0])
        ahead = found.kvs[0].key
        with contextlib.suppress(Compacted):
            try:
                yield from _wait_deleted(ahead, found.header.revision, check)
            except DeadlineExceeded as error:
                raise DeadlineExceeded(
                    f"timed out waiting for the lock or election {contender.name!r}, behind the key {ahead!r}"
                ) from error


def _warn_if_foreign(name: bytes, ahead: KeyValue) -> None:
    """Warn if the key ahead is no contender's. It still counts, because etcd's recipes count it too."""
    if ahead.key != Contender(name, ahead.lease).key and next(_foreign_keys_seen(name)) == 0:
        warn_visibly(
            "the lock or election %r is blocked by the key %r, which belongs to no contender; "
            "choose a name that has no other keys below it, or delete that key",
            name,
            ahead.key,
        )


@functools.lru_cache(maxsize=1024)
def _foreign_keys_seen(_name: bytes) -> Iterator[int]:
    """Return a name's counter. It outlives leases, because a program may take a new one for each attempt."""
    return itertools.count()


def _wait_deleted(
    key: bytes, revision: Revision, check: Callable[[], None]
) -> Generator[Step, StepResult]:
    yield OpenWatch(watch_request(key, start_revision=revision + 1, filters=(WatchFilter.NOPUT,)))
    for checks in itertools.count(1):
        check()
        response = yield NextResponse(_CHECK_SECONDS)
        if isinstance(response, WatchResponse) and response.events:
            yield CloseWatch()
            return
        if checks % _CHECKS_PER_READ == 0:
            # A member that is cut off never reports the deletion, and this contender would block everyone behind it. A
            # read fails there, which moves the client and its watch to another member.
            with contextlib.suppress(ZetcdError):
                yield get(key, count_only=True)


def _oldest(prefix: bytes) -> RangeRequest:
    return get(
        prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_order=SortOrder.ASCEND,
        sort_target=SortTarget.CREATE,
    )


def _read(request: RangeRequest) -> Generator[Step, StepResult, RangeResponse]:
    response = yield request
    assert isinstance(response, RangeResponse)
    return response


def _transact(
    request: TxnRequest, on_unknown: Callable[[UnknownOutcome], object] = bool
) -> Generator[Step, StepResult, TxnResponse]:
    """Execute a recipe's transaction, retrying if the outcome is unknown.

    Each transaction is guarded by a comparison on the key that it changes, so it is idempotent and safe to retry.
    """
    unknown: UnknownOutcome | None = None
    for _ in range(_ATTEMPTS):
        try:
            response = yield request
        except UnknownOutcome as error:
            unknown = error
            on_unknown(error)
        except ZetcdError as error:
            if unknown is not None and not isinstance(error, LeaseNotFound):
                # This attempt had no effect, but an earlier one may have succeeded. Only LeaseNotFound is conclusive,
                # because the key is deleted along with its lease.
                raise unknown from error
            raise
        else:
            assert isinstance(response, TxnResponse)
            return response
    assert unknown is not None
    raise unknown


#: How many times to attempt a transaction before reporting an unknown outcome to the caller.
_ATTEMPTS: Final = 3
#: How often a waiting contender checks whether it has lost its lease.
_CHECK_SECONDS: Final = 0.5
#: A waiting contender tests its member with a read after this many checks.
_CHECKS_PER_READ: Final = 20

__all__ = [
    "CloseWatch",
    "Contender",
    "Emit",
    "NextResponse",
    "OpenWatch",
    "Ownership",
    "Step",
    "StepResult",
    "abandon",
    "acquire",
    "find_leader",
    "leader_in",
    "leader_request",
    "observe",
    "proclaim",
    "release",
    "try_acquire",
    "wait_for_loss",
]
