"""Identifies and authorizes the caller of each request when authentication is enabled.

    request ──► `Authorizer` ──► it may proceed  → the way that its kind takes (`RequestPipeline`)
                        └─► it is refused   → everything that is committed now gets applied first: this
                                              member may be behind. Then `Authorizer` authorizes it again
                                              (`ReadinessGate`)

A gateway may not know yet that authentication has been enabled. In that case, it proposes writes without a user, and
the apply actor rejects them. `resubmit` resubmits these requests.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from zetcd.errors import LimitReached, UserEmpty, ZetcdError
from zetcd.gateway.admission import checks
from zetcd.gateway.admission.gate import ReadinessGate, unconfirmed_error
from zetcd.gateway.auth.authorizer import Authorizer, CallerCallback
from zetcd.gateway.auth.budgets import Budgets
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.auth.limits import IsConnected, Limits, OpenWatches
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Credentials, Pending, Replies, as_safe_to_retry
from zetcd.messages.auth import Caller, UserAddRequest
from zetcd.messages.base import Message
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, TxnRequest
from zetcd.messages.watch import WatchCreateRequest


class AuthInterceptor:
    """Admits or rejects a gateway's requests, as described in the module docstring."""

    def __init__(  # noqa: PLR0913 - its collaborators
        self,
        options: GatewayOptions,
        replies: Replies,
        gate: ReadinessGate,
        submit: Callable[[Pending], None],
        proceed: Callable[[Pending], None],
        *,
        watches: OpenWatches,
        is_connected: IsConnected,
    ) -> None:
        """Set up admission control. No store or leader is known initially.

        Args:
            options: the gateway's options.
            replies: used to send the errors for rejected requests.
            gate: confirms rejections that may be based on stale state.
            submit: resubmits a request.
            proceed: continues processing a request once its caller has been identified.
            watches: yields the watches that count toward limits.
            is_connected: returns whether a tracked connection is still open.
        """
        self._options = options
        self._replies = replies
        self._gate = gate
        self._submit = submit
        self._proceed = proceed
        self.identity = Authenticator(options.tokens, options.wall_seconds)
        self.authorizer = Authorizer(self.identity, gate)
        self.limits = Limits(
            self.identity,
            self.authorizer,
            replies,
            Budgets(options.limits),
            watches=watches,
            is_connected=is_connected,
        )
        options.failures.user_of = self.identity.user_of
        if options.audit is not None:
            options.audit.user_of = self.identity.user_of

    def check_permission(self, pending: Pending) -> None:
        """Admit or reject a request. A rejection may be delayed until this member has caught up."""
        then = partial(self._on_authorization, pending)
        self.authorizer.authorize_request(
            pending.credentials, pending.request, pending.started, then
        )

    def authorize(
        self,
        credentials: Credentials,
        request: Message,
        now: float,
        then: CallerCallback,
        *,
        call: int = 0,
        connection: int = 0,
    ) -> None:
        """Authorize a watch, record the result in the audit log, and pass the caller or the error to ``then``."""
        audit = self._options.audit
        if audit is not None:
            then = partial(audit.record_authorization, (call, credentials, request), then)
        if self.limits.is_active and type(request) is WatchCreateRequest:
            then = partial(self._limit_watch, (request, connection), now, then)
        if self.identity.is_enabled:
            then = partial(self._log_refusal, call, credentials, now, then)
        self.authorizer.authorize_request(credentials, request, now, then)

    def _log_refusal(
        self,
        call: int,
        credentials: Credentials,
        now: float,
        then: CallerCallback,
        verdict: Caller | ZetcdError,
    ) -> None:
        if isinstance(verdict, ZetcdError):
            self._options.failures.refused(call, credentials, verdict, now)
        then(verdict)

    def _limit_watch(
        self,
        requested: tuple[WatchCreateRequest, int],
        now: float,
        then: CallerCallback,
        verdict: Caller | ZetcdError,
    ) -> None:
        """Reject an authorized watch if it would exceed a watch limit or connection limit."""
        refusal = None
        if isinstance(verdict, Caller):
            refusal = self.limits.refusal_of_watch(verdict.user, requested[0], now, requested[1])
        if isinstance(refusal, LimitReached):
            again = partial(self._recheck_watch_limits, (requested, now, verdict), refusal, then)
            self._gate.confirm_refusal(now, again)
        else:
            then(verdict if refusal is None else refusal)

    def _recheck_watch_limits(
        self,
        requested: tuple[tuple[WatchCreateRequest, int], float, Caller | ZetcdError],
        refusal: ZetcdError,
        then: CallerCallback,
        is_confirmed: bool,
    ) -> None:
        """Recheck the watch limits after this member has caught up, in case they have been raised."""
        (request, connection), now, caller = requested
        if is_confirmed and isinstance(caller, Caller):
            then(self.limits.refusal_of_watch(caller.user, request, now, connection) or caller)
        else:
            then(unconfirmed_error(refusal))

    def resubmit(self, pending: Pending) -> None:
        """Resubmit a request that had no user and was therefore rejected by the apply actor.

        Authentication may have been enabled just before the request was applied.
        """
        pending.is_proposed = False
        self._gate.run(self._resubmit, pending)

    def _resubmit(self, pending: Pending) -> None:
        self.authorizer.reload()
        # A new user's password is cleared from the request after hashing, so resubmitting the request would hash an
        # empty password.
        request = pending.request
        is_hashed = type(request) is UserAddRequest and request.password_hash
        if is_hashed or not self.identity.is_enabled:
            raise UserEmpty
        self._submit(pending)

    def _on_authorization(self, pending: Pending, verdict: Caller | ZetcdError) -> None:
        """Continue processing a request or reject it, depending on the authorization result."""
        if not pending.is_open:
            return
        if isinstance(verdict, Caller):
            pending.caller = verdict
            self._gate.run(self._proceed, pending)
            return
        try:
            self._validate_arguments(pending.request)
        except ZetcdError as error:
            verdict = error
        self._replies.fail(pending, as_safe_to_retry(verdict))

    def _validate_arguments(self, request: Message) -> None:
        """Validate a request's arguments. etcd does this before it checks permissions."""
        if type(request) is PutRequest:
            checks.check_put(request)
        elif type(request) is TxnRequest:
            limits = self._options
            checks.check_txn(request, limits.txn_ops_max, limits.limits.txn_depth_max)
        elif type(request) is DeleteRangeRequest:
            checks.check_request(request)
