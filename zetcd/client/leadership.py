"""The decisions that `zetcd.client.lead` and `zetcd.client.async_lead` share.

Invariants
    - The function is canceled while its lease is still certain to last for the grace period.
    - The key is kept until the function has ended, unless the lease may have expired before.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Generator
from dataclasses import dataclass, field
from typing import Final

from zetcd.client.arguments import as_bytes, as_seconds
from zetcd.client.log import FailureLog, logger
from zetcd.client.recipe import Step, StepResult
from zetcd.client.txn import create_revision
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import (
    Code,
    Compacted,
    InvalidArgument,
    LeaseNotFound,
    RetryClass,
    SessionExpired,
    ZetcdError,
)
from zetcd.messages.kv import Compare
from zetcd.messages.lease import LeaseRevokeRequest

#: The default grace period, as a share of the TTL. A failover can use the rest after a renewal has timed out.
_GRACE_SHARE: Final = 1 / 5
#: The codes of errors that pass without a change to the program: a lost lease, a standby, a quota or an alarm.
_PASSING: Final = (
    Code.NOT_FOUND,
    Code.FAILED_PRECONDITION,
    Code.RESOURCE_EXHAUSTED,
    Code.DATA_LOSS,
)


@dataclass(frozen=True, slots=True)
class Leadership:
    """One term as the leader, which `Client.lead` passes to its function."""

    #: The leader's key.
    key: bytes
    #: A number that is higher in each later term, of any process.
    fencing_token: Revision
    #: Set when the function must end. `AsyncClient.lead` also cancels its task.
    canceled: threading.Event = field(default_factory=threading.Event, compare=False, repr=False)

    def is_owner(self) -> Compare:
        """Return a condition for a transaction, which is true only during this term."""
        return create_revision(self.key) == self.fencing_token


class Candidacy:
    """The arguments of a call to ``lead``, and its reactions to errors."""

    def __init__(
        self, name: bytes | str, value: bytes | str, ttl: int, grace: float | None
    ) -> None:
        self.name = as_bytes("name", name)
        self.value = as_bytes("value", value)
        self.ttl = ttl
        seconds = as_seconds(ttl, field="ttl")
        if not seconds > 0:
            raise InvalidArgument(field="ttl", value=ttl, limit="positive")
        self.grace = as_seconds(grace, seconds * _GRACE_SHARE, "grace")
        if not 0 < self.grace < seconds / 2:
            limit = f"positive and less than half of the TTL ({seconds / 2:g})"
            raise InvalidArgument(field="grace", value=grace, limit=limit)
        #: The lease of the previous campaign, or 0.
        self.old_lease: LeaseID = 0
        self._failures = FailureLog(f"the campaign for {self.name!r}")

    def give_up_lease(self) -> Generator[Step, StepResult]:
        """Revoke a lease that an outage has left behind. Its key would block the election for another TTL."""
        if self.old_lease:
            with contextlib.suppress(LeaseNotFound):
                yield LeaseRevokeRequest(self.old_lease)
            self.old_lease = 0

    def begin_term(self, key: bytes, fencing_token: Revision) -> Leadership:
        self._failures.reset()
        return Leadership(key, fencing_token)

    def survives(self, error: ZetcdError) -> bool:
        """Return whether to try again after ``error``, and log it if so."""
        is_passing = error.code in _PASSING or isinstance(error, Compacted)
        if error.code is Code.UNAUTHENTICATED or (
            error.retry is RetryClass.NEVER and not is_passing
        ):
            return False
        if isinstance(error, SessionExpired):
            self._failures.reset()  # The candidate had a lease, so the earlier failures had passed.
        self._failures.record(error)
        return True

    def end_canceled_term(self, error: BaseException | None, *, is_late: bool) -> None:
        """Log how a function has ended after its cancellation."""
        logger().warning("no longer the leader of %r", self.name, exc_info=error)
        if is_late:
            logger().warning("the lease of %r was lost before its function had ended", self.name)
