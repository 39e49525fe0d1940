"""Authorizes requests by checking them against the caller's permissions."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from zetcd.core.auth import checks
from zetcd.core.auth.checks import KeysOfLease
from zetcd.core.auth.grants import Grants
from zetcd.core.auth.rules import RULES
from zetcd.errors import AuthOldRevision, PermissionDenied, UserEmpty, UserNotFound
from zetcd.messages.auth import AuthState, Caller, Role, User
from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.limits import Limit


class AuthRecords(Protocol):
    """A storage-independent view of the users and roles within one transaction."""

    def state(self) -> AuthState:
        """Return the stored `AuthState`."""
        ...

    def user(self, name: str) -> User | None:
        """Return the named user, or None if there is no such user."""

    def role(self, name: str) -> Role | None:
        """Return the named role, or None if there is no such role."""

    def users(self, first: str = "") -> Iterator[User]:
        """Yield users in name order, starting at ``first``. Do not modify the records while iterating."""
        ...

    def roles(self, first: str = "") -> Iterator[Role]:
        """Yield roles in name order, starting at ``first``. Do not modify the records while iterating."""
        ...

    def limits(self) -> Iterator[Limit]:
        """Yield all user limits and then all prefix limits, each in sorted order.

        Do not modify the records while iterating.
        """
        ...


class WatchOwner(Caller, ConfidentialMessage, frozen=True):
    """The caller of a running watch, who stays logged in for as long as the password is unchanged.

    Only gateways hold these objects. They never reach the log, so they cannot affect the result of an entry.
    """

    #: Secret: the user's password hash when the watch was authorized. It is never empty.
    password_hash: bytes = b""


class Permissions:
    """User permissions as of the last `refresh`, computed lazily for each user.

    Invariant: ``_grants`` matches the records at ``revision``.
    """

    __slots__ = ("_grants", "_records", "is_enabled", "revision")

    def __init__(self, records: AuthRecords) -> None:
        """Load the initial state from ``records`` by calling `refresh`."""
        self._grants: dict[str, Grants] = {}
        #: Whether authentication is enabled. No checks are performed while it is disabled, so callers can test this
        #: flag as a fast path.
        self.is_enabled = False
        #: The auth revision as of the last refresh.
        self.revision = 0
        self._records = records
        self.refresh(records)

    def refresh(self, records: AuthRecords) -> None:
        """Pick up any changes to the auth records. This usually requires only one small read.

        Args:
            records: The current records. They must remain readable for all `authorize` calls until the next refresh.
        """
        state = records.state()
        if state.revision != self.revision:
            self._grants.clear()
        self.is_enabled = state.is_enabled
        self.revision = state.revision
        self._records = records

    def authorize(self, caller: Caller, request: Message, keys_of_lease: KeysOfLease) -> None:
        """Raise an error if the caller does not have permission to make a request.

        Args:
            caller: The user making ``request``.
            request: The client request. Its type determines which check is run; see `zetcd.core.auth.rules`.
            keys_of_lease: A function that looks up the keys attached to a lease, in the same transaction.

        Raises:
            UserEmpty: the caller is not logged in.
            AuthOldRevision: the password has changed since the caller logged in.
            UserNotFound: the request requires admin access and the caller is not a known user.
            PermissionDenied: the caller lacks a required permission.
        """
        if not self.is_enabled:
            return
        check = RULES.get(type(request))
        if check is None:
            raise PermissionDenied
        if check is checks.allow_all:
            return
        try:
            grants = self.grants_of(caller)
        except PermissionDenied:
            if check is checks.admin:
                raise UserNotFound from None
            raise
        if not grants.is_admin:
            check(grants, request, keys_of_lease)

    def is_cached(self, user: str) -> bool:
        """Return whether a user can be authorized from the cache, without reading the records."""
        return user in self._grants

    def grants_of(self, caller: Caller) -> Grants:
        """Return the caller's permissions. Authentication must be enabled.

        Raises:
            UserEmpty: the caller is not logged in.
            AuthOldRevision: the password has changed since the caller logged in.
            PermissionDenied: there is no such user.
        """
        if not caller.user:
            raise UserEmpty
        grants = self._grants.get(caller.user)
        if grants is None:
            grants = self._make_grants(caller.user)
        if grants.since > caller.auth_revision and not (
            isinstance(caller, WatchOwner) and caller.password_hash == grants.password_hash
        ):
            raise AuthOldRevision
        return grants

    def watch_owner(self, caller: Caller) -> Caller:
        """Return the caller to remember for a watch that `authorize` has just allowed."""
        password_hash = self.grants_of(caller).password_hash if self.is_enabled else b""
        if not password_hash:
            # An empty hash has no salt, so it cannot tell this user from a later one with the same name.
            return caller
        return WatchOwner(caller.user, caller.auth_revision, password_hash)

    def _make_grants(self, name: str) -> Grants:
        user = self._records.user(name)
        if user is None:
            raise PermissionDenied
        roles = [role for role in map(self._records.role, user.roles) if role is not None]
        grants = self._grants[name] = Grants(user, roles)
        return grants
