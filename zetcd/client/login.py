"""Stores a session's credentials and determines which errors can be fixed by logging in again."""

from __future__ import annotations

from typing import Final

from zetcd.errors import (
    AuthNotEnabled,
    AuthOldRevision,
    InvalidAuthToken,
    NotConnected,
    NotImplementedYet,
    UnknownMessage,
    UserEmpty,
    ZetcdError,
)
from zetcd.messages.auth import AuthenticateRequest

#: Errors indicating that the request had no effect and may succeed after the client logs in again.
_FIXED_BY_LOGIN: Final = (InvalidAuthToken, AuthOldRevision, UserEmpty)
#: Errors indicating that no login is required, because authentication is disabled or the member is too old to support
#: it.
_AUTH_NOT_REQUIRED: Final = (AuthNotEnabled, UnknownMessage, NotImplementedYet)
#: The maximum number of login attempts that a single request can trigger.
_LOGINS_MAX: Final = 3


class Login:
    """The credentials that a session logs in with."""

    __slots__ = ("password", "request_id", "token", "unanswered_at", "user")

    def __init__(self, user: str, password: str, token: str) -> None:
        """Store the configured credentials, any of which may be empty."""
        self.user = user
        self.password = password
        self.token = token
        #: The id of the most recent login request. Requests with lower ids were sent with an older token.
        self.request_id = 0
        #: The most recent endpoint that was reachable but did not complete the login. Reset to "" once a login
        #: completes.
        self.unanswered_at = ""

    def timeout_error(self, last_error: ZetcdError | None) -> NotConnected:
        """Return the error to report when a call times out while waiting for the login to complete."""
        is_refusal = last_error is not None and not isinstance(last_error, NotConnected)
        error = NotConnected(
            (
                f"{self.unanswered_at} is reachable, but logging in requires a quorum: run zetcdctl status to "
                "check whether the cluster has a quorum"
            )
            + (f"; {last_error}" if is_refusal else "")
        )
        error.text = "zetcd: the log-in did not complete"
        return error

    def request(self) -> AuthenticateRequest:
        """Return the login request."""
        return AuthenticateRequest(self.user, self.password)

    def should_retry(self, error: ZetcdError, attempts: int) -> bool:
        """Return whether to log in again after ``error``, given the number of ``attempts`` made so far."""
        if not self.user or not isinstance(error, _FIXED_BY_LOGIN) or attempts >= _LOGINS_MAX:
            return False
        # If the session already has a token, UserEmpty means that the user name in the request itself is empty.
        return not (isinstance(error, UserEmpty) and self.token)

    def is_token_unusable(self, error: ZetcdError, attempts: int) -> bool:
        """Return whether to give up on a repeatedly rejected token when there is no password to renew it with."""
        is_given = bool(self.token) and not self.user
        return is_given and isinstance(error, AuthOldRevision) and attempts >= _LOGINS_MAX


def is_auth_not_required(error: ZetcdError) -> bool:
    """Return whether a login error indicates that authentication is not required."""
    return isinstance(error, _AUTH_NOT_REQUIRED)
