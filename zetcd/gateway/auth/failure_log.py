"""Logs authentication failures (incorrect passwords and invalid tokens) at a limited rate.

The log messages include the user and the client address.
"""

from __future__ import annotations

from collections.abc import Callable

from zetcd.errors import AuthFailed, InvalidAuthToken, RequestTooManyRequests, ZetcdError
from zetcd.gateway.pending import Credentials, Pending
from zetcd.messages.auth import AuthenticateRequest
from zetcd.messages.request_text import escaped
from zetcd.telemetry.rate_limited_log import RateLimitedLog


def no_origin(_request_id: int, _credentials: Credentials) -> tuple[str, str]:
    """Return empty strings to indicate that the protocol and client address are unknown."""
    return "", ""


def no_user(_token: str) -> str:
    """Return an empty string to indicate that the user is unknown."""
    return ""


def _ignore_error(_pending: Pending, _error: ZetcdError, _now: float) -> None:
    """Ignore the error. This is the default listener."""


class FailureLog:
    """Logs failed authentication attempts on a gateway."""

    def __init__(self) -> None:
        #: Returns a request's protocol and client address, or empty strings if they are unknown.
        self.origin_of: Callable[[int, Credentials], tuple[str, str]] = no_origin
        #: Returns the user that a token belongs to, provided that this gateway has accepted the token before.
        self.user_of: Callable[[str], str] = no_user
        #: A callback that is invoked with the error whenever a request fails.
        self.listener: Callable[[Pending, ZetcdError, float], None] = _ignore_error
        # Use separate rate limits, so that a burst of expired tokens does not suppress warnings about incorrect
        # passwords.
        self._passwords = RateLimitedLog()
        self._tokens = RateLimitedLog()
        #: The number of requests rejected because too many requests were already pending.
        self.overload_count = 0

    def host_of(self, pending: Pending) -> str:
        """Return the client address for a request, without the port."""
        return self.host_at(pending.request_id, pending.credentials)

    def host_at(self, call: int, credentials: Credentials) -> str:
        """Return the client address for a call, without the port."""
        return _host(*self.origin_of(call, credentials))

    def failed(self, pending: Pending, error: ZetcdError, now: float) -> None:
        """Log a failed request if the error is an authentication failure."""
        self.listener(pending, error, now)
        request = pending.request
        self.overload_count += type(error) is RequestTooManyRequests
        if type(error) is AuthFailed and type(request) is AuthenticateRequest:
            protocol, address = self.origin_of(pending.request_id, pending.credentials)
            user = escaped(request.name.encode())
            whose = f"{user} {_host(protocol, address)}"
            self._passwords.warn(
                "failed to authenticate", str(error), now, whose, user=user, remote_addr=address
            )
        else:
            self.refused(pending.request_id, pending.credentials, error, now)

    def refused(self, call: int, credentials: Credentials, error: ZetcdError, now: float) -> None:
        """Log a call that was rejected because of an invalid token. The token itself is never logged."""
        if type(error) is InvalidAuthToken:
            protocol, address = self.origin_of(call, credentials)
            user = escaped(self.user_of(credentials.token).encode())
            whose = f"{user} {_host(protocol, address)}"
            reason = error.detail or error.text
            self._tokens.warn(
                "invalid auth token", reason, now, whose, user=user, remote_addr=address
            )


def _host(protocol: str, address: str) -> str:
    # ZeroMQ does not include a port in the address.
    return address if protocol == "native" else address.rpartition(":")[0]
