"""Admits, delays or rejects each request according to the rules in `zetcd.health.serving`.

This member's store may be stale, so the gate also rechecks any rejection that depends on the store's contents:

    refused ──► read round ──► the read index is applied ──► the step is retried; this result is final
                    └─► no leader, or timed out ──► `Unhealthy`: the client retries, possibly elsewhere

Invariant: each waiter's callback is invoked exactly once, no later than its deadline. The exception is a status call
that waits for a rebuild, which is dropped within a second of being closed.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, cast

from zetcd.api.calls import CALLS, AuthStage, Route, is_status, kinds_with
from zetcd.common.defects import Defects
from zetcd.core.mvcc.validation import is_read_only, is_serializable
from zetcd.errors import (
    AuthOldRevision,
    BadLeaderTransferee,
    FutureRev,
    InvalidAuthToken,
    LimitReached,
    NoSpace,
    NotCapable,
    PermissionDenied,
    Unhealthy,
    UserEmpty,
    UserNotFound,
    ZetcdError,
)
from zetcd.gateway.admission.leader_absence import LeaderAbsence
from zetcd.gateway.pending import (
    INTERNAL_CREDENTIALS,
    Credentials,
    Pending,
    Replies,
    as_safe_to_retry,
)
from zetcd.gateway.reads.read_rounds import ReadRounds
from zetcd.gateway.transport.grpc.head import Head, is_clientv3
from zetcd.health.serving import Obstacle, Requirement, ServingState
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmAction, AlarmRequest, HashKVRequest
from zetcd.messages.kv import TxnRequest
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseLeasesRequest

#: Errors that depend on the local store or member table and that clients may treat as final. `Compacted` is excluded,
#: because no later entry can bring back a compacted revision.
STATE_DEPENDENT_ERRORS: Final[frozenset[type[ZetcdError]]] = frozenset(
    {
        AuthOldRevision,
        BadLeaderTransferee,
        FutureRev,
        InvalidAuthToken,
        LimitReached,
        NoSpace,
        NotCapable,
        PermissionDenied,
        UserEmpty,
        UserNotFound,
    }
)
#: The gate keeps holding a request for this long after the request's deadline. This gives `Timeouts` time to fail the
#: request first, with etcd's timeout error.
_AFTER_DEADLINE_SECONDS: Final = 1.0
#: Minimum interval between deadline checks, since each check scans all waiters.
_RESOLUTION_SECONDS: Final = 0.02

#: A function that continues processing a request, or raises an error to reject it.
Step = Callable[[Pending], None]
#: A callback that receives None if the request is admitted, or the error if it is rejected.
AdmitCallback = Callable[[ZetcdError | None], None]
#: A callback whose argument indicates whether this member has applied all entries committed before the wait began.
ConfirmCallback = Callable[[bool], None]

_FORWARDED: Final = kinds_with(AuthStage.LATER)
#: The requests that can be served from local state. LeaseLeases is excluded, because it has no serializable option.
_LOCAL: Final = kinds_with(Route.STORE, Route.MAINTENANCE) - {LeaseLeasesRequest}
_FOR_THIS_MEMBER: Final = kinds_with(Route.MAINTENANCE) | {HashKVRequest}
_READS: Final = kinds_with(Route.STORE, Route.LESSOR, Route.LOGIN)


def requirement_of(request: Message) -> Requirement:
    """Return the requirement (`Requirement`) that this member must meet to serve a request."""
    if is_status(request):
        return Requirement.STATUS
    if isinstance(request, TxnRequest) and is_read_only(request):
        return Requirement.LOCAL if is_serializable(request) else Requirement.CURRENT
    if type(request) in _FORWARDED:
        is_renewal = type(request) is LeaseKeepAliveRequest
        return Requirement.RENEWAL if is_renewal else Requirement.FORWARDING
    if isinstance(request, AlarmRequest) and request.action is AlarmAction.GET:
        # `endpoint health` lists alarms, and it must fail on a member that cannot vote or sync.
        return Requirement.CURRENT_AT_VOTER
    is_local = type(request) in _LOCAL and getattr(request, "serializable", True)
    return Requirement.LOCAL if is_local else Requirement.CURRENT


def needs_primary(request: Message) -> bool:
    """Return whether only a primary cluster may serve a request (`Requirement.PRIMARY`)."""
    return (
        not CALLS[type(request)].is_for_standbys
        and requirement_of(request) is not Requirement.LOCAL
    )


def is_for_any_member(request: Message) -> bool:
    """Return whether another member could serve a request equally well (`Requirement.CLIENTS`)."""
    return type(request) not in _FOR_THIS_MEMBER and not is_status(request)


def redirection_need(request: Message) -> Requirement:
    """Return the requirement that decides whether a request is sent away. One about this member stays, like Status."""
    return requirement_of(request) if is_for_any_member(request) else Requirement.STATUS


def can_redirect(pending: Pending) -> bool:
    """Return whether an open client request has had no effect yet, so that the client can retry it."""
    return not (
        pending.is_proposed or pending.parts_bytes or pending.credentials is INTERNAL_CREDENTIALS
    )


def is_balanced_renewal(credentials: Credentials, request: Message) -> bool:
    """Return whether a request is a lease renewal of clientv3, which comes to this member although it knows others.

    zetcd's clients stay with one member, so they come to one that has just started only if they know no other.
    """
    is_renewal = type(request) is LeaseKeepAliveRequest
    return is_renewal and isinstance(credentials, Head) and is_clientv3(credentials)


def can_bypass_writes(request: Message) -> bool:
    """Return whether a request can be served while writes are stalled."""
    if isinstance(request, TxnRequest):
        return is_read_only(request)
    return type(request) in _READS or is_status(request)


class Confirmation(Message, frozen=True):
    """A placeholder request that `ReadinessGate.confirm` uses to wait for a read index."""

    #: Whether the wait continues while the member has no leader.
    awaits_leader: bool = False
    #: Whether the wait ends when the member steps aside, so that the client can try another member.
    can_move: bool = False


class _Waiter:
    """A callback that is deferred until the member can serve the request."""

    def __init__(
        self, need: Requirement, started: float, deadline: float, then: AdmitCallback
    ) -> None:
        self.need = need
        self.started = started
        self.deadline = deadline
        self.then = then
        #: The request, if it waits for a rebuild for as long as it is open.
        self.pending: Pending | None = None


def unconfirmed_error(refusal: ZetcdError) -> ZetcdError:
    """Return the error to send when a rejection could not be confirmed by a quorum."""
    return Unhealthy(
        "this member rejected the request, but could not confirm with a quorum that the rejection is correct: "
        f"{refusal}"
    )


class ReadinessGate:
    """Holds each request until either the member can serve it or a decision to reject it is confirmed."""

    def __init__(
        self,
        replies: Replies,
        rounds: ReadRounds,
        defects: Defects,
        *,
        timeout_seconds: float,
        election_timeout_seconds: float,
        awaits_leader: bool,
    ) -> None:
        """Create a closed gate. If ``awaits_leader`` is set, requests wait for an election instead of failing."""
        self._replies = replies
        self._rounds = rounds
        self._defects = defects
        self._timeout_seconds = timeout_seconds + _AFTER_DEADLINE_SECONDS
        self.awaits_leader = awaits_leader
        #: Rejects a request on a standby. Each gateway overrides this to also make the client reconnect.
        self.send_to_primary: Callable[[Pending, ZetcdError], None] = replies.fail
        #: The time at which `advance` must next be called.
        self.due_at = float("inf")
        self._held: list[_Waiter] = []
        #: The confirmations in progress.
        self._tickets: dict[Pending, Confirmation] = {}
        self.serving_state = ServingState(self._wake_waiters)
        self.leader_absence = LeaderAbsence(election_timeout_seconds)

    @property
    def is_clear(self) -> bool:
        """Whether the member can serve every kind of request. If so, requests skip the gate's other checks."""
        return self.serving_state.is_clear

    @property
    def is_primary(self) -> bool:
        return self.serving_state.is_primary

    def _wake_waiters(self) -> None:
        if self._held or self._tickets:
            self.due_at = 0.0

    # --- admission --------------------------------------------------------------------------------

    def admit(self, need: Requirement, now: float, then: AdmitCallback) -> None:
        """Call ``then`` with None if the member can serve the request, or with an error if it cannot.

        The callback is deferred if the member might be able to serve the request soon.
        """
        self._decide(_Waiter(need, now, now + self._timeout_seconds, then), now)

    def admit_request(self, need: Requirement, pending: Pending, step: Step) -> None:
        """Run ``step`` on a request once the member can serve it, or reject the request."""
        self.admit(need, pending.started, partial(self._on_admitted, pending, step))

    def admit_when_rebuilt(self, pending: Pending, step: Step) -> None:
        """Run ``step`` once the store has been rebuilt. As in etcd, only the client limits the wait."""
        then = partial(self._on_admitted, pending, step)
        held = _Waiter(Requirement.STATUS, pending.started, pending.deadline, then)
        held.pending = pending
        pending.deadline = pending.client_deadline or float("inf")
        self._decide(held, pending.started)

    def _on_admitted(self, pending: Pending, step: Step, refusal: ZetcdError | None) -> None:
        if refusal is not None or self.is_primary or not self.try_redirect(pending, step):
            self._continue(pending, step, refusal)

    def try_redirect(self, pending: Pending, step: Step) -> bool:
        """Intercept a request that only a primary may serve, and return whether it was intercepted.

        If this cluster becomes the primary, an intercepted request is resumed by calling ``step``.
        """
        if pending.credentials is INTERNAL_CREDENTIALS or not needs_primary(pending.request):
            return False
        self.admit(
            Requirement.PRIMARY, pending.started, partial(self._on_role_known, pending, step)
        )
        return True

    def _on_role_known(self, pending: Pending, step: Step, refusal: ZetcdError | None) -> None:
        if refusal is not None and pending.is_open and self.serving_state.record.is_standby:
            self.send_to_primary(pending, refusal)
        else:
            self._continue(pending, step, refusal)

    def _decide(self, held: _Waiter, now: float) -> None:
        obstacle = self.serving_state.obstacle(held.need)
        if obstacle is None and held.pending is not None and self.serving_state.is_rebuilding:
            if held.pending.is_open:
                self._held.append(held)
                self.due_at = min(self.due_at, now + _AFTER_DEADLINE_SECONDS)
        elif obstacle is None:
            held.then(None)
        elif obstacle in (Obstacle.LEARNER, Obstacle.STANDBY):
            # Catch up before rejecting the request, because this learner or standby may already have been promoted.
            then = partial(self._decide_unless_promoted, held, obstacle)
            self.confirm(held.started, held.deadline, then, awaits_leader=self.awaits_leader)
        elif now < held.deadline and self._should_wait(obstacle):
            self._held.append(held)
            self.due_at = min(self.due_at, held.deadline)
        else:
            held.then(as_safe_to_retry(self.serving_state.refusal(obstacle)))

    def _decide_unless_promoted(
        self, held: _Waiter, obstacle: Obstacle, is_confirmed: bool
    ) -> None:
        if self.serving_state.obstacle(held.need) is not obstacle:
            self._decide(held, held.started)
            return
        refusal = self.serving_state.refusal(obstacle)
        held.then(refusal if is_confirmed else unconfirmed_error(refusal))

    def _should_wait(self, obstacle: Obstacle) -> bool:
        info = self.serving_state.info
        if obstacle is Obstacle.NOT_CAUGHT_UP:
            # A member that is not recovering is just waiting for its raft actor to start.
            return bool(info.leader) or self.awaits_leader or not info.is_recovering
        if obstacle is Obstacle.NO_VOTE:
            return self.awaits_leader and not info.leader
        return obstacle in (Obstacle.BEHIND, Obstacle.HELD)

    # --- confirmation -----------------------------------------------------------------------------

    def confirm(
        self,
        now: float,
        deadline: float,
        then: ConfirmCallback,
        *,
        awaits_leader: bool,
        can_move: bool = False,
    ) -> None:
        """Call ``then`` once this member has applied all entries committed so far, or when the wait is abandoned.

        The wait is abandoned at ``deadline``, or earlier as the fields of `Confirmation` describe.
        """
        confirmation = Confirmation(awaits_leader, can_move)
        if not self._can_confirm(confirmation):
            then(False)  # noqa: FBT003
            return
        ticket = Pending(then, 0, confirmation, started=now, deadline=deadline)
        self._tickets[ticket] = confirmation
        self._rounds.add(ticket)
        self.due_at = min(self.due_at, deadline)

    def confirm_refusal(
        self, now: float, then: ConfirmCallback, *, may_wait: bool = True, can_move: bool = False
    ) -> None:
        """Call `confirm` using the request timeout. Wait for an election only if ``may_wait`` is set."""
        awaits_leader, deadline = self.awaits_leader and may_wait, now + self._timeout_seconds
        self.confirm(now, deadline, then, awaits_leader=awaits_leader, can_move=can_move)

    def _can_confirm(self, confirmation: Confirmation) -> bool:
        info = self.serving_state.info
        if confirmation.can_move and self.serving_state.sends_away(Requirement.CURRENT):
            return False
        return not info.contradiction and (confirmation.awaits_leader or bool(info.leader))

    def end(self, ticket: Pending, *, is_confirmed: bool) -> None:
        """Complete a confirmation if it is still pending."""
        if ticket.is_open:
            ticket.is_open = False
            del self._tickets[ticket]
            cast(ConfirmCallback, ticket.owner)(is_confirmed)

    def try_defer(self, pending: Pending, refusal: ZetcdError, step: Step) -> bool:
        """Defer a rejection that may be based on stale state, and retry ``step`` after catching up.

        Return False if the rejection is already final.
        """
        if pending.is_confirmed or type(refusal) not in STATE_DEPENDENT_ERRORS:
            return False
        self.retry_after_catch_up(pending, refusal, step)
        return True

    def retry_after_catch_up(self, pending: Pending, refusal: ZetcdError, step: Step) -> None:
        """Wait for this member to catch up with the leader, then retry the step that rejected the request."""
        then = partial(self._retry, pending, refusal, step)
        can_move = is_balanced_renewal(pending.credentials, pending.request)
        self.confirm_refusal(pending.started, then, can_move=can_move)

    def _retry(self, pending: Pending, refusal: ZetcdError, step: Step, is_confirmed: bool) -> None:
        pending.is_confirmed = is_confirmed
        self._continue(pending, step, None if is_confirmed else unconfirmed_error(refusal))

    def _continue(self, pending: Pending, step: Step, refusal: ZetcdError | None) -> None:
        if refusal is None:
            self.run(step, pending)
        else:
            self._replies.fail(pending, refusal)

    def run(self, step: Step, pending: Pending) -> None:
        """Resume a request by running ``step``. Any error is checked for staleness before it is sent to the client."""
        if not pending.is_open:
            return
        try:
            step(pending)
        except ZetcdError as error:
            if not self.try_defer(pending, error, step):
                self._replies.fail(pending, as_safe_to_retry(error))
        except Exception as error:
            self._replies.fail(pending, self._defects.contain("a request", error))

    # --- once per event loop iteration ------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Invoke the callbacks of waiters that can now be served or have timed out."""
        self.due_at = float("inf")
        waiting, self._held = self._held, []
        for held in waiting:
            self._decide(held, now)
        for ticket, confirmation in list(self._tickets.items()):
            if now >= ticket.deadline or not self._can_confirm(confirmation):
                self.end(ticket, is_confirmed=False)
            else:
                self.due_at = min(self.due_at, ticket.deadline)
        self.due_at = max(self.due_at, now + _RESOLUTION_SECONDS)
