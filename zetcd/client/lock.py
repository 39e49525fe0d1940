"""Locks, elections and lease sessions for the synchronous client.

A `LeaseSession` renews its lease in a background thread using a separate client, so that renewals can fail over even
while the application's writes are blocked on an unresponsive member. A process that is paused for longer than the TTL
loses its locks without noticing. A lock holder must therefore monitor `LeaseSession.lost` and pass the fencing token to
the protected resource.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from typing import Final, Self

from zetcd.client import recipe
from zetcd.client.arguments import as_bytes, as_seconds, check_function
from zetcd.client.caller import Caller
from zetcd.client.calls import Calls
from zetcd.client.claims import CLEAN_UP_SECONDS, Claim, Claims, Holding, LeaseClock, is_stale
from zetcd.client.clean_up import clean_up
from zetcd.client.client import Client
from zetcd.client.forks import wait_in_process
from zetcd.client.log import FailureLog, logging_failure
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE, starting_at
from zetcd.client.recipe import Contender, Ownership
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import DeadlineExceeded, InvalidArgument, LeaseNotFound, ZetcdError
from zetcd.messages.kv import KeyValue

#: How often a thread checks for lease loss while it is waiting for a lock held by another thread.
_CHECK_SECONDS: Final = 0.2
#: The minimum time allowed for confirming a nested acquisition, so that ``acquire(0)`` can succeed.
_CONFIRM_SECONDS: Final = 1.0


class _SecondClient:
    """A separate connection that uses the same credentials as the application's client."""

    def __init__(
        self, first: Client, timeout: float | None = None, *, reuses_token: bool = False
    ) -> None:
        self._first = first
        self._reuses_token = reuses_token
        self._timeout = timeout
        self._options = first._login_options
        self._client: Client | None = None
        # Read the key files now, because they may be gone by the first request.
        with logging_failure("open a second connection"):
            self.current()

    def current(self) -> Client:
        """Return the secondary client, creating it if there is none or the application has logged in again."""
        options = self._first._login_options
        if self._client is None or options is not self._options:
            token = self._first._session._login.token if self._reuses_token else ""
            nearest = starting_at(options, self._first.endpoint)
            client = Client(options=nearest, timeout=self._timeout, token=token)
            self.close()
            self._client = client._sharing_members(self._first)
            self._options = options
        return self._client

    def close(self) -> None:
        if self._client is not None:
            self._client.close()


class LeaseSession:
    """A lease that is kept alive for as long as this process is running and can reach the cluster."""

    def __init__(
        self,
        client: Client,
        ttl: int = 60,
        lease_id: LeaseID = 0,
        *,
        on_lost: Callable[[], None] | None = None,
    ) -> None:
        """Grant a lease with a TTL of ``ttl`` seconds, or adopt the lease ``lease_id``, and keep it alive.

        ``on_lost`` is called once from the renewal thread if the lease is lost for any reason other than a call to
        `close`.
        """
        if on_lost is not None:
            check_function("on_lost", on_lost)
        self._client = client
        begun = time.monotonic()
        if lease_id:
            renewal = client.keep_alive_once(lease_id)
            self.lease_id = renewal.id
            self.ttl = renewal.ttl
        else:
            grant = client.lease_grant(ttl)
            self.lease_id = grant.id
            self.ttl = grant.ttl
        if is_stale(begun, self.ttl):
            with contextlib.suppress(ZetcdError):
                asked = time.monotonic()
                client.keep_alive_once(self.lease_id)
                begun = asked
        #: Set when the lease expires. Any lock or leadership held through the lease is lost at that point.
        self.lost = threading.Event()
        self._on_lost = on_lost
        self._clock = client._lease_clocks[self.lease_id] = LeaseClock(begun + self.ttl)
        self._claims = Claims(self.lease_id, threading.Lock, self._clock, client._session.fence)
        self._is_closed = False
        #: Held from the moment that the cleanup thread starts, so that there is only one.
        self._has_cleaner = threading.Lock()
        self._closing = threading.Event()
        self._thread = threading.Thread(
            target=self._renew, name=f"zetcd-lease-{self.lease_id:x}", daemon=True
        )
        self._thread.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def is_lost(self) -> bool:
        """Whether the session has been closed or its lease may have expired."""
        return self._clock.is_lost

    @property
    def seconds_left(self) -> float:
        """How long the lease is certain to last without another renewal."""
        return self._clock.seconds_left

    def close(self) -> None:
        """Revoke the lease, deleting all keys attached to it."""
        if self._is_closed or self._clock.owner.is_parent:
            return
        self._closing.set()
        self._clock.mark_lost()
        if not self.lost.is_set():
            clean_up(self._client, self._revoke)
        self.orphan()

    def _revoke(self, client: Calls) -> None:
        with contextlib.suppress(LeaseNotFound):
            client.lease_revoke(self.lease_id)
        self._clock.mark_gone()

    def orphan(self) -> None:
        """Stop renewing the lease without revoking it, so that it expires after its TTL."""
        if self._clock.owner.is_parent:
            return
        self._is_closed = True
        self._closing.set()
        if self._thread is not threading.current_thread():
            self._thread.join()

    def _renew(self) -> None:
        # Keep the timeout short, so that a renewal request cannot outlast the lease.
        timeout = max(self.ttl * RENEW_SHARE, 0.1)
        # Reuse the token, because another login can take longer than the lease lasts.
        with contextlib.closing(_SecondClient(self._client, timeout, reuses_token=True)) as second:
            pause = self._clock.next_pause(self.ttl)
            try:
                while not self._clock.is_lost and not wait_in_process(self._closing, pause):
                    pause = self._renew_once(second)
                    if self._claims.to_clean():
                        self._start_cleaner()  # The process may have had no thread to spare earlier.
            finally:
                self._report_loss()

    def _renew_once(self, second: _SecondClient) -> float:
        """Try to renew the lease, and return the pause before the next attempt."""
        begun = time.monotonic()
        try:
            self._clock.check()
            renewal = second.current().keep_alive_once(self.lease_id)
            self._clock.renewed(begun + renewal.ttl)
        except LeaseNotFound:
            self._clock.mark_gone()
        except Exception as error:  # noqa: BLE001 - any cause may pass before the lease expires
            self._clock.renewal_failed(self.lease_id, error)
            return RENEW_RETRY_SECONDS
        return self.ttl * RENEW_SHARE

    def _report_loss(self) -> None:
        if self._closing.is_set() or self._clock.owner.is_parent:
            return
        self._clock.mark_lost()
        self._clock.log_loss(self.lease_id)
        self.lost.set()
        if self._on_lost is not None:
            self._on_lost()

    def _end(self, claim: Claim[threading.Lock]) -> None:
        """Finish a lock or election attempt. Any leftover key is deleted in the background."""
        self._claims.end(claim)
        if claim.needs_clean_up:
            self._start_cleaner()

    def _start_cleaner(self) -> None:
        if self._has_cleaner.acquire(blocking=False):
            name = f"zetcd-clean-up-{self.lease_id:x}"
            try:
                threading.Thread(target=self._clean_up, name=name, daemon=True).start()
            except RuntimeError:
                self._has_cleaner.release()

    def _clean_up(self) -> None:
        failures = FailureLog("deleting abandoned lock keys")
        # This client logs in afresh, because a stale token may be what left the key behind.
        with contextlib.closing(_SecondClient(self._client)) as second:
            while not self._closing.is_set() and not self._clock.is_lost:
                with failures.attempt():
                    self._delete_leftovers(second.current())
                wait_in_process(self._closing, CLEAN_UP_SECONDS)

    def _delete_leftovers(self, client: Client) -> None:
        for claim in client.run(self._claims.find_leftovers()):
            if claim.mutex.acquire(blocking=False):
                try:
                    client.run(claim.clean_up())
                except ZetcdError as error:
                    claim.failures.record(error)
                finally:
                    claim.mutex.release()


class _Contender(Holding[threading.Lock]):
    """Base class that implements acquiring and releasing for both locks and elections."""

    def __init__(self, session: LeaseSession, name: bytes | str) -> None:
        """Create a contender for the lock or election called ``name``, using the lease from ``session``."""
        super().__init__(Contender(as_bytes("name", name), session.lease_id), session._clock)
        self._session = session

    def _acquire(self, value: bytes, timeout: float | None, *, waits: bool) -> bool:
        session, deadline = self._session, time.monotonic() + as_seconds(timeout)
        self._clock.check()
        caller = self._caller()
        if self._is_in_block(caller):
            return self._nest(caller, self._find_key(timeout), waits=waits)
        claim = self._take_from(caller) or self._take_claim(caller, deadline, waits=waits)
        if claim is None:
            return False
        left = deadline - time.monotonic()
        try:
            own = session._client.run(claim.acquire(value, waits=waits), left)
        except BaseException:
            try:
                self._leave(claim)
            except ZetcdError as error:
                claim.failures.record(error)
            raise
        if own is None:
            self._leave(claim)
            return False
        self._hold(caller, claim, own)
        return True

    def _find_key(self, timeout: float | None) -> Revision:
        client = self._session._client
        if timeout is None:
            return client.run(recipe.find_own(self._contender))
        found = client.get(self._key, timeout=max(timeout, _CONFIRM_SECONDS)).kvs
        return found[0].create_revision if found else 0

    def _take_claim(
        self, caller: Caller, deadline: float, *, waits: bool
    ) -> Claim[threading.Lock] | None:
        """Wait until no other caller or cleanup is using the claim, then return it with its mutex held.

        If ``waits`` is false and the claim is held by another acquisition attempt, return None.
        """
        claim = self._session._claims.begin(self._name)
        is_taken = False
        try:
            while True:
                self._session._claims.record_refusal(self._name)
                if not waits and claim.caller is not None:
                    return None
                self._refuse_deadlock(claim.caller)
                left = max(deadline - time.monotonic(), 0)
                if is_taken := claim.mutex.acquire(timeout=min(left, _CHECK_SECONDS)):
                    claim.caller = caller
                    return claim
                self._clock.check()
                if not left:
                    raise DeadlineExceeded(
                        "the key from the previous attempt is still being deleted"
                        if claim.caller is None
                        else "another caller is already holding or waiting for this lock or leader role"
                    )
        finally:
            if not is_taken:
                self._session._end(claim)

    def _refuse_deadlock(self, holder: Caller | None) -> None:
        if holder is not None and holder.is_current:
            raise InvalidArgument(
                f"the lock {self._name!r} is already held through this lease; release the lock first"
            )
        if holder is not None and holder.is_behind_event_loop:
            raise InvalidArgument(
                f"the lock {self._name!r} is held by another caller on this event loop's thread, "
                "so waiting would block both; use AsyncLock or AsyncElection in tasks"
            )

    def _leave(self, claim: Claim[threading.Lock]) -> None:
        try:
            if claim.abandon():
                self._session._client.run(claim.clean_up())
        finally:
            claim.caller = None
            claim.mutex.release()
            self._session._end(claim)

    def _release(self) -> None:
        claim, own = self._record_release()
        if claim is not None:
            self._leave(claim)
        elif own is not None and not self._clock.is_gone:
            # Retry a release that failed earlier. This is safe because any later acquisition has a different create
            # revision.
            self._session._client.run(recipe.release(own))
        self._forget(own)


class Lock(_Contender):
    """A named distributed lock, which can be used as a context manager."""

    def acquire(self, timeout: float | None = None) -> bool:
        """Acquire the lock, waiting up to ``timeout`` seconds for the current owner to release it. Always return True.

        Individual requests to the cluster use the client's default timeout. Inside the caller's own block, the only
        request uses ``timeout``, or one second if that is longer.

        Raises:
            DeadlineExceeded: the lock did not become available in time.
            InvalidArgument: the caller already holds the lock through another object that uses the same lease.
            SessionExpired: the lease expired while waiting, or the key was deleted inside the caller's block.
        """
        return self._acquire(b"", timeout, waits=True)

    def try_acquire(self) -> bool:
        """Acquire the lock if it is free, and return whether it was acquired."""
        return self._acquire(b"", None, waits=False)

    def release(self) -> None:
        """Release the lock.

        If the request fails, the lock is still considered released, and its key is deleted in the background.
        """
        self._release()

    def __enter__(self) -> Self:
        self.acquire()
        self._open_block()
        return self

    def __exit__(self, *_: object) -> None:
        if self._close_block():
            self.release()


@contextlib.contextmanager
def held_lock(client: Client, name: bytes, ttl: int, timeout: float) -> Iterator[Lock]:
    """Hold a lock with a lease of its own. See `Client.lock`."""
    with LeaseSession(client, ttl) as session:
        lock = Lock(session, name)
        lock.acquire(timeout)
        # The block never ends, because revoking the lease deletes the key too.
        lock._open_block()
        yield lock


class Election(_Contender):
    """A leader election. All candidates that use the same election name compete with each other."""

    def campaign(self, value: bytes | str, timeout: float | None = None) -> None:
        """Wait until this candidate is elected, and publish ``value`` to observers.

        Raises:
            DeadlineExceeded: this candidate was not elected in time.
            InvalidArgument: the caller is already the leader through another object that uses the same lease.
            SessionExpired: the lease expired while waiting.
        """
        self._acquire(as_bytes("value", value), timeout, waits=True)

    def proclaim(self, value: bytes | str) -> None:
        """Update the leader's published value without holding a new election.

        Raises:
            ElectionNotLeader: this candidate is not the leader.
        """
        self._clock.check_process()
        value = as_bytes("value", value)
        own = Ownership(self.key, self.fencing_token or -1)
        self._session._client.run(recipe.proclaim(own, value, self._session.lease_id))

    def resign(self) -> None:
        """Give up leadership, so that the next candidate is elected."""
        self._release()

    def leader(self) -> KeyValue:
        """Return the leader's key.

        Raises:
            ElectionNoLeader: the election has no leader.
        """
        return self._session._client.run(recipe.find_leader(self._name))

    def observe(self) -> Iterator[KeyValue]:
        """Yield the current leader's key, and yield again whenever the leader or its value changes."""
        return observe(self._session._client, self._name)


def observe(client: Client, name: bytes | str) -> Iterator[KeyValue]:
    """Yield the leader's key initially and on every change, without joining the election."""
    for step in client.observe(recipe.observe(as_bytes("name", name))):
        yield step.kv


__all__ = ["Election", "LeaseSession", "Lock", "observe"]
