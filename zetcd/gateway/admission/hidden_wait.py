"""Holds the requests that would read a hidden key until it is gone (see docs/internals/serving.md).

Invariants
    - A request is held before it has any effect, so every error from here is safe to retry.
    - Requests for hidden keys take at most a quarter of a gateway's or a session's capacity. Further ones fail at once.
    - No request fails for lack of room while it only waits for the search, which every cluster runs.
"""

from math import ceil, inf
from typing import Final, NamedTuple

from zetcd.core.lease.lessor import HIDING_TTL_SECONDS_MAX, LessorOptions
from zetcd.core.mvcc.backend import Backend, ReadTransaction
from zetcd.errors import KeyHidden, NoLeader, ZetcdError
from zetcd.gateway.admission.gate import ReadinessGate, Step, requirement_of
from zetcd.gateway.admission.hidden_keys import Hidden, HiddenKeys, hidden_at
from zetcd.gateway.admission.revealed import revealed_by
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import INTERNAL_CREDENTIALS, Pending, Replies
from zetcd.health.serving import Requirement
from zetcd.messages.node import LeaderInfo

#: How often the held requests are checked. The apply actor does not tell a gateway which keys have expired.
POLL_SECONDS: Final = 0.1
#: A request fails this long before its client's deadline, so that the client still learns the reason.
ANSWER_SECONDS: Final = 0.25
#: The longest wait. Only a cluster that lacks or changes its leader keeps a key hidden for longer.
WAIT_SECONDS_MAX: Final = 1.5 * HIDING_TTL_SECONDS_MAX
_HELD_MAX: Final = 1_024
_HELD_BYTES_MAX: Final = 4 * 1024 * 1024
_EXPIRATIONS_PER_SECOND: Final[int] = LessorOptions().expirations_per_second_max


class _Held(NamedTuple):
    """A request that waits, with the step that checks it again."""

    pending: Pending
    step: Step
    hidden: Hidden


class HiddenWait:
    """Keeps a gateway's clients from reading hidden keys."""

    def __init__(self, options: GatewayOptions, replies: Replies, gate: ReadinessGate) -> None:
        self._options = options
        self._replies = replies
        self._gate = gate
        self._state = gate.serving_state
        limits = options.limits
        capacity = min(limits.pending_requests_max, limits.session_requests_max)
        self._held_max = min(_HELD_MAX, max(1, capacity // 4))
        self._backend: Backend | None = None
        #: None if the store has no hidden keys.
        self._keys: HiddenKeys | None = HiddenKeys()
        self._record = self._state.record
        self._held: list[_Held] = []
        self._held_bytes = 0
        self._poll_at = 0.0
        self._term = 0
        #: When the leases' timers last began again, as far as this gateway has seen. None stands for just now.
        self._timed_from: float | None = None

    @property
    def is_active(self) -> bool:
        """Whether requests have to be checked. A forced promotion hides keys while the gateway runs."""
        return self._keys is not None or self._record is not self._state.record

    def set_backend(self, backend: Backend | None) -> None:
        self._backend = backend
        if backend is not None:
            self._keys = HiddenKeys()

    def record_leader(self, info: LeaderInfo, now: float) -> None:
        if info.leader and info.term != self._term:
            self._term = info.term
            self._timed_from = now

    def _current_keys(self) -> HiddenKeys | None:
        if self._record is not self._state.record:
            self._record = self._state.record
            self._timed_from = None
            if self._record.is_forced:
                self._keys = HiddenKeys()
        return self._keys

    def _readable_store(self) -> Backend | None:
        return self._backend if self._state.obstacle(Requirement.READING) is None else None

    # --- requests ---------------------------------------------------------------------------------

    def try_hold_write(self, pending: Pending, step: Step) -> bool:
        """Like `try_hold`, for a write. A stale store may lack the hidden keys, so it waits for a current one."""
        if self._current_keys() is None or not revealed_by(pending.request):
            return False
        backend = self._readable_store()
        if backend is None:
            self._gate.admit_request(Requirement.READING, pending, step)
            return True
        with backend.read() as transaction:
            return self.try_hold(pending, step, transaction, pending.started)

    def try_hold(
        self, pending: Pending, step: Step, transaction: ReadTransaction, now: float
    ) -> bool:
        """Hold a request if it reads a hidden key, and return whether it does. ``step`` is run when the key is gone.

        Raises:
            KeyHidden, NoLeader: the request cannot wait.
        """
        keys, read = self._current_keys(), revealed_by(pending.request)
        if keys is None or not read or pending.credentials is INTERNAL_CREDENTIALS:
            return False
        hidden = keys.first_among(transaction, read)
        if hidden is None:
            return False
        is_full = len(self._held) >= self._held_max or self._held_bytes >= _HELD_BYTES_MAX
        if refusal := self._refusal(pending, hidden, now, is_full=is_full):
            raise refusal
        self._hold(_Held(pending, step, hidden), now)
        return True

    def _hold(self, held: _Held, now: float) -> None:
        pending = held.pending
        pending.timing = None
        self._held.append(held)
        self._held_bytes += pending.body_bytes
        # The request keeps its whole timeout for the time after the wait.
        deadline = now + self._options.request_timeout_seconds
        pending.deadline = max(pending.deadline, min(deadline, pending.client_deadline or deadline))

    def _refusal(
        self, pending: Pending, hidden: Hidden, now: float, *, is_full: bool = False
    ) -> ZetcdError | None:
        """Return the error for a request that cannot wait any longer."""
        state, must_end = self._state, now >= pending.started + WAIT_SECONDS_MAX
        if hidden.ttl:
            is_cut_off = self._gate.leader_absence.has_timed_out
            if is_cut_off and state.waits_for_leader(requirement_of(pending.request)):
                # A client stays at this member while it has a write here, and `KeyHidden` is no reason to leave.
                return NoLeader()
            must_end |= is_full or now >= (pending.client_deadline or inf) - ANSWER_SECONDS
        return self._error(hidden, now) if must_end or state.is_stopping else None

    def _error(self, hidden: Hidden, now: float) -> KeyHidden:
        if not hidden.ttl:
            return KeyHidden("this member is still looking for such keys; try again")
        lease = f"{hidden.lease:016x}"
        seconds = self._seconds_left(hidden.ttl, now)
        if self._state.record.is_standby:
            return KeyHidden(f"lease {lease} is from before the source's recovery, and ends there")
        when = (
            f"in about {seconds} s" if self._state.info.leader else f"{seconds} s after an election"
        )
        return KeyHidden(
            f"lease {lease} is from before the recovery, and expires {when}; try again then, or if its holder has "
            f"stopped, run: zetcdctl lease revoke {'-- ' * (hidden.lease < 0)}{lease}"
        )

    def _seconds_left(self, ttl: int, now: float) -> int:
        """Estimate when a lease expires. Only the leader knows, but each new leader starts the whole TTL again."""
        is_running = self._state.info.leader and not self._state.record.is_standby
        passed = now - self._timed_from if is_running and self._timed_from is not None else 0.0
        queued = 0 if self._keys is None else self._keys.leases_count // _EXPIRATIONS_PER_SECOND
        return max(1, ceil(ttl + self._options.election_timeout_seconds - passed)) + queued

    def seconds_left(self, now: float) -> int:
        """Return for about how long some key stays hidden, or 0 if none is."""
        ttl = 0 if self._keys is None else self._keys.longest_ttl
        return self._seconds_left(ttl, now) if ttl else 0

    # --- once per event loop iteration ------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Continue the search, and resume or fail the held requests that are due."""
        if not (self.is_active or self._held):
            return
        keys, backend = self._current_keys(), self._readable_store()
        if self._timed_from is None:
            self._timed_from = now
        is_due = now >= self._poll_at
        if keys is not None and backend is not None and (is_due or keys.is_searching):
            was_searching = keys.is_searching
            with backend.read() as transaction:
                keys.advance(transaction)
            is_due |= was_searching and not keys.is_searching
            if not (keys.is_searching or keys.longest_ttl):
                self._keys = None
        if is_due:
            self._poll_at = now + POLL_SECONDS
            self._poll(backend, now)

    def _poll(self, backend: Backend | None, now: float) -> None:
        waiting = [each for each in self._held if each.pending.is_open]
        self._held = []
        self._held_bytes = 0
        are_free = [self._keys is None] * len(waiting)
        if waiting and backend is not None and self._keys is not None:
            with backend.read() as transaction:
                are_free = [self._may_go_on(transaction, each.hidden) for each in waiting]
        for held, is_free in zip(waiting, are_free, strict=True):
            pending = held.pending
            if is_free:
                # The later stages measure their time limits from here.
                pending.started = now
                self._gate.run(held.step, pending)
            elif refusal := self._refusal(pending, held.hidden, now):
                self._replies.fail(pending, refusal)
            else:
                self._hold(held, now)

    def _may_go_on(self, transaction: ReadTransaction, hidden: Hidden) -> bool:
        if hidden.place:
            return hidden_at(transaction, hidden.place, hidden.lease) is None
        return self._keys is not None and not self._keys.is_searching

    def wake_at(self) -> float:
        if self._keys is not None and self._readable_store() is not None:
            return 0.0 if self._keys.is_searching else self._poll_at
        return self._poll_at if self._held else inf
