"""Tracks all leases, and determines which have expired and which need a checkpoint.

The lessor has no side effects. The caller passes in the time, in seconds, from a monotonic clock that never pauses. The
store tracks which keys are attached to each lease, and the caller converts revocations into log entries.

The lessor's state has two parts:
* The replicated state is identical on all members at a given log index. It is modified by `grant`, `revoke` and
  `checkpoint` as log entries are applied.
* The expiry timers exist only on the leader, between the calls to `promote` and `demote`. `expired` returns the
  revocations to propose, but never modifies the replicated state.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from math import ceil
from typing import Final, NamedTuple

from zetcd.common.scalars import LeaseID
from zetcd.core.lease.lease_queue import LeaseQueue
from zetcd.errors import InvalidArgument, LeaseExist, LeaseNotFound, LeaseTTLTooLarge
from zetcd.messages.lease import LeaseCheckpoint

#: Maximum TTL in seconds, as in etcd.
TTL_SECONDS_MAX: Final = 9_000_000_000
#: The longest TTL of an inherited lease that hides its keys. It is the default of etcd's sessions and of our locks.
HIDING_TTL_SECONDS_MAX: Final = 60
_LEASE_ID_MAX: Final = 2**63 - 1
#: Number of lease timers that a new leader starts per step. A step takes about ten milliseconds.
START_SLICE: Final = 4_096


@dataclass(slots=True)
class Lease:
    """The state of a lease. Only the lessor may modify it."""

    id: LeaseID
    #: The TTL in seconds to which each keep-alive resets the lease.
    granted_ttl: int
    #: The remaining TTL in seconds as of the last checkpoint, or 0 if the full granted TTL applies. This field is
    #: replicated.
    remaining_ttl: int = 0
    #: The monotonic time at which the lease expires. It is valid only while ``promotion`` matches the lessor's
    #: promotion counter.
    expiry: float | None = None
    #: Whether `Lessor.expired` has returned the lease for revocation. If so, the lease can no longer be renewed.
    is_expiring: bool = False
    #: Whether a checkpoint has been proposed for the lease but may not have been applied yet.
    is_checkpointing: bool = False
    #: The smallest remaining TTL among the pending checkpoints, or 0 if none are pending.
    checkpointing_ttl: int = 0
    #: Whether the lease was created for a key and is revoked once no keys are attached to it. This field is replicated.
    ends_with_keys: bool = False
    #: The user to whom the lease was granted, or "" if authentication was disabled. This field is replicated.
    owner: str = ""
    #: The value of the lessor's promotion counter when the lease's timer was started. If the counter has changed since
    #: then, ``expiry`` and the three fields that follow it are stale.
    promotion: int = 0
    #: Whether the lease was granted before a recovery or a forced promotion. Such a lease cannot be renewed, because
    #: its keys may have been lost. This field is replicated.
    is_inherited: bool = False

    @property
    def hides_keys(self) -> bool:
        """Whether the lease's keys may name a former holder of a lock. Longer leases mostly belong to expiring data."""
        return self.is_inherited and self.granted_ttl <= HIDING_TTL_SECONDS_MAX

    @property
    def ttl_after_promotion(self) -> int:
        """The TTL in seconds that the lease would have after a leader change, excluding the grace period."""
        return self.remaining_ttl or self.granted_ttl

    @property
    def guaranteed_ttl(self) -> int:
        """The lease's guaranteed TTL after a leader change, whether or not pending checkpoints commit."""
        return min_ttl(self.ttl_after_promotion, self.checkpointing_ttl)


def min_ttl(one: int, other: int) -> int:
    """Return the smaller of two remaining TTLs, treating 0 as unset."""
    return min(one, other) if one > 0 and other > 0 else max(one, other, 0)


def ttl_seconds_min(election_timeout_seconds: float) -> int:
    """Return the minimum TTL that is long enough for a lease to survive a leader election."""
    return ceil(1.5 * election_timeout_seconds)


@dataclass(frozen=True, slots=True)
class LessorOptions:
    """Configuration options for a lessor."""

    #: The minimum TTL. Shorter TTLs are raised to this value. It must be the same on all members, so a higher
    #: configured minimum (`ttl_seconds_min`) is enforced by the gateway before the grant is proposed.
    ttl_seconds_min: int = 2
    #: Interval between checkpoints of a lease's remaining TTL (etcd: five minutes).
    checkpoint_interval_seconds: float = 300.0
    #: Time to wait for a proposed revocation to take effect before proposing it again.
    expire_retry_seconds: float = 3.0
    #: Maximum number of leases that may expire per second after a leader change (1000 in etcd). Any further expirations
    #: are postponed.
    expirations_per_second_max: int = 1000


class Renewal(NamedTuple):
    """The result of a keep-alive."""

    #: The lease's new TTL in seconds, or 0 if it is expired, expiring or unknown.
    ttl: int
    #: Whether the response must wait until the lease's checkpoint has been cleared by replicating a checkpoint of 0.
    #: Without this wait, a new leader would resume from the old checkpoint and expire the lease sooner than the
    #: response promised.
    needs_checkpoint: bool = False


class TimeToLive(NamedTuple):
    """A lease's remaining TTL and granted TTL."""

    #: The remaining TTL in whole seconds, or -1 if the lease is unknown or expired.
    ttl: int
    granted_ttl: int


class _ExpiryRateLimiter:
    """Rate-limits lease expirations by postponing those that exceed the per-second limit."""

    def __init__(self, per_second: int) -> None:
        self._per_second = per_second
        self._reserved: dict[int, int] = {}
        #: Maps each requested expiry time, in whole seconds, to the earliest time that may still have a free slot. This
        #: avoids rescanning slots that are already taken.
        self._first_open: dict[int, int] = {}

    def take(self, wanted: int) -> int:
        """Reserve the earliest free expiry slot at or after ``wanted``, and return its time in seconds."""
        second = self._first_open.get(wanted, wanted)
        while self._reserved.get(second, 0) >= self._per_second:
            second = self._first_open[wanted] = second + 1
        self._reserved[second] = self._reserved.get(second, 0) + 1
        return second


class Lessor:
    """One member's record of all the leases in the cluster.

    Invariants:
        - ``leases`` contains exactly the leases that have been granted and not revoked as of the applied index.
        - While the lessor is primary, each lease either has a running timer and is in the expiry queue, or is waiting
          for its timer to start. Otherwise, no timers are running and both queues are empty.
        - A lease's TTL is measured from the time of the lessor's promotion, even if its timer is started later.
        - A lease is never reported as expired before its expiry time, or while the promotion is provisional.
    """

    __slots__ = (
        "_checkpoint_queue",
        "_expiring_in_second",
        "_expiry_queue",
        "_promoted",
        "_promotion",
        "_provisional",
        "_started",
        "_unstarted",
        "is_primary",
        "leases",
        "options",
        "owned",
        "renewed_count",
    )

    def __init__(self, options: LessorOptions | None = None) -> None:
        self.options = options or LessorOptions()
        self.leases: dict[LeaseID, Lease] = {}
        #: Number of leases that each user owns.
        self.owned: dict[str, int] = {}
        #: Whether this member is the leader, and is therefore responsible for expiring leases.
        self.is_primary = False
        self._expiry_queue = LeaseQueue()
        self._checkpoint_queue = LeaseQueue()
        #: Incremented on every promotion and demotion. A lease's timer is running only if its ``promotion`` field
        #: equals this value.
        self._promotion = 1
        #: The value of ``_promotion`` at the latest provisional promotion.
        self._provisional = -1
        #: ``_promoted`` is the time at which this member last became leader. TTLs are measured from ``_started``, which
        #: is that time plus a grace period.
        self._promoted = self._started = 0.0
        #: The leases whose timers still have to be started by `start_more` after a promotion, in reverse order.
        self._unstarted: list[LeaseID] = []
        self._expiring_in_second = _ExpiryRateLimiter(self.options.expirations_per_second_max)
        #: Number of lease renewals granted by this member, reported as a metric.
        self.renewed_count = 0

    # --- replicated state ---

    def restore(self, leases: Iterable[Lease]) -> None:
        """Load the stored leases. Call this before any other method."""
        assert not self.is_primary, "leases must be loaded before the lessor is promoted"
        self.leases = {lease.id: lease for lease in leases}
        self.owned = dict(Counter(each.owner for each in self.leases.values() if each.owner))

    def grant(
        self,
        lease_id: LeaseID,
        ttl: int,
        now: float,
        *,
        ends_with_keys: bool = False,
        owner: str = "",
    ) -> Lease:
        """Create a lease.

        Args:
            lease_id: The id chosen by the client, or by the gateway on the client's behalf.
            ttl: The requested TTL in seconds. It is raised to the minimum TTL if necessary.
            now: The current monotonic time.
            ends_with_keys: Whether to revoke the lease when its last key is removed.
            owner: The user who owns the lease, if authentication is enabled.

        Raises:
            LeaseTTLTooLarge: the TTL exceeds the maximum.
            LeaseExist: a lease with this id already exists.
            InvalidArgument: the id is 0 or does not fit in 64 bits.
        """
        if not lease_id or not -_LEASE_ID_MAX - 1 <= lease_id <= _LEASE_ID_MAX:
            raise InvalidArgument(
                field="lease id", value=lease_id, limit="a nonzero signed 64-bit integer"
            )
        if ttl > TTL_SECONDS_MAX:
            raise LeaseTTLTooLarge
        if lease_id in self.leases:
            raise LeaseExist
        granted_ttl = max(ttl, self.options.ttl_seconds_min)
        lease = Lease(lease_id, granted_ttl, ends_with_keys=ends_with_keys, owner=owner)
        self.leases[lease_id] = lease
        if owner:
            self.owned[owner] = self.owned.get(owner, 0) + 1
        if self.is_primary:
            lease.promotion = self._promotion
            self._set_expiry(lease, lease.granted_ttl, now)
        return lease

    def revoke(self, lease_id: LeaseID) -> None:
        """Revoke a lease.

        Raises:
            LeaseNotFound: the lease does not exist.
        """
        lease = self.leases.pop(lease_id, None)
        if lease is None:
            raise LeaseNotFound
        if lease.owner:
            self._decrement_owned(lease.owner)
        self._expiry_queue.remove(lease_id)
        self._checkpoint_queue.remove(lease_id)

    def _decrement_owned(self, owner: str) -> None:
        self.owned[owner] -= 1
        if not self.owned[owner]:
            del self.owned[owner]

    def checkpoint(self, lease_id: LeaseID, remaining_ttl: int) -> Lease | None:
        """Set a lease's replicated remaining TTL (0 clears it). Return the lease, or None if it does not exist.

        A checkpoint never shortens a running timer, because the leader's own expiry time is more up to date. However,
        it can extend the timer if this member became leader before applying a former leader's checkpoint with a longer
        TTL.
        """
        lease = self.leases.get(lease_id)
        if lease is None:
            return None
        before = lease.ttl_after_promotion
        lease.remaining_ttl = max(0, min(remaining_ttl, lease.granted_ttl))
        lease.is_checkpointing = False
        lease.checkpointing_ttl = 0
        if self._is_running(lease) and lease.expiry is not None and not lease.is_expiring:
            seconds = lease.ttl_after_promotion
            if seconds > before and self._started + seconds > lease.expiry:
                self._set_expiry(lease, seconds, self._started)
        return lease

    # --- local state on the leader ---

    def promote(self, now: float, extend_seconds: float, *, is_provisional: bool = False) -> None:
        """Make this lessor the primary and start the first batch of lease timers. `start_more` starts the rest.

        Args:
            now: The current monotonic time.
            extend_seconds: A grace period of one election timeout that is added to each TTL, to cover the time
            during which clients could not renew their leases.
            is_provisional: Whether clients may still be unable to renew. If so, no lease expires until the next
            promotion has started the timers again.
        """
        self.demote()
        self.is_primary = True
        if is_provisional:
            self._provisional = self._promotion
        self._promoted = now
        self._started = now + extend_seconds
        self._unstarted = list(reversed(self.leases))
        self.start_more()

    @property
    def is_provisional(self) -> bool:
        """Whether this lessor renews leases, but lets none expire yet."""
        return self._promotion == self._provisional

    def start_more(self) -> bool:
        """Start the next batch of lease timers after a promotion, and return whether any remain to be started."""
        for _ in range(min(START_SLICE, len(self._unstarted))):
            self._get_and_start(self._unstarted.pop())
        return bool(self._unstarted)

    def demote(self) -> None:
        """Stop all lease timers, because this member is no longer the leader."""
        self.is_primary = False
        self._promotion += 1
        self._unstarted = []
        self._expiring_in_second = _ExpiryRateLimiter(self.options.expirations_per_second_max)
        self._expiry_queue.clear()
        self._checkpoint_queue.clear()

    def renew(self, lease_id: LeaseID, now: float) -> Renewal:
        """Reset a lease to its granted TTL. The lessor must be primary."""
        assert self.is_primary, "only the leader may renew a lease"
        lease = self._get_and_start(lease_id)
        if (
            lease is None
            or lease.is_expiring
            or lease.is_inherited
            or self._has_expired(lease, now)
        ):
            return Renewal(0)
        self.renewed_count += 1
        self._set_expiry(lease, lease.granted_ttl, now)
        return Renewal(lease.granted_ttl, needs_checkpoint=not self.is_uncheckpointed(lease_id))

    def is_uncheckpointed(self, lease_id: LeaseID) -> bool:
        """Return True if a lease has no applied or pending checkpoint, or if the lease does not exist."""
        lease = self.leases.get(lease_id)
        if lease is None:
            return True
        return lease.remaining_ttl == 0 and not (self._is_running(lease) and lease.is_checkpointing)

    def time_to_live(self, lease_id: LeaseID, now: float) -> TimeToLive:
        """Return a lease's remaining TTL. Only the primary lessor runs timers, so the others report the full TTL."""
        if not self.is_primary:
            stopped = self.leases.get(lease_id)
            return (
                TimeToLive(-1, 0)
                if stopped is None
                else TimeToLive(stopped.granted_ttl, stopped.granted_ttl)
            )
        lease = self._get_and_start(lease_id)
        if lease is None or lease.expiry is None or self._has_expired(lease, now):
            return TimeToLive(-1, 0)
        least = lease.ttl_after_promotion if self.is_provisional else 0
        return TimeToLive(max(int(lease.expiry - now), least), lease.granted_ttl)

    def expired(self, now: float, limit: int) -> list[LeaseID]:
        """Return up to ``limit`` expired leases, earliest first. The caller should propose revoking them.

        Once a lease has been returned, it can no longer be renewed. If it still exists after the retry interval, it is
        returned again in case the proposal was lost.
        """
        assert not self.is_provisional, "a provisional lessor must not end leases"
        due = self._expiry_queue.pop_due(now, limit)
        for lease_id in due:
            lease = self.leases[lease_id]
            assert lease.expiry is not None, "a lease expired although its timer was never started"
            assert lease.expiry <= now, "a lease has expired early"
            lease.is_expiring = True
            self._expiry_queue.push(lease_id, now + self.options.expire_retry_seconds)
        return due

    def checkpoints_due(self, now: float, limit: int) -> tuple[LeaseCheckpoint, ...]:
        """Return up to ``limit`` lease checkpoints that are due to be replicated."""
        checkpoints: list[LeaseCheckpoint] = []
        for lease_id in self._checkpoint_queue.pop_due(now, limit):
            lease = self.leases[lease_id]
            if lease.expiry is None or lease.is_expiring or self._has_expired(lease, now):
                continue
            # Round up so that a new leader never underestimates the remaining time.
            remaining_ttl = ceil(lease.expiry - now)
            checkpoints.append(LeaseCheckpoint(lease_id, remaining_ttl))
            lease.checkpointing_ttl = min_ttl(lease.checkpointing_ttl, remaining_ttl)
            lease.is_checkpointing = True
            self._schedule_checkpoint(lease, now)
        return tuple(checkpoints)

    def next_due(self) -> float | None:
        """Return the time of the next expiry or checkpoint, or None if nothing is scheduled."""
        times = (self._expiry_queue.next_due(), self._checkpoint_queue.next_due())
        return min((time for time in times if time is not None), default=None)

    def check(self) -> None:
        """Assert the invariants."""
        self._expiry_queue.check()
        self._checkpoint_queue.check()
        assert len(self._expiry_queue) == sum(map(self._is_running, self.leases.values()))
        unstarted = set(self._unstarted)
        assert self.owned == Counter(each.owner for each in self.leases.values() if each.owner)
        for lease_id, lease in self.leases.items():
            assert lease.id == lease_id
            assert 0 <= lease.remaining_ttl <= lease.granted_ttl
            assert (lease_id in self._expiry_queue) is self._is_running(lease)
            assert (self._is_running(lease) or lease_id in unstarted) is self.is_primary

    def _is_running(self, lease: Lease) -> bool:
        return lease.promotion == self._promotion

    def _get_and_start(self, lease_id: LeaseID) -> Lease | None:
        """Look up a lease and start its timer if necessary. Return None if the lease does not exist."""
        lease = self.leases.get(lease_id)
        if lease is not None and not self._is_running(lease):
            # A renewal during a provisional promotion may have promised more than the lease's checkpoint gives.
            promised = lease.expiry if lease.promotion == self._provisional else None
            lease.promotion = self._promotion
            lease.is_expiring = False
            lease.is_checkpointing = False
            lease.checkpointing_ttl = 0
            seconds = self._expiring_in_second.take(lease.ttl_after_promotion)
            self._set_expiry(lease, self._started - self._promoted + seconds, self._promoted)
            if promised is not None and promised > self._started + seconds:
                self._set_expiry(lease, promised - self._promoted, self._promoted)
        return lease

    def _set_expiry(self, lease: Lease, seconds: float, now: float) -> None:
        """Set a lease to expire ``seconds`` after ``now``."""
        lease.expiry = now + seconds
        self._expiry_queue.push(lease.id, lease.expiry)
        self._schedule_checkpoint(lease, now)

    def _schedule_checkpoint(self, lease: Lease, now: float) -> None:
        """Schedule the lease's next checkpoint, unless the lease would expire first."""
        interval = self.options.checkpoint_interval_seconds
        if lease.expiry is not None and lease.expiry - now > interval:
            self._checkpoint_queue.push(lease.id, now + interval)
        else:
            self._checkpoint_queue.remove(lease.id)

    def _has_expired(self, lease: Lease, now: float) -> bool:
        """Return whether a lease's timer has run out."""
        return lease.expiry is not None and lease.expiry <= now and not self.is_provisional
