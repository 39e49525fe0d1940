"""Gives each lease that ``make-mirror`` meets a twin in the destination, and renews it while the original lives."""

from __future__ import annotations

import math
import time
from collections.abc import Iterable
from dataclasses import dataclass

from zetcd.client import Client
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE
from zetcd.common.scalars import LeaseID
from zetcd.errors import LeaseNotFound, ZetcdError
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)


@dataclass(slots=True)
class _Twin:
    id: LeaseID
    ttl: int
    renew_at: float


class TwinLeases:
    """The twins, by the id of their original. Their own ids are new, because both ends may be one cluster."""

    def __init__(self, source: Client, target: Client) -> None:
        self._source = source
        self._target = target
        self._twins: dict[LeaseID, _Twin] = {}
        #: When `renew` next has work to do, in monotonic seconds.
        self.due_at = math.inf
        #: The living originals whose twins have expired, so that their keys must be copied again.
        self.lapsed: set[LeaseID] = set()

    def of(self, leases: set[LeaseID]) -> dict[LeaseID, LeaseID]:
        """Return the ids of the twins, and grant those that are missing. One whose original is gone expires soon."""
        new = sorted(leases - self._twins.keys())
        grants = []
        for state in self._source.call_many([LeaseTimeToLiveRequest(each) for each in new]):
            if isinstance(state, ZetcdError):
                raise state
            assert isinstance(state, LeaseTimeToLiveResponse)
            grants.append(LeaseGrantRequest(max(state.granted_ttl, 1)))
        begun = time.monotonic()
        for lease, grant in zip(new, self._target.call_many(grants), strict=True):
            if isinstance(grant, ZetcdError):
                raise grant
            assert isinstance(grant, LeaseGrantResponse)
            twin = self._twins[lease] = _Twin(grant.id, grant.ttl, begun + grant.ttl * RENEW_SHARE)
            self.due_at = min(self.due_at, twin.renew_at)
        return {each: self._twins[each].id for each in leases}

    def renew_when_due(self) -> None:
        """If a twin is due, also renew those that are halfway there, because each pass holds up the copying."""
        now = time.monotonic()
        if now >= self.due_at:
            self.renew(
                lease
                for lease, twin in self._twins.items()
                if twin.renew_at - twin.ttl * RENEW_SHARE / 2 <= now
            )

    def renew(self, leases: Iterable[LeaseID]) -> None:
        """Renew the twins whose originals the source confirms, and forget those that have ended on either side."""
        asked, living = list(leases), []
        states = self._source.call_many([LeaseTimeToLiveRequest(each) for each in asked])
        begun = time.monotonic()
        for lease, state in zip(asked, states, strict=True):
            self._twins[lease].renew_at = begun + RENEW_RETRY_SECONDS
            if isinstance(state, LeaseTimeToLiveResponse):
                if state.granted_ttl:
                    living.append(lease)
                else:
                    del self._twins[lease]
        renewals = [LeaseKeepAliveRequest(self._twins[each].id) for each in living]
        for lease, renewal in zip(living, self._target.call_many(renewals), strict=True):
            if isinstance(renewal, LeaseKeepAliveResponse) and renewal.ttl > 0:
                self._twins[lease].renew_at = begun + renewal.ttl * RENEW_SHARE
            elif isinstance(renewal, (LeaseKeepAliveResponse, LeaseNotFound)):
                del self._twins[lease]
                self.lapsed.add(lease)
        earliest = min((each.renew_at for each in self._twins.values()), default=math.inf)
        # The pause gathers many leases into one pass.
        self.due_at = max(earliest, begun + RENEW_RETRY_SECONDS / 2)
