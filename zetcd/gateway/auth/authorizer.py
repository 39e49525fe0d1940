"""Authorizes requests in the gateway when authentication is enabled.

    reads                      authorized in the turn that reads them, by records as new as the keys
    writes                     authorized by apply, at their place in the log; one that this member would refuse
                               neither reaches the log nor counts towards the quota
    keep-alive, time-to-live   authorized by the leader, who knows the keys of a lease
    all else                   authorized here, by what this member has applied

The gateway rejects requests that have no user. This member may be lagging, so a rejection is not final until the member
has applied every entry committed before the request arrived.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from zetcd.api.calls import AuthStage, is_status, kinds_with
from zetcd.common.scalars import LeaseID
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.auth import Permissions
from zetcd.core.mvcc.backend import Backend, ReadTransaction
from zetcd.errors import InvalidAuthToken, Timeout, UserEmpty, ZetcdError
from zetcd.gateway.admission.gate import ReadinessGate, is_balanced_renewal, unconfirmed_error
from zetcd.gateway.auth.identity import ANONYMOUS, Authenticator
from zetcd.gateway.pending import Credentials, as_safe_to_retry
from zetcd.messages.auth import Caller
from zetcd.messages.base import Message
from zetcd.messages.watch import WatchCreateRequest

#: A callback that receives the authorized caller, or the error if the request is rejected.
CallerCallback = Callable[[Caller | ZetcdError], None]

_AUTHORIZED_WHEN_READ: Final = kinds_with(AuthStage.WHEN_READ)
_AUTHORIZED_LATER: Final = kinds_with(AuthStage.LATER)


def _no_keys(_lease: LeaseID) -> Iterable[bytes]:
    return ()


class Authorizer:
    """Authorizes a gateway's requests."""

    def __init__(self, identity: Authenticator, gate: ReadinessGate) -> None:
        self._identity = identity
        self._gate = gate
        self._backend: Backend | None = None
        self._permissions: Permissions | None = None
        #: The auth revision most recently read from the store.
        self.revision = 0
        #: Whether authentication was enabled as of ``revision``.
        self._is_enabled = True
        #: Whether long-running calls, such as watches, need to be reauthorized. The code that reauthorizes them clears
        #: this flag.
        self.has_changed = False

    def set_backend(self, backend: Backend | None) -> None:
        """Set the store from which users and roles are read."""
        self._backend = backend
        self._permissions = None
        self._identity.set_backend(backend)
        self.reload()

    def refresh(self, transaction: ReadTransaction) -> bool:
        """Reload the permissions if they have changed.

        All authorization checks use ``transaction`` until the next call.

        Returns:
            Whether authentication is enabled.
        """
        records = AuthTables(transaction)
        permissions = self._permissions
        if permissions is None:
            permissions = self._permissions = Permissions(records)
        else:
            permissions.refresh(records)
        if permissions.revision != self.revision or permissions.is_enabled != self._is_enabled:
            self.revision = permissions.revision
            self._is_enabled = permissions.is_enabled
            self._identity.refresh(records)
            self.has_changed = True
        return permissions.is_enabled

    def request_recheck(self) -> None:
        """Have the watchers authorized again, as after a change of permissions."""
        self.has_changed = True

    def take_change(self) -> bool:
        """Return whether permissions have changed since the last call."""
        has_changed, self.has_changed = self.has_changed, False
        return has_changed

    def reload(self) -> None:
        """Call `refresh` in a new transaction."""
        if self._backend is not None:
            with self._backend.read() as transaction:
                self.refresh(transaction)

    def check_revoked_keys(self) -> None:
        """Flag long-running calls for reauthorization if a signing key has been withdrawn."""
        if self._identity.check_revoked_keys():
            self.has_changed = True

    # --- requests ---------------------------------------------------------------------------------

    def needs_authorization(self, request: Message) -> bool:
        """Return whether a request must be authorized with `authorize_request` before it is processed."""
        kind = type(request)
        if kind in _AUTHORIZED_WHEN_READ:
            return False
        # The gateway cannot identify users without a store. If the request requires a user, the apply actor will reject
        # it.
        return self._backend is not None or kind not in _AUTHORIZED_LATER

    def authorize_request(
        self, credentials: Credentials, request: Message, now: float, then: CallerCallback
    ) -> None:
        """Authorize a request, and pass either the caller or an error to ``then``.

        A rejection may be delayed until it has been confirmed.
        """
        if not self._identity.is_enabled:
            then(ANONYMOUS)
            return
        try:
            caller = self._admit(credentials, request, now)
        except ZetcdError as refusal:
            decide = partial(self._recheck, (credentials, request, now), refusal, then)
            can_move = is_balanced_renewal(credentials, request)
            self._gate.confirm_refusal(
                now, decide, may_wait=not is_status(request), can_move=can_move
            )
        else:
            then(caller)

    def _recheck(
        self,
        requested: tuple[Credentials, Message, float],
        refusal: ZetcdError,
        then: CallerCallback,
        is_confirmed: bool,
    ) -> None:
        """Recheck a rejected request after applying every entry committed before the request arrived."""
        credentials, request, now = requested
        verdict: Caller | ZetcdError
        if is_confirmed:
            try:
                self.reload()
                verdict = self._admit(credentials, request, now)
            except ZetcdError as error:
                verdict = error
        else:
            # Status requests do not require a quorum, so a rejection is final even if it could not be confirmed.
            verdict = refusal if is_status(request) else unconfirmed_error(refusal)
        then(verdict)

    def caller_of(self, credentials: Credentials, now: float) -> Caller:
        """Identify the caller from a request's credentials.

        Raises:
            InvalidAuthToken: the token is invalid, or depends on entries that this member has not applied yet.
            Timeout: the store is not open.
        """
        if self._backend is None:
            raise as_safe_to_retry(Timeout("the store is not open"))
        caller = self._identity.caller(credentials.token, credentials.common_name, now)
        if caller is None:
            raise InvalidAuthToken
        return caller

    def _admit(self, credentials: Credentials, request: Message, now: float) -> Caller:
        """Return the caller, or raise an error if the local (possibly stale) auth state forbids the request."""
        caller = self.caller_of(credentials, now)
        if type(request) not in _AUTHORIZED_LATER:
            self._authorize(caller, request)
            if type(request) is WatchCreateRequest:
                assert self._permissions is not None
                return self._permissions.watch_owner(caller)
        elif caller.user:
            self._authorize_from_cache(caller, request)
        elif self._identity.is_enabled:
            raise UserEmpty
        return caller

    def is_allowed_locally(self, caller: Caller, request: Message) -> bool:
        """Return whether the local (possibly stale) state permits a request. The final decision is made later."""
        try:
            self._authorize_from_cache(caller, request)
        except ZetcdError:
            return False
        return True

    def _authorize_from_cache(self, caller: Caller, request: Message) -> None:
        """Authorize a request like `_authorize`, but avoid opening a transaction if the user is cached."""
        permissions = self._permissions
        if permissions is not None and permissions.is_cached(caller.user):
            permissions.authorize(caller, request, _no_keys)
        else:
            self._authorize(caller, request)

    def _authorize(self, caller: Caller, request: Message) -> None:
        """Check the caller's permissions against the local state, propagating errors from `Permissions.authorize`."""
        if self._backend is None:
            raise as_safe_to_retry(Timeout("the store is not open"))
        with self._backend.read() as transaction:
            self.refresh(transaction)
            assert self._permissions is not None
            self._permissions.authorize(caller, request, _no_keys)

    def reauthorize(
        self, caller: Caller, credentials: Credentials, request: Message, now: float
    ) -> ZetcdError | None:
        """Reauthorize a running watch, lock or election call against the local state.

        Return an error if the call must stop.

        If the call started while authentication was disabled, the caller is now identified from its credentials.
        """
        try:
            if caller is ANONYMOUS:
                caller = self.caller_of(credentials, now)
            elif self._identity.is_enabled and self._identity.is_revoked(
                credentials.token, caller.user
            ):
                return InvalidAuthToken("the token's signing key was withdrawn")
            self._authorize(caller, request)
        except ZetcdError as refusal:
            return refusal
        return None

    # --- reads --------------------------------------------------------------------------------------

    def readable(self, caller: Caller | None) -> list[tuple[bytes, bytes | None]]:
        """Return the key ranges that a caller is allowed to read, as of the last `refresh` (see `Grants.readable`)."""
        permissions = self._permissions
        if caller is None or permissions is None or not permissions.is_enabled:
            return [(b"\0", None)]
        return permissions.grants_of(caller).readable()

    def authorize_read(
        self, caller: Caller, request: Message, transaction: ReadTransaction
    ) -> None:
        """Raise an error if the caller does not have permission to perform a read.

        Args:
            caller: the user who is performing the read.
            request: the read request, which will be served from ``transaction``.
            transaction: the transaction that was most recently passed to `refresh`.

        Raises:
            ZetcdError: any error raised by `Permissions.authorize`.
        """
        assert self._permissions is not None
        self._permissions.authorize(caller, request, _no_keys)
