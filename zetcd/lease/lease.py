"""What is known of one lease."""

from __future__ import annotations

from dataclasses import dataclass

from zetcd.scalars import LeaseID


@dataclass(slots=True)
class Lease:
    """One lease. Mutated by the lessor only."""

    id: LeaseID
    #: Seconds a keep-alive gives it.
    granted_ttl: int
    #: Seconds it had left at the last checkpoint, replicated; 0 = none, count from the granted TTL.
    remaining_ttl: int = 0
    #: Monotonic time at which it expires, if it runs here; see ``promotion``.
    expiry: float | None = None
    #: It has expired and its revocation has been handed out; it is never renewed any more.
    is_expiring: bool = False
    #: A checkpoint has been handed out that may still be on its way through the log.
    is_checkpointing: bool = False
    #: The least remaining TTL of those checkpoints; 0 = none.
    checkpointing_ttl: int = 0
    #: It was made for a key, and ends with the last one that it has; replicated.
    ends_with_keys: bool = False
    #: The user that it was granted to; empty = nobody had to log in. Replicated.
    owner: str = ""
    #: The promotion of this member to which ``expiry`` and the three fields after it belong.
    promotion: int = 0

    @property
    def ttl_after_promotion(self) -> int:
        """Seconds that a new leader gives it, before extension."""
        return self.remaining_ttl or self.granted_ttl

    @property
    def assured_ttl(self) -> int:
        """Seconds that a new leader gives it at least, whether or not the checkpoints on their way arrive."""
        return least_ttl(self.ttl_after_promotion, self.checkpointing_ttl)


def least_ttl(one: int, other: int) -> int:
    """Return the lesser of two remaining TTLs, where 0 is none."""
    return min(one, other) if one > 0 and other > 0 else max(one, other, 0)
