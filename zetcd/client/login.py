"""Who a session speaks for: user, password and token, and which refusals a new log-in fixes."""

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

#: Nothing was done, and a user who has just logged in would not have been refused so.
_FIXED_BY_LOGIN: Final = (InvalidAuthToken, AuthOldRevision, UserEmpty)
#: Nobody needs to log in here: authentication is off, or older than the member.
_NEEDLESS: Final = (AuthNotEnabled, UnknownMessage, NotImplementedYet)
#: Times that one request may cause a log-in.
_LOGINS_MAX: Final = 3


class Login:
    """The credentials of one session."""

    __slots__ = ("password", "request_id", "token", "unanswered_at", "user")

    def __init__(self, user: str, password: str, token: str) -> None:
        """Start with what the client was told; each may be empty."""
        self.user = user
        self.password = password
        self.token = token
        #: Of the newest log-in: what was sent before it was sent with an older token.
        self.request_id = 0
        #: The last endpoint that was reached and did not complete a log-in; "" once one is complete.
        self.unanswered_at = ""

    def incomplete(self, last_error: ZetcdError | None) -> NotConnected:
        """Return the error of a call that expired while it waited for the log-in."""
        is_refusal = last_error is not None and not isinstance(last_error, NotConnected)
        error = NotConnected(
            f"{self.unanswered_at} was reached, but a log-in needs a quorum: "
            "zetcdctl status shows whether there is one" + (f"; {last_error}" if is_refusal else "")
        )
        error.text = "zetcd: the log-in did not complete"
        return error

    def request(self) -> AuthenticateRequest:
        """Return what is sent to log in."""
        return AuthenticateRequest(self.user, self.password)

    def should_retry(self, error: ZetcdError, attempts: int) -> bool:
        """Say whether it is worthwhile to log in again after ``error`` and this many ``attempts``."""
        if not self.user or not isinstance(error, _FIXED_BY_LOGIN) or attempts >= _LOGINS_MAX:
            return False
        # With a token, it is the name in the request that is empty.
        return not (isinstance(error, UserEmpty) and self.token)

    def is_void(self, error: ZetcdError, attempts: int) -> bool:
        """Say whether to give up a token: it was refused as old several times, and no password can renew it."""
        is_given = bool(self.token) and not self.user
        return is_given and isinstance(error, AuthOldRevision) and attempts >= _LOGINS_MAX


def is_needless(error: ZetcdError) -> bool:
    """Say whether a refused log-in means that everybody is served."""
    return isinstance(error, _NEEDLESS)
