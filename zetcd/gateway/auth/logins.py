"""Handles requests that verify or hash a password, offloading the slow work to the password actor.

    log-in          password and stored hash → password actor → a token, or AuthFailed
    new password    password → password actor → its hash takes its place, and the request proceeds

Invariants
    - Passwords are sent only to the password actor, and are never written to the log.
    - Every failed login gets the same response after the same delay, whether or not the user exists.
    - A proposed hash always matches the requested password. An unchanged password keeps its hash but is still
      proposed, so the log orders it with concurrent changes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple, cast

from msgspec.structs import replace

from zetcd.core.auth.users import NAME_BYTES_MAX
from zetcd.errors import (
    AuthFailed,
    AuthNotEnabled,
    PasswordTooLong,
    PasswordTooShort,
    Timeout,
    ZetcdError,
    error_of,
)
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.pending import Pending, Replies, as_safe_to_retry
from zetcd.messages.auth import (
    AuthenticateRequest,
    AuthenticateResponse,
    UserAddRequest,
    UserChangePasswordRequest,
)
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import PasswordCheck, PasswordChecked, PasswordHash, PasswordHashed

#: bcrypt ignores any password bytes beyond this length.
PASSWORD_BYTES_MAX: Final = 72
#: The maximum time that a login can wait in the queue. Logins are exempt from the normal request timeout, as in etcd,
#: because all clients log in at once after an outage.
LOGIN_SECONDS_MAX: Final = 60.0
#: Depends only on the request, so it reveals nothing about the user.
_EMPTY_LOGIN: Final = (
    "the password is empty; give one. If the user's password is empty, restart a member with "
    "password-length-min = 0, and run there: zetcdctl --user NAME: user passwd NAME"
)


def _is_empty(password: str) -> bool:
    """Return whether bcrypt takes a password for the empty one, as it does with any number of zero bytes."""
    return not password[:PASSWORD_BYTES_MAX].strip("\0")


def _no_host(_pending: Pending) -> str:
    return ""


class _PasswordRequest(NamedTuple):
    """A request that is waiting for a response from the password actor."""

    pending: Pending
    query: PasswordCheck | PasswordHash
    #: The callback that resumes processing the request once its password has been hashed.
    proceed: Callable[[Pending], None] | None = None


class Logins:
    """Tracks a gateway's requests while they wait for the password actor."""

    def __init__(
        self,
        identity: Authenticator,
        replies: Replies,
        header: Callable[[], ResponseHeader],
        *,
        password_length_min: int = 1,
        host_of: Callable[[Pending], str] = _no_host,
    ) -> None:
        """Initialize with no pending requests.

        Args:
            identity: the gateway's authenticator.
            replies: used to send responses to clients.
            header: returns a response header.
            password_length_min: the minimum number of characters in a new password. Unless it is 0, nobody logs in
                with an empty one either.
            host_of: returns the client address for a request.
        """
        self._host_of = host_of
        self._password_length_min = password_length_min
        self._identity = identity
        self._replies = replies
        self._header = header
        self._waiting: dict[int, _PasswordRequest] = {}
        self._last_id = 0
        self._to_password: list[PasswordCheck | PasswordHash] = []
        #: Counters for successful and failed logins.
        self.success_count = 0
        self.failure_count = 0

    def authenticate(self, pending: Pending) -> None:
        """Handle an `AuthenticateRequest` once all entries committed before its arrival are applied locally.

        Raises:
            AuthNotEnabled: authentication is disabled.
        """
        request = cast(AuthenticateRequest, pending.request)
        found = self._identity.look_up(request.name)
        if found is None:
            raise as_safe_to_retry(Timeout("the store is not open"))
        state, user = found
        if not state.is_enabled:
            raise AuthNotEnabled
        is_refused = self._refuses_as_empty(request.password)
        stored = b"" if user is None or user.no_password or is_refused else user.password_hash
        timeout = min(pending.client_deadline or float("inf"), pending.started + LOGIN_SECONDS_MAX)
        pending.deadline = max(pending.deadline, timeout)
        # Truncate the name and password. The extra bytes cannot affect the result, but could fill the queue with
        # megabytes of data.
        name, password = request.name[: NAME_BYTES_MAX + 1], request.password[:PASSWORD_BYTES_MAX]
        query = PasswordCheck(
            request_id=self._next_id(),
            user=name,
            password=password,
            password_hash=stored,
            deadline=pending.deadline,
            client=self._host_of(pending),
        )
        self._send_query(_PasswordRequest(pending, query))

    def hash(self, pending: Pending, proceed: Callable[[Pending], None]) -> None:
        """Replace the password of a `UserAddRequest` or `UserChangePasswordRequest` with its hash.

        Args:
            pending: the request. It must already be authorized, because hashing is expensive.
            proceed: continues processing the request. Any error that it raises is returned to the client.

        Raises:
            PasswordTooLong: bcrypt would ignore part of the password.
            PasswordTooShort: the configuration requires a longer password.
        """
        request = cast(UserAddRequest | UserChangePasswordRequest, pending.request)
        if len(request.password.encode()) > PASSWORD_BYTES_MAX:
            raise PasswordTooLong
        # The default of 1 refuses only the login. Setup scripts give root an empty password, and one that ignored a
        # refusal would leave authentication off.
        length = 1 if _is_empty(request.password) else len(request.password)
        if length < self._password_length_min:
            raise PasswordTooShort(f"at least {self._password_length_min} characters are required")
        stored = b"" if isinstance(request, UserAddRequest) else self._stored_hash(request.name)
        query = PasswordHash(self._next_id(), request.password, pending.deadline, stored)
        self._send_query(_PasswordRequest(pending, query, proceed))

    def _refuses_as_empty(self, password: str) -> bool:
        return self._password_length_min > 0 and _is_empty(password)

    def _stored_hash(self, name: str) -> bytes:
        found = self._identity.look_up(name)
        user = None if found is None else found[1]
        return b"" if user is None else user.password_hash

    def _next_id(self) -> int:
        self._last_id += 1
        return self._last_id

    def _send_query(self, waiting: _PasswordRequest) -> None:
        self._waiting[waiting.query.request_id] = waiting
        self._to_password.append(waiting.query)

    def take(self) -> list[PasswordCheck | PasswordHash]:
        """Remove and return the messages for the password actor.

        Each request gets a response even if its message cannot be sent.
        """
        queries, self._to_password = self._to_password, []
        return queries

    # --- responses from the password actor --------------------------------------------------------

    def on_password_checked(self, message: PasswordChecked) -> None:
        """Complete a login once the password actor has checked its password."""
        waiting = self._waiting.pop(message.request_id, None)
        if waiting is None or not waiting.pending.is_open:
            return
        query = cast(PasswordCheck, waiting.query)
        try:
            if message.error:
                raise error_of(message.error)
            if not message.is_match:
                self.failure_count += 1
                raise AuthFailed(_EMPTY_LOGIN if self._refuses_as_empty(query.password) else "")
            self._complete_login(waiting.pending, query)
        except ZetcdError as error:
            self._replies.fail(waiting.pending, error)

    def _complete_login(self, pending: Pending, query: PasswordCheck) -> None:
        found = self._identity.look_up(query.user)
        if found is None:
            raise as_safe_to_retry(Timeout("the store is not open"))
        state, user = found
        if user is None or user.password_hash != query.password_hash:
            # The user was modified during the password check, so restart the login, as etcd does.
            self.authenticate(pending)
            return
        token = self._identity.issue(query.user, state)
        self.success_count += 1
        self._replies.respond(pending, AuthenticateResponse(self._header(), token))

    def on_password_hashed(self, message: PasswordHashed) -> None:
        """Resume a request once its new password has been hashed."""
        waiting = self._waiting.pop(message.request_id, None)
        if waiting is None or not waiting.pending.is_open:
            return
        pending, proceed = waiting.pending, waiting.proceed
        assert proceed is not None, (
            "received a password hash for a request that did not ask for one"
        )
        try:
            if message.error:
                raise error_of(message.error)
            request = cast(UserAddRequest | UserChangePasswordRequest, pending.request)
            pending.request = replace(request, password="", password_hash=message.password_hash)
            proceed(pending)
        except ZetcdError as error:
            self._replies.fail(pending, error)

    def password_restarted(self) -> None:
        """Resend all outstanding requests after the password actor has restarted."""
        self._waiting = {
            request_id: waiting
            for request_id, waiting in self._waiting.items()
            if waiting.pending.is_open
        }
        self._to_password = [waiting.query for waiting in self._waiting.values()]
