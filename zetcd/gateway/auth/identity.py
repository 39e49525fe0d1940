"""Identifies the user behind each request.

This module produces a `Caller`, but does not check permissions. `zetcd.core.auth.Permissions` does that, using auth
records that are read at the same time as the keys. It is therefore harmless to identify a caller from slightly stale
state.

    authentication off    → `ANONYMOUS`; tokens are not even looked at, as clients keep sending old ones
    a token               → the user who logged in, or InvalidAuthToken: never the certificate instead
    a certificate         → the user with its common name
    neither               → `ANONYMOUS`

A gateway uses this module for each request as follows:

    caller = identity.caller(head.token, connection.common_name, now)
    if caller is None:       # this member has not applied the entries that the token depends on
        …                    # confirm a read index, wait until it is applied, ask again; None: InvalidAuthToken

Checking a cached token costs one dictionary lookup. Cached tokens are verified again whenever the auth revision
changes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.auth import AuthRecords
from zetcd.core.auth.tokens import Tokens, VerifiedToken
from zetcd.core.mvcc.backend import Backend
from zetcd.errors import AuthFailed, InvalidAuthToken
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.messages.auth import AuthState, Caller, User

#: The caller used for requests that have no user.
ANONYMOUS: Final = Caller()
#: The maximum number of tokens in each of the cache's two generations.
_CACHED_TOKENS_MAX: Final = 10_000


class _CachedToken:
    """A cache entry for a verified token."""

    __slots__ = ("caller", "renewal_seconds", "revision", "valid_until")

    def __init__(self, proof: VerifiedToken, revision: int, valid_until: float) -> None:
        self.caller = proof.caller
        self.renewal_seconds = proof.renewal_seconds
        #: The auth revision at which the token was verified.
        self.revision = revision
        #: The expiration time, in seconds on the monotonic clock.
        self.valid_until = valid_until


class Authenticator:
    """Identifies a gateway's callers from their tokens or certificates."""

    def __init__(self, tokens: Tokens | None, wall_seconds: Callable[[], float]) -> None:
        """Create an authenticator that has no store yet.

        Args:
            tokens: the token provider, or None if password logins are disabled.
            wall_seconds: returns the current Unix time.
        """
        self._tokens = tokens
        self._wall_seconds = wall_seconds
        self._backend: Backend | None = None
        #: Whether authentication is enabled. This defaults to True until the store has been read.
        self.is_enabled = True
        self._revision = 0
        #: The token cache has two generations. When the current generation is full, it replaces the previous one. A
        #: token in the previous generation is promoted to the current one when it is used.
        self._cache: dict[str, _CachedToken] = {}
        self._previous_cache: dict[str, _CachedToken] = {}
        self._revocations = 0
        #: Caches the result of `Tokens.signed_user` for each token. The cache is valid until a signing key is
        #: withdrawn.
        self._signed_users: dict[str, str] = {}

    def set_backend(self, backend: Backend | None) -> None:
        """Set the store in which users are looked up. If ``backend`` is None, no users can be identified."""
        self._backend = backend
        if backend is not None:
            with backend.read() as transaction:
                self.refresh(AuthTables(transaction))

    def set_clock_offset(self, seconds: int) -> None:
        """Set the offset that converts local time to cluster time for simple tokens.

        JWTs always use the local clock, because they may be issued outside the cluster.
        """
        if isinstance(self._tokens, SimpleTokens):
            self._tokens.clock_offset = seconds

    def refresh(self, records: AuthRecords) -> AuthState:
        """Reload the auth state and revision.

        This is called once per event loop iteration, when the store is already being read.
        """
        state = records.state()
        self.is_enabled = state.is_enabled
        self._revision = state.revision
        return state

    def caller(self, token: str, common_name: str, now: float) -> Caller | None:
        """Identify the caller from a token or a certificate.

        Args:
            token: the client's token (see `Head.token`), or an empty string.
            common_name: the common name from the client's verified certificate, or an empty string.
            now: the current monotonic time, in seconds.

        Returns:
            The caller, or None if this member has no store yet or has not applied the entries that the token depends
            on. If the result is still None after catching up to a confirmed read index, treat it as InvalidAuthToken.

        Raises:
            InvalidAuthToken: the token is invalid or has expired.
        """
        if not self.is_enabled:
            return ANONYMOUS
        if token:
            known = self._cache.get(token)
            if known is None or known.revision != self._revision or known.valid_until <= now:
                return self._verify(token, now)
            if known.renewal_seconds:
                known.valid_until = now + known.renewal_seconds
            return known.caller
        if self._backend is None:
            return None
        return Caller(common_name, self._revision) if common_name else ANONYMOUS

    def check_revoked_keys(self) -> bool:
        """Return whether a signing key has been withdrawn since the last call, and if so, invalidate cached tokens."""
        withdrawals = 0 if self._tokens is None else self._tokens.revocations()
        if withdrawals == self._revocations:
            return False
        self._revocations = withdrawals
        self._previous_cache = self._cache
        self._cache = {}
        self._signed_users = {}
        return True

    def is_revoked(self, token: str, user: str) -> bool:
        """Return whether a running call's token has become invalid because its signing key was withdrawn."""
        if not token or not self._revocations or self._tokens is None:
            return False
        if token not in self._signed_users:
            if len(self._signed_users) >= _CACHED_TOKENS_MAX:
                self._signed_users = {}
            self._signed_users[token] = self._tokens.signed_user(token)
        return self._signed_users[token] != user

    def user_of(self, token: str) -> str:
        """Return the user name cached for a token, or "" if there is none. This does not authenticate the token."""
        known = self._cache.get(token) or self._previous_cache.get(token)
        return "" if known is None else known.caller.user

    def _verify(self, token: str, now: float) -> Caller | None:
        """Verify a token whose cache entry is missing or stale, and return its caller."""
        if self._backend is None:
            return None
        with self._backend.read() as transaction:
            records = AuthTables(transaction)
            state = self.refresh(records)
            if not state.is_enabled:
                return ANONYMOUS
            if self._tokens is None:
                raise InvalidAuthToken
            proof = self._tokens.read(token, records)
        if proof is None:
            return None
        self._cache_token(token, proof, now)
        return proof.caller

    def _cache_token(self, token: str, proof: VerifiedToken, now: float) -> None:
        """Cache a verified token, or raise InvalidAuthToken if it has expired."""
        seconds = proof.expires_at - self._wall_seconds()
        if proof.renewal_seconds:
            known = self._cache.get(token) or self._previous_cache.get(token)
            if seconds > 0 or (known is not None and known.valid_until > now):
                seconds = proof.renewal_seconds
        if seconds <= 0:
            raise InvalidAuthToken("the token has expired")
        if len(self._cache) >= _CACHED_TOKENS_MAX:
            self._previous_cache, self._cache = self._cache, {}
        self._cache[token] = _CachedToken(proof, self._revision, now + seconds)

    def look_up(self, name: str) -> tuple[AuthState, User | None] | None:
        """Return the current auth state and the named user (if any), or None if the store is not open."""
        if self._backend is None:
            return None
        with self._backend.read() as transaction:
            records = AuthTables(transaction)
            return self.refresh(records), records.user(name)

    def renew(self, token: str, now: float) -> str:
        """Return a token that every member accepts for as long as this gateway now accepts ``token``.

        Return "" if the token is not valid here, or if using it does not extend its lifetime.
        """
        if not isinstance(self._tokens, SimpleTokens) or self._backend is None:
            return ""
        # The cache may be older than the signing key that is read below, so verify the token against the same records.
        with self._backend.read() as transaction:
            records = AuthTables(transaction)
            state = self.refresh(records)
            try:
                proof = self._tokens.read(token, records) if state.is_enabled else None
                if proof is None:
                    return ""
                self._cache_token(token, proof, now)
            except InvalidAuthToken:
                return ""
        return self._tokens.renew(token, state)

    def issue(self, user: str, state: AuthState) -> str:
        """Issue a token for a user. ``state`` is the auth state against which the password was verified.

        Raises:
            ZetcdError: this member cannot issue tokens.
        """
        if self._tokens is None:
            raise AuthFailed
        return self._tokens.issue(user, state)
