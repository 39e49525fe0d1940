"""Enforces the per-gateway limits on requests, written bytes, watches and connections.

Every user or prefix with a limit has an account that refills at a steady rate. A request costs one unit from each
account that applies to it, and unused units accumulate to allow a short burst. If any of the accounts is empty, the
request is rejected with an error that indicates when to retry. A valid, authorized put is also charged for the bytes it
writes; see `written_bytes`.

Rejections are delayed briefly, because clients that retry immediately would otherwise create the very load that the
limit is meant to prevent. The delay increases with the number of pending rejections for the account, and includes
jitter so that clients do not all retry at the same time.

A request is charged to a prefix only if the user is authorized to make the request, so one team cannot exhaust another
team's limit.

`zetcd.api.calls` specifies which limits each request type counts toward. An administrative request from a regular user
is counted even though it is denied. Renewing an existing lease is free unless the lease was renewed very recently. This
ensures that a user who hits the limit does not lose a lease, while a user who renews in a tight loop cannot keep the
leader busy.

A connection starts counting toward a user's limit when the user first sends a request on it. It stops counting when it
closes.

An exact count of the open watches is taken only when a watch limit appears to have been reached. Until then, the number
of watches created serves as an upper bound.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import heappop, heappush
from typing import Final

from zetcd.api.calls import CALLS, RateLimitScope, kinds_with
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.tables import load_lease
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.prefix_map import PrefixMap
from zetcd.errors import LimitReached, ZetcdError
from zetcd.gateway.admission.checks import check_request
from zetcd.gateway.auth.authorizer import Authorizer
from zetcd.gateway.auth.budgets import Budgets
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.auth.limit_accounts import Account, RateLimiter
from zetcd.gateway.auth.written_bytes import WriteCharge, WrittenBytes, has_copy
from zetcd.gateway.pending import Credentials, Pending, Replies
from zetcd.messages.base import Message
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import TxnRequest
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseRevokeRequest
from zetcd.messages.limits import Budget, Limit
from zetcd.messages.watch import WatchCreateRequest

#: Maximum total size of the requests whose rejection is being delayed. Above this size, requests are rejected
#: immediately.
REFUSED_BYTES_MAX: Final = 16 * 1024 * 1024
#: Each request with a delayed rejection counts as at least this many bytes. This caps the queue at 4,096 requests,
#: leaving capacity for other users.
REFUSED_BYTES_MIN: Final = 4096
#: The minimum interval between recounts of the open watches.
COUNT_SECONDS: Final = 0.02
#: The time added to the recount interval for each open watch.
_COUNT_SECONDS_PER_WATCH: Final = 0.000_02
#: Fence requests are rate-limited as if they were renewals of a lease with this id, which no real lease uses.
_FENCES: Final = 0
_KEY_OF: Final = {kind: CALLS[kind].key_of for kind in kinds_with(RateLimitScope.KEYS)}
_COUNTED_FOR_USER: Final = kinds_with(RateLimitScope.USER)
_NEVER_COUNTED: Final = kinds_with(RateLimitScope.LOGIN)
_RENEWALS: Final = kinds_with(RateLimitScope.RENEWAL)

#: Yields the user and start key of each open watch.
OpenWatches = Callable[[], Iterable[tuple[str, bytes]]]
#: Returns whether the connection with a given number is still open.
IsConnected = Callable[[int], bool]
#: A rate limiter, and the amount that a request counts against it.
_Charge = tuple[RateLimiter, int]


def is_never_open(_connection: int) -> bool:
    """Report every connection as closed. This is used when the service runs without a gateway."""
    return False


class Limits:
    """Enforces user and prefix limits on a single gateway."""

    def __init__(
        self,
        identity: Authenticator,
        authorizer: Authorizer,
        replies: Replies,
        budgets: Budgets,
        *,
        watches: OpenWatches,
        is_connected: IsConnected,
    ) -> None:
        self._identity = identity
        self._authorizer = authorizer
        self._replies = replies
        self._backend: Backend | None = None
        #: Whether any limits are in effect. If not, the limit checks are skipped entirely.
        self.is_active = False
        self.written = WrittenBytes()
        self.budgets = budgets
        #: All configured limits, including those that the apply actor enforces.
        self.stored: list[Limit] = []
        self._users: dict[str, Account] = {}
        self._prefixes: PrefixMap[Account] = PrefixMap({})
        #: A heap of delayed rejections, stored as (send time, sequence number, request, exhausted rate limiter).
        self._refusals: list[tuple[float, int, Pending, RateLimiter]] = []
        self._refused_bytes = 0
        self._watches = watches
        self._is_connected = is_connected
        self._count_at = float("-inf")
        #: The number of rejected requests, reported in /metrics.
        self.refused_count = 0

    def set_backend(self, backend: Backend | None) -> None:
        """Set the store from which limits are read. If ``backend`` is None, the current limits remain in effect."""
        self._backend = backend
        self.written.backend = backend
        self.reload()

    def reload(self) -> None:
        """Reload the limits from the store, preserving the accounts of limits that have not changed."""
        if self._backend is None:
            return
        with self._backend.read() as transaction:
            self.stored = stored = list(AuthTables(transaction).limits())
        self.budgets.user_budgets = {
            each.user: Budget(each.request_keys, each.response_bytes)
            for each in stored
            if each.request_keys or each.response_bytes
        }
        limits = [each for each in stored if _has_account(each)]
        known = {account.limit: account for account in self._accounts()}
        accounts = [known.get(limit) or Account(limit) for limit in limits]
        self._users = {each.limit.user: each for each in accounts if each.limit.user}
        self._prefixes = PrefixMap(
            {each.limit.prefix: each for each in accounts if each.limit.prefix}
        )
        self._count_at = float("-inf")
        if any(each.watches for each in limits):
            self._count_watches(0.0)
        self.is_active = bool(accounts)

    def _accounts(self) -> list[Account]:
        return [*self._users.values(), *self._prefixes.values()]

    # --- requests ---------------------------------------------------------------------------------

    def charge_request(self, pending: Pending) -> bool:
        """Return whether a request is within its rate limits. If it is not, reject it after a short delay.

        Raises:
            LimitReached: the user has too many connections.
        """
        request, now = pending.request, pending.started
        connection = self._replies.connection_of(pending)
        if pending.request_id < 0 and not (connection and type(request) in _RENEWALS):
            # This request is a step in a multi-step call, which was already counted when it started.
            return True
        accounts = self._accounts_of(pending.credentials, request, now)
        if type(request) is FenceRequest:
            # A limit may delay a fence request, but must never block it permanently.
            if not accounts or accounts[0].is_first_renewal(_FENCES, now):
                return True
        else:
            self._admit_connection(accounts, connection)
        if accounts and self._is_exempt(accounts[0], request, now):
            return True
        refused = self._take(_request_charges(accounts), now)
        if refused is not None:
            self._refuse_later(pending, refused[0], refused[1])
        return refused is None

    def _admit_connection(self, accounts: list[Account], connection: int) -> None:
        for account in accounts:
            refusal = account.refusal_of_connection(connection, self._is_connected)
            if refusal is not None:
                self.refused_count += 1
                raise refusal

    def charge_write(self, pending: Pending) -> bool:
        """Return whether an authorized write is within its write rate limits.

        If the write exceeds a limit, reject it after a short delay.
        """
        request, now = pending.request, pending.started
        self.written.forget_ended(now)
        user = "" if pending.caller is None else pending.caller.user
        payments = self._write_charges(
            self._matching_accounts(user, _keys_of(request) or ()), request
        )
        # Every step of a multi-step call is charged, but the call can only be rejected up front, by `charge_call`.
        if pending.request_id >= 0:
            for rate, prefix, size in payments:
                if rate.wait_seconds(now) > 0 or (rate.copies_count and has_copy(request, prefix)):
                    self.refused_count += 1
                    self._refuse_later(pending, rate, size)
                    return False
        if payments:
            self.written.charge(pending, payments)
        return True

    def _refuse_later(self, pending: Pending, empty: RateLimiter, amount: int) -> None:
        """Schedule a delayed rejection, or raise the error immediately if the queue is full."""
        now = pending.started
        size = max(pending.body_bytes, REFUSED_BYTES_MIN)
        if self._refused_bytes + size > REFUSED_BYTES_MAX:
            raise empty.refusal(now)
        # Send the rejection before the client's deadline. Otherwise the client would treat the outcome as unknown.
        deadline = min(pending.deadline, pending.client_deadline or pending.deadline)
        seconds = min(empty.refusal_seconds(amount, self.refused_count), (deadline - now) / 2)
        heappush(self._refusals, (now + seconds, self.refused_count, pending, empty))
        self._refused_bytes += size
        empty.refusals_count += 1

    def charge_call(
        self, credentials: Credentials, request: Message, now: float, connection: int = 0
    ) -> None:
        """Admit a multi-step call, such as a lock, and charge for it as if it were ``request``.

        Raises:
            RateLimited, LimitReached: the call or its connection exceeds a limit.
        """
        accounts = self._accounts_of(credentials, request, now)
        self._admit_connection(accounts, connection)
        # Written bytes are charged later, as each step of the call runs.
        writes = [(rate, 0) for rate, _prefix, _size in self._write_charges(accounts, request)]
        refused = self._take(_request_charges(accounts) + writes, now)
        if refused is not None:
            raise refused[0].refusal(now)

    def send_rejections(self, now: float) -> None:
        """Send any delayed rejections that are now due."""
        self.written.forget_ended(now)
        refusals = self._refusals
        while refusals and refusals[0][0] <= now:
            _at, _number, pending, rate = heappop(refusals)
            self._refused_bytes -= max(pending.body_bytes, REFUSED_BYTES_MIN)
            rate.refusals_count -= 1
            self._replies.fail(pending, rate.refusal(now))

    def wake_at(self) -> float:
        """Return when `send_rejections` should next be called, or infinity if no rejections are pending."""
        return self._refusals[0][0] if self._refusals else float("inf")

    def _accounts_of(self, credentials: Credentials, request: Message, now: float) -> list[Account]:
        """Return the accounts to charge for a request. Invalid credentials are rejected at a later stage."""
        if type(request) in _NEVER_COUNTED:
            return []
        keys = _keys_of(request)
        if not self._identity.is_enabled:
            return self._matching_accounts("", keys or ())
        try:
            caller = self._authorizer.caller_of(credentials, now)
        except ZetcdError:
            return []
        if keys is None:
            own = self._users.get(caller.user)
            is_for_admins = CALLS[type(request)].counted is RateLimitScope.UNLESS_ADMIN
            if own is None or (
                is_for_admins and self._authorizer.is_allowed_locally(caller, request)
            ):
                return []
            return [own]
        is_allowed = self._authorizer.is_allowed_locally(caller, request)
        return self._matching_accounts(caller.user, keys if is_allowed else ())

    def _is_exempt(self, own: Account, request: Message, now: float) -> bool:
        """Return whether a lease request is exempt from the user's request rate limit.

        Raises:
            InvalidArgument: the lease id does not fit in 64 bits.
        """
        if own.requests is None or not isinstance(
            request, (LeaseKeepAliveRequest, LeaseRevokeRequest)
        ):
            return False
        check_request(request)
        if self._backend is None:
            return True
        with self._backend.read() as transaction:
            lease = load_lease(transaction, request.id)
        # Charge for requests on unknown leases. Otherwise a client could guess lease ids at an unlimited rate.
        if lease is None:
            return False
        if CALLS[type(request)].counted is RateLimitScope.RENEWAL:
            return own.is_first_renewal(request.id, now)
        # Revoking is free for the lease's owner, who was already charged for the grant.
        return lease.owner == own.limit.user

    def _write_charges(self, accounts: list[Account], request: Message) -> list[WriteCharge]:
        """Return how much a request counts against each account's write rate limit."""
        payments: list[WriteCharge] = []
        for account in accounts:
            if account.writes is not None:
                size = self.written.size(request, account.limit.prefix)
                if size:
                    payments.append((account.writes, account.limit.prefix, size))
        return payments

    def _matching_accounts(self, user: str, keys: Iterable[bytes]) -> list[Account]:
        """Return the distinct accounts that apply to ``user`` and ``keys``."""
        found = {id(each): each for key in keys for each in self._prefixes.matching(key)}
        own = self._users.get(user)
        return [*found.values()] if own is None else [own, *found.values()]

    def _take(self, charges: list[_Charge], now: float) -> _Charge | None:
        """Apply all charges atomically. If a rate limit is exhausted, apply none and return the charge that failed."""
        for rate, amount in charges:
            if rate.wait_seconds(now) > 0:
                self.refused_count += 1
                return rate, amount
        for rate, amount in charges:
            rate.take(amount, now)
        return None

    # --- watches ----------------------------------------------------------------------------------

    def refusal_of_watch(
        self, user: str, request: WatchCreateRequest, now: float, connection: int = 0
    ) -> ZetcdError | None:
        """Count a new watch against the limits. Return an error if a limit would be exceeded, or None otherwise."""
        try:
            self._admit_connection(self._matching_accounts(user, ()), connection)
        except LimitReached as refusal:
            return refusal
        accounts = [
            each for each in self._matching_accounts(user, (request.key,)) if each.limit.watches
        ]
        if any(each.watches_count >= each.limit.watches for each in accounts):
            self._count_watches(now)
        for account in accounts:
            if account.watches_count >= account.limit.watches:
                self.refused_count += 1
                return LimitReached(
                    f"{account.watches_count} of {account.limit.watches} watches {account.owner} are already "
                    "open on this gateway; cancel some before creating more"
                )
        refused = self._take(
            _watch_charges(self._matching_accounts(user, (request.key,)), request), now
        )
        if refused is not None:
            return refused[0].refusal(now)
        for account in accounts:
            account.watches_count += 1
        return None

    def _count_watches(self, now: float) -> None:
        """Replace the estimated watch counts with exact ones."""
        if now < self._count_at:
            return
        self._count_at = now + COUNT_SECONDS
        for account in self._accounts():
            account.watches_count = 0
        for user, key in self._watches():
            self._count_at += _COUNT_SECONDS_PER_WATCH
            for account in self._matching_accounts(user, (key,)):
                account.watches_count += 1


def _has_account(limit: Limit) -> bool:
    return bool(limit.requests or limit.watches or limit.write_rate or limit.connections)


def _request_charges(accounts: list[Account]) -> list[_Charge]:
    return [(each.requests, 1) for each in accounts if each.requests is not None]


def _watch_charges(accounts: list[Account], request: WatchCreateRequest) -> list[_Charge]:
    """Return the rate limit charges for creating a watch.

    Resumed watches have a separate rate limiter, because a client resumes all of its watches at once when it fails
    over, and any watch that is rejected would be terminated.
    """
    if request.start_revision <= 0:
        return _request_charges(accounts)
    return [(each.resumed_watches, 1) for each in accounts if each.resumed_watches is not None]


def _keys_of(request: Message) -> Iterable[bytes] | None:
    """Return the start key of each range in a request, or None if the request may be exempt from limits."""
    if type(request) is TxnRequest:
        return _keys_of_txn(request)
    key_of = _KEY_OF.get(type(request))
    if key_of is not None:
        return (key_of(request),)
    return () if type(request) in _COUNTED_FOR_USER else None


def _keys_of_txn(request: TxnRequest) -> set[bytes]:
    keys: set[bytes] = set()
    unvisited = [request]
    while unvisited:
        each = unvisited.pop()
        keys.update([compare.key for compare in each.compare])
        for operation in each.success + each.failure:
            if isinstance(operation, TxnRequest):
                unvisited.append(operation)
            else:
                keys.add(operation.key)
    return keys
