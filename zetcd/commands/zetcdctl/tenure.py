"""Tracks for how long a lock or leadership is certain to be held."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from typing import Final

from zetcd.client import Client, Election, LeaseSession, Lock
from zetcd.commands.zetcdctl.job_guard import Deadlines
from zetcd.errors import ZetcdError
from zetcd.messages.kv import EventType, RangeResponse

#: The shares of the TTL that are left when a job gets SIGTERM and SIGKILL. A renewal is due when two thirds are left,
#: so a job outlasts an outage of half the TTL.
_TERMINATE_SHARE: Final = 1 / 6
_KILL_SHARE: Final = 1 / 20
#: The longest time between the two signals if the lock is already gone.
_GRACE_SECONDS_MAX: Final = 10.0
_RETRY_SECONDS: Final = 0.5


class Tenure:
    """Watches a holder's key and lease. A renewal shows a revoked lease late, and a deleted key never."""

    def __init__(self, client: Client, session: LeaseSession, holder: Lock | Election) -> None:
        """Start watching, until the session or the client is closed."""
        self._client = client
        self._session = session
        self.key = holder.key
        self.token = holder.fencing_token
        self.is_deleted = False
        threading.Thread(target=self._watch, daemon=True).start()

    @property
    def is_lost(self) -> bool:
        return self.is_deleted or self._session.is_lost

    def deadlines(self) -> Deadlines:
        """Return when a job must be stopped, unless the lease is renewed."""
        now, ttl = time.monotonic(), self._session.ttl
        expiry = now + self._session.seconds_left
        if self.is_lost:
            return Deadlines(now, now + min(ttl * _TERMINATE_SHARE, _GRACE_SECONDS_MAX))
        return Deadlines(expiry - ttl * _TERMINATE_SHARE, expiry - ttl * _KILL_SHARE)

    def read_key(self, timeout: float | None = None) -> RangeResponse:
        """Read the key, which brings `is_lost` up to date."""
        response = self._client.get(self.key, timeout=timeout)
        if [each.create_revision for each in response.kvs] != [self.token]:
            self.is_deleted = True
        return response

    def _watch(self) -> None:
        while not (self.is_lost or self._client.is_closed):
            with suppress(ZetcdError):
                start = self.read_key().header.revision + 1
                with self._client.watch(self.key, start_revision=start) as watch:
                    if any(each.type == EventType.DELETE for each in watch.events()):
                        self.is_deleted = True
            time.sleep(_RETRY_SECONDS)
