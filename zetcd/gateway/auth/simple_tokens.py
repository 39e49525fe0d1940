"""Implements ``auth-token = "simple"``. The signing key is in the store, so every member accepts these tokens."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.core.auth import AuthRecords
from zetcd.core.auth.tokens import VerifiedToken, has_valid_signature, make_token, read_token
from zetcd.errors import InvalidAuthToken, Unhealthy
from zetcd.messages.auth import AuthState, Caller

#: A token's issue time is allowed to be up to this many seconds in the future, even if the TTL is shorter than that.
_AHEAD_SECONDS: Final = 60.0


class SimpleTokens:
    """Implements `zetcd.core.auth.tokens.Tokens`."""

    def __init__(
        self, ttl_seconds: float, wall_seconds: Callable[[], int], nonce: Callable[[], bytes]
    ) -> None:
        """Create a provider whose tokens expire after ``ttl_seconds`` of inactivity.

        Args:
            ttl_seconds: the value of the ``auth-token-ttl`` setting.
            wall_seconds: returns the current Unix time.
            nonce: returns `NONCE_BYTES` random bytes.
        """
        self._ttl_seconds = ttl_seconds
        self._wall_seconds = wall_seconds
        self._nonce = nonce
        #: The offset from the local clock to cluster time, in seconds. Token timestamps are in cluster time.
        self.clock_offset = 0

    def issue(self, user: str, state: AuthState) -> str:
        if not state.token_key:
            # A store restored from a snapshot or an archive has no token signing key until the leader creates one.
            raise Unhealthy("the store does not have a token signing key yet")
        return make_token(
            state.token_key,
            user,
            issued_at=self._now(),
            auth_revision=state.revision,
            nonce=self._nonce(),
        )

    def renew(self, text: str, state: AuthState) -> str:
        """Return a copy of a valid token that is dated now. Whatever revokes the original also revokes the copy."""
        token = read_token(text)
        assert token is not None
        return make_token(
            state.token_key,
            token.user,
            issued_at=self._now(),
            auth_revision=token.auth_revision,
            # With the same nonce, a login yields one token a second at most, and cannot flood the gateways' caches.
            nonce=token.nonce,
        )

    def _now(self) -> int:
        return max(0, self._wall_seconds() + self.clock_offset)

    def read(self, text: str, records: AuthRecords) -> VerifiedToken | None:
        """Implement `Tokens.read`. A token becomes invalid when its user is deleted or the password is changed."""
        token = read_token(text)
        if token is None:
            raise InvalidAuthToken
        state = records.state()
        if token.auth_revision > state.revision or not state.token_key:
            return None
        if not has_valid_signature(token, state.token_key):
            raise InvalidAuthToken
        user = records.user(token.user)
        if user is None or user.since > token.auth_revision:
            raise InvalidAuthToken
        issued_at = token.issued_at - self.clock_offset
        # An incorrect clock can produce an issue time far in the future. Do not let that extend the token's validity.
        is_from_future = issued_at > self._wall_seconds() + max(self._ttl_seconds, _AHEAD_SECONDS)
        expires_at = 0.0 if is_from_future else issued_at + self._ttl_seconds
        return VerifiedToken(Caller(token.user, token.auth_revision), expires_at, self._ttl_seconds)

    def revocations(self) -> int:
        """Return 0, because the signing key can change only while authentication is disabled."""
        return 0

    def signed_user(self, text: str) -> str:
        """This method is never called, because the signing key for simple tokens is never withdrawn."""
        raise NotImplementedError
