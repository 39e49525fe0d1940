"""Tracks a lease's locks and elections, and any keys that still need cleanup.

See docs/reference/protocol.md, "Locks and elections".

Invariants
    - A key is only deleted if its create revision matches a known value.
    - An acquisition attempt finishes any pending cleanup first, so it never reuses a key for which a delete request may
      still be in flight.
    - The claim's mutex is always held while one of its recipes runs.
    - No acquisition succeeds without a response from the cluster that shows the key.
    - No caller displaces another, even if the key is gone: the displaced caller's release would end the new hold.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator
from typing import Final

from zetcd.client import recipe
from zetcd.client.caller import Caller
from zetcd.client.fence import Fence
from zetcd.client.forks import OwnerProcess
from zetcd.client.log import FailureLog, logger, warn_visibly
from zetcd.client.options import RENEW_SHARE
from zetcd.client.recipe import Contender, Ownership, Step, StepResult
from zetcd.client.txn import create_revision
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import SessionExpired, UnknownOutcome, ZetcdError
from zetcd.messages.kv import Compare
from zetcd.messages.lease import LeaseTimeToLiveRequest, LeaseTimeToLiveResponse

#: The interval between background cleanup passes.
CLEAN_UP_SECONDS: Final = 1.0
#: How long cleanup can delay a caller that was canceled or interrupted.
GRACE_SECONDS: Final = 1.0
#: How long one hold outside a block must keep refusing callers before the client warns of it.
_FORGOTTEN_SECONDS: Final = 30.0


def is_stale(begun: float, ttl: int) -> bool:
    """Return whether a grant took so long, for example to find a member, that only a renewal shows the lease's time."""
    return time.monotonic() - begun > ttl / 2


class LeaseClock:
    """Tracks whether a lease is guaranteed to be alive.

    As soon as the lease might have expired, it is considered permanently lost.
    """

    def __init__(self, expiry: float) -> None:
        """Start tracking a lease that is valid until ``expiry`` (monotonic seconds)."""
        self._expiry = expiry
        self._is_lost = False
        self._cause = ""
        #: The process that owns the lease. A forked child does not hold its parent's lease, and never deletes the keys
        #: attached to it.
        self.owner = OwnerProcess()
        #: Whether the cluster has confirmed that the lease and its keys no longer exist.
        self.is_gone = False

    @property
    def is_lost(self) -> bool:
        """Whether the lease may have expired or been revoked."""
        if time.monotonic() >= self._expiry or self.owner.is_parent:
            self._is_lost = True
        return self._is_lost

    @property
    def seconds_left(self) -> float:
        """How long the lease remains valid without another renewal."""
        return 0.0 if self.is_lost else self._expiry - time.monotonic()

    def next_pause(self, ttl: int) -> float:
        """Return the pause before a renewal. The calls since the grant or the last one take long on a slow disk."""
        return max(0.0, self.seconds_left - ttl * (1 - RENEW_SHARE))

    def renewed(self, expiry: float) -> None:
        """Extend the lease to ``expiry``, unless it has already been lost."""
        if not self.is_lost:
            self._expiry = expiry
            self._cause = ""

    def mark_lost(self) -> None:
        """Mark the lease as lost."""
        self._is_lost = True

    def mark_gone(self) -> None:
        """Record that the lease no longer exists in the cluster."""
        self._is_lost = self.is_gone = True

    def renewal_failed(self, lease_id: LeaseID, error: Exception) -> None:
        """Log a failed renewal, and keep its cause for `log_loss`."""
        logger().info("cannot renew lease %x: %s", lease_id, error)
        if not isinstance(error, SessionExpired):
            self._cause = f": {error}"

    def log_loss(self, lease_id: LeaseID) -> None:
        logger().warning("lost lease %x and its locks%s", lease_id, self._cause)

    def check(self) -> None:
        """Raise `SessionExpired` if the lease has been lost."""
        self.check_process()
        if self.is_lost:
            raise SessionExpired("the lease has expired")

    def check_process(self) -> None:
        """Raise `SessionExpired` if the lease was inherited through a fork."""
        if self.owner.is_parent:
            raise SessionExpired(
                "the lease belongs to the parent process; open a new lease session after a fork"
            )


class Claim[Mutex]:
    """Manages the key that a lease session uses to compete for a lock or election."""

    def __init__(self, contender: Contender, mutex: Mutex, clock: LeaseClock, fence: Fence) -> None:
        """Create a claim that has no key yet. ``fence`` must belong to the client that sends the claim's requests."""
        self.contender = contender
        #: Held from the start of an acquisition attempt until its initial cleanup finishes, and again during each
        #: cleanup retry.
        self.mutex = mutex
        #: The caller that holds the mutex for an acquisition attempt. Always None in the asyncio client.
        self.caller: Caller | None = None
        #: The lock or election object through which the key is held.
        self.holding: Holding[Mutex] | None = None
        #: The number of callers that currently hold or are waiting for this lock or leader role.
        self.attempts_count = 0
        #: Records the failures of `clean_up`.
        self.failures = FailureLog(f"deleting the key {contender.key!r}")
        self._clock = clock
        self._fence = fence
        #: Whether this claim may have left an abandoned key in the cluster.
        self._is_abandoned = False
        #: The create revision of the abandoned key, or 0 if unknown.
        self._revision: Revision = 0
        #: The value of `Fence.unfenced_count` just before a request to join the queue was sent. None if no such request
        #: can still be executed.
        self._unfenced_before: int | None = None

    @property
    def needs_clean_up(self) -> bool:
        """Whether an abandoned key may exist, or may still be created by a delayed request."""
        return self._is_abandoned or self._unfenced_before is not None

    @property
    def awaits_late_key(self) -> bool:
        """Whether the key is gone, but a request that cannot be fenced yet may still create it."""
        return not self._is_abandoned and not self._is_fenced()

    def acquire(
        self, value: bytes, *, waits: bool
    ) -> Generator[Step, StepResult, Ownership | None]:
        """Join the queue of contenders for the lock or election.

        Return None if another contender is the owner and ``waits`` is false. The caller must eventually call `abandon`.
        """
        own, is_owner = yield from self.join(value)
        return (yield from self.wait_for_ownership(own, is_owner=is_owner, waits=waits))

    def join(self, value: bytes) -> Generator[Step, StepResult, tuple[Ownership, bool]]:
        """Run the part of `acquire` that writes. Return the key, and whether it is first in the queue."""
        self._clock.check()
        if self._is_abandoned:
            yield from self.clean_up()
        return (yield from self._enqueue(value))

    def wait_for_ownership(
        self, own: Ownership, *, is_owner: bool, waits: bool
    ) -> Generator[Step, StepResult, Ownership | None]:
        """Run the part of `acquire` that only reads and waits."""
        if not is_owner:
            if not waits:
                return None
            yield from recipe.wait_for_turn(self.contender, own, self._clock.check)
        self._clock.check()
        return own

    def _enqueue(self, value: bytes) -> Generator[Step, StepResult, tuple[Ownership, bool]]:
        before = self._revision
        self._revision = 0
        self._is_abandoned = True
        earlier_unfenced = self._unfenced_before
        if earlier_unfenced is None:
            self._unfenced_before = self._fence.unfenced_count
        unanswered: list[UnknownOutcome] = []
        try:
            own, is_owner, found = yield from recipe.enqueue(
                self.contender, value, unanswered.append
            )
        except ZetcdError as error:
            if not isinstance(error, UnknownOutcome):
                self._revision = before
                self._is_abandoned = False
                self._unfenced_before = earlier_unfenced
            raise
        self._revision = own.fencing_token
        self._is_abandoned = False
        if self._is_fenced():
            self._unfenced_before = None
        elif not unanswered:
            self._unfenced_before = earlier_unfenced
        if found != value:
            yield from recipe.proclaim(own, value, self.contender.lease_id)
        return own, is_owner

    def _is_fenced(self) -> bool:
        """Return whether it is guaranteed that no earlier enqueue request can still be executed."""
        return self._fence.call is None and self._fence.unfenced_count == self._unfenced_before

    def abandon(self) -> bool:
        """Mark the key as abandoned, and return whether it may still exist in the cluster."""
        self._is_abandoned = self._is_abandoned or self._revision != 0
        return self._is_abandoned

    def clean_up(self) -> Generator[Step, StepResult]:
        """Delete the abandoned key, if there is one."""
        if not self.needs_clean_up:
            # Do not delete the key, because it may now belong to another claim.
            return
        is_fenced = self._is_fenced()
        if not self._clock.is_gone:
            if not self._revision:
                self._revision = yield from recipe.find_own(self.contender)
            if self._revision:
                self._is_abandoned = True
                yield from recipe.release(Ownership(self.contender.key, self._revision))
        self._revision = 0
        self._is_abandoned = False
        self.failures.reset()
        if is_fenced:
            self._unfenced_before = None


class Claims[Mutex]:
    """A thread-safe collection of a lease's claims that are in use or awaiting cleanup."""

    def __init__(
        self, lease_id: LeaseID, new_mutex: Callable[[], Mutex], clock: LeaseClock, fence: Fence
    ) -> None:
        self._lease_id = lease_id
        self._new_mutex = new_mutex
        self._clock = clock
        self._fence = fence
        self._by_name: dict[bytes, Claim[Mutex]] = {}
        self._warned_names: set[bytes] = set()
        self._guard = threading.Lock()

    def begin(self, name: bytes) -> Claim[Mutex]:
        """Register an attempt to acquire ``name``. The caller must call `end` afterward."""
        with self._guard:
            claim = self._by_name.get(name)
            if claim is None:
                contender = Contender(name, self._lease_id)
                claim = Claim(contender, self._new_mutex(), self._clock, self._fence)
                self._by_name[name] = claim
            claim.attempts_count += 1
            return claim

    def end(self, claim: Claim[Mutex]) -> None:
        """Unregister an acquisition attempt that is no longer holding or waiting for ``claim``."""
        with self._guard:
            claim.attempts_count -= 1
            if not claim.attempts_count and not claim.needs_clean_up:
                del self._by_name[claim.contender.name]

    def is_in_use(self, name: bytes) -> bool:
        """Return whether any caller is holding or waiting for the lock or election called ``name``."""
        claim = self._by_name.get(name)
        return claim is not None and claim.attempts_count > 0

    def record_refusal(self, name: bytes) -> None:
        """Record that a caller is refused or still waits, and warn once if the hold on ``name`` seems forgotten."""
        claim = self._by_name.get(name)
        holding = claim.holding if claim else None
        if holding is None or holding._time_refusals() <= _FORGOTTEN_SECONDS:
            return
        with self._guard:
            if name in self._warned_names:
                return
            self._warned_names.add(name)
        warn_visibly(
            "a task or thread has kept other callers from acquiring %r for more than %g seconds; "
            "if this is a periodic job whose runs never overlap, share one lock object, "
            "and write `%s` and then `%s` (guard acquire or campaign in the same way)",
            name,
            _FORGOTTEN_SECONDS,
            *holding._periodic_lines,
        )

    def to_clean(self) -> list[Claim[Mutex]]:
        """Return the unused claims that need cleanup, and discard all other unused claims."""
        with self._guard:
            unused = [each for each in self._by_name.values() if not each.attempts_count]
            for claim in unused:
                if not claim.needs_clean_up:
                    del self._by_name[claim.contender.name]
            return [each for each in unused if each.needs_clean_up]

    def find_leftovers(self) -> Generator[Step, StepResult, list[Claim[Mutex]]]:
        """Return the claims to clean up now. Looking for keys that arrive late costs one request for all claims."""
        claims = self.to_clean()
        if sum(each.awaits_late_key for each in claims) < 2:
            return claims
        try:
            response = yield LeaseTimeToLiveRequest(self._lease_id, keys=True)
        except ZetcdError:
            return claims
        assert isinstance(response, LeaseTimeToLiveResponse)
        keys = frozenset(response.keys)
        return [each for each in claims if not each.awaits_late_key or each.contender.key in keys]


class Holding[Mutex]:
    """The local state of a lock or election candidate. Reading it does not contact the cluster.

    It decides which caller is the holder (docs/coding/clients.md, "Who holds a lock").
    """

    _new_caller: type[Caller] = Caller
    #: The lines with which a periodic job keeps its lock from one run to the next.
    _periodic_lines = (
        "if lock.is_held and not client.get(lock.key).count: lock.release()",
        "if lock.is_held or lock.try_acquire():",
    )

    def __init__(self, contender: Contender, clock: LeaseClock) -> None:
        self._contender = contender
        self._name = contender.name
        self._key = contender.key
        self._clock = clock
        #: The current claim. Set on acquisition and cleared as soon as the release starts.
        self._claim: Claim[Mutex] | None = None
        #: The current ownership record. Set on acquisition and cleared only after the release succeeds.
        self._own: Ownership | None = None
        self._holder: Caller | None = None
        #: The caller of each open ``with`` block. A block stays open if the lock is released inside it.
        self._blocks: list[Caller] = []
        #: The number of ``acquire`` calls inside the holder's outermost block that have no matching ``release`` yet.
        self._inner_count = 0
        #: The fencing token of the last hold that refused a caller, and the time at which it first did so.
        self._refusing_token: Revision = 0
        self._refusing_since = 0.0
        #: Protects these attributes. It is reentrant because a finalizer can end a block.
        self._guard = threading.RLock()

    @property
    def key(self) -> bytes:
        """This contender's key."""
        return self._key

    @property
    def fencing_token(self) -> Revision:
        """A number that increases with each new owner, or 0 before acquisition and after release."""
        return 0 if self._claim is None or self._own is None else self._own.fencing_token

    @property
    def is_held(self) -> bool:
        """Whether the lock or leadership is currently held and its lease is guaranteed to be alive."""
        return self._claim is not None and not self._clock.is_lost

    def is_owner(self) -> Compare:
        """Return a transaction condition that is true only while this contender holds the lock or leadership."""
        return create_revision(self._key) == (self.fencing_token or -1)

    def _caller(self) -> Caller:
        """Identify the running code. A caller keeps its identity while it holds the lock or has a block open."""
        with self._guard:
            known = (self._holder, *self._blocks)
            current = next((each for each in known if each and each.is_current), None)
            return current or self._new_caller()

    def _hold(self, caller: Caller, claim: Claim[Mutex], own: Ownership) -> None:
        """Record a successful acquisition."""
        with self._guard:
            self._holder = caller
            self._claim = claim
            self._own = own
            self._inner_count = 0
            claim.holding = self

    def _is_in_block(self, caller: Caller) -> bool:
        """Return whether ``caller`` holds the lock inside a block."""
        with self._guard:
            return caller is self._holder and caller in self._blocks

    def _nest(self, caller: Caller, found: Revision, *, waits: bool) -> bool:
        """Record an acquisition inside a block if ``found``, the key's create revision in the cluster, confirms it."""
        self._clock.check()
        with self._guard:
            if caller is self._holder and found == self.fencing_token:
                self._inner_count += 1
                return True
        if waits:
            raise SessionExpired(f"the key {self._key!r} was deleted while the lock was held")
        return False

    def _time_refusals(self) -> float:
        """Record a refusal, and return the seconds since this hold's first one, or 0 for a hold in a block."""
        with self._guard:
            now = time.monotonic()
            if self._refusing_token != self.fencing_token or self._holder in (None, *self._blocks):
                self._refusing_token = self.fencing_token
                self._refusing_since = now
            return now - self._refusing_since

    def _take_from(self, caller: Caller | None) -> Claim[Mutex] | None:
        """If ``caller`` is the holder, end its hold and return its claim, whose mutex is still locked."""
        with self._guard:
            if caller is not self._holder:
                return None
            claim = self._claim
            self._claim = None
            self._holder = None
            self._inner_count = 0
            if claim is not None:
                claim.holding = None
            return claim

    def _record_release(self) -> tuple[Claim[Mutex] | None, Ownership | None]:
        """Record a release, and return the claim and the key to give up, if any."""
        if self._clock.owner.is_parent:
            return None, None
        with self._guard:
            if self._inner_count:
                self._inner_count -= 1
                return None, None
            return self._take_from(self._holder), self._own

    def _open_block(self) -> None:
        """Record that the acquisition which just succeeded starts a ``with`` block."""
        with self._guard:
            self._blocks.append(self._holder or self._new_caller())

    def _close_block(self) -> bool:
        """Record the end of a ``with`` block, and return whether it must call ``release``."""
        if self._clock.owner.is_parent or not self._blocks:
            return True
        with self._guard:
            # A framework may end a block on another thread. If that leaves several candidates, choose one that releases
            # nothing.
            caller = min(self._blocks, key=lambda each: (not each.is_current, each is self._holder))
            self._blocks.remove(caller)
            if caller is not self._holder:
                return False
            if caller in self._blocks:
                return self._inner_count > 0
            self._inner_count = 0
            return True

    def _forget(self, own: Ownership | None) -> None:
        """Record that the key ``own`` has been deleted."""
        with self._guard:
            if self._own is own:
                self._own = None
