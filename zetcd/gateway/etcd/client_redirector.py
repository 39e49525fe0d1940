"""Rejects calls in a way that makes clients retry on another member (see docs/internals/slow-disks.md).

Invariant: a call is only rejected this way if it has had no effect, because the client will retry it even if it is a
write.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Final

from zetcd.errors import Code, Unhealthy
from zetcd.gateway.etcd.repeated_calls import FIRST_PAUSE_SECONDS, Attempt, RepeatedCalls
from zetcd.gateway.pending import Pending
from zetcd.gateway.transport.grpc import GrpcStatus, Head, Transport
from zetcd.gateway.transport.grpc.head import is_clientv3, is_own_client
from zetcd.gateway.transport.http import HTTP_TOKENS, HttpTransport

#: How long to delay the handshake on a new gRPC connection. This is longer than clientv3 waits before reopening a
#: keep-alive stream (0.5 s), but shorter than the default Kubernetes probe timeout (1 s).
HANDSHAKE_DELAY_SECONDS: Final = 0.75
#: A member that steps aside after a start delays no handshake for this long. A client that knows no other member has
#: used up much of its leases' time while it was reconnecting.
UNDELAYED_SECONDS: Final = 2.5
#: A delayed rejection uses at most this share of the time that its call has left. 50 such delays leave 0.5% of it.
_DEADLINE_SHARE: Final = 0.1
#: The zetcd client does not drop its only connection while a write is outstanding, so the server closes the connection
#: after this grace period.
_OWN_CLIENT_GRACE_SECONDS: Final = 0.5
#: The zetcd client reconnects when a watch is rejected. This delay paces it, and lets it send its renewals first.
_OWN_WATCH_SECONDS: Final = 0.25
#: A postponed client is asked to reconnect at most this often, which is how often gRPC dials a member that is down.
_RECONNECT_SECONDS: Final = 1.0
#: The same for a client that may have other endpoints. A reconnect restarts its round robin at a random member.
_RARE_RECONNECT_SECONDS: Final = 30.0
#: How long a load balancer may take to notice that a cluster has become a standby.
_BALANCER_SECONDS: Final = 10.0
#: The only status that makes clientv3 retry a write (up to 100 times). gRPC itself retries an unprocessed call only
#: once.
_NOT_SENT: Final = GrpcStatus(Code.UNAVAILABLE, "there is no connection available")


class ClientRedirector:
    """Redirects gRPC and HTTP clients to other members."""

    def __init__(self, grpc: Transport, http: HttpTransport, timeout_seconds: float) -> None:
        self._grpc = grpc
        self._http = http
        #: The request timeout. A postponed call waits no longer than a held one, which clientv3 also repeats.
        self._timeout_seconds = timeout_seconds
        #: The time at which the cluster last became a standby.
        self.demoted_at = float("-inf")
        #: Until this time, a member that has stepped aside delays rejections instead of handshakes.
        self.undelayed_until = float("-inf")
        #: A heap of (time, call token, status, attempt) for the rejections that have not been sent yet.
        self._delayed: list[tuple[float, int, GrpcStatus, Attempt | None]] = []
        self._repeated = RepeatedCalls()

    def drain_connection(self, token: int, head: Head, now: float) -> None:
        """Tell the client not to start any more calls on this call's connection."""
        if token >= HTTP_TOKENS:
            self._http.drain_connection(token)
        else:
            grace_seconds = _OWN_CLIENT_GRACE_SECONDS if is_own_client(head) else float("inf")
            self._grpc.drain_connection(token, now, grace_seconds)

    def divert(
        self, token: int, head: Head, reason: str, now: float, deadline: float | None = None
    ) -> bool:
        """Steer a client away from this member, which lags, and return whether its call was rejected.

        The client may have no other endpoint, so the call is rejected only if the client retries until its deadline.
        Other calls wait, as they do in etcd.
        """
        if token < HTTP_TOKENS and is_own_client(head):
            # This client switches endpoints by itself, and keeps the connection if it has only one.
            unhealthy = GrpcStatus(Unhealthy.code, Unhealthy.text, hint=reason)
            if head.method.client_streams:
                heappush(self._delayed, (now + _OWN_WATCH_SECONDS, token, unhealthy, None))
            else:
                self._grpc.finish(token, unhealthy)
            return True
        if not keeps_retrying(token, head):
            self.drain_connection(token, head, now)
            return False
        left_seconds = float("inf") if deadline is None else deadline - now
        if left_seconds > 0 and now < self.undelayed_until:
            self.postpone(token, head, now)
            return True
        self.drain_connection(token, head, now)
        if left_seconds > 0 and self._grpc.has_skipped_handshake(token):
            # The delayed handshake does not slow a client behind a proxy, which would use up its retries in seconds.
            delay = min(HANDSHAKE_DELAY_SECONDS, _DEADLINE_SHARE * left_seconds)
            heappush(self._delayed, (now + delay, token, _NOT_SENT, None))
        else:
            self._grpc.finish(token, _NOT_SENT)
        return True

    def postpone(self, token: int, head: Head, now: float) -> None:
        """Make a gRPC client repeat a call after a short pause, while handshakes are not delayed.

        A client that knows several members tries the next. One behind a load balancer has to reconnect for that.
        """
        self._drain_if_older(token, head, now, _RECONNECT_SECONDS)
        heappush(self._delayed, (now + FIRST_PAUSE_SECONDS, token, _NOT_SENT, None))

    def postpone_until_deadline(
        self, token: int, head: Head, message: bytes, now: float, deadline: float | None
    ) -> None:
        """Postpone a unary call of clientv3, for longer each time that it comes back, so that its retries last."""
        until = float("inf") if deadline is None else deadline
        pause_max = min(
            max(_DEADLINE_SHARE * (until - now), FIRST_PAUSE_SECONDS), self._timeout_seconds
        )
        attempt = self._repeated.arrive(
            hash((head.method.path, message)),
            until,
            now,
            round_trip=self._grpc.round_trip(token),
            pause_max=pause_max,
        )
        # By the time that the pause is long and has stopped growing, several reconnects have not helped.
        is_stuck = attempt.pause >= max(pause_max, _RECONNECT_SECONDS)
        may_help = attempt.is_straight_back and not is_stuck
        age = _RECONNECT_SECONDS if may_help else _RARE_RECONNECT_SECONDS
        self._drain_if_older(token, head, now, age)
        heappush(self._delayed, (now + attempt.pause, token, _NOT_SENT, attempt))

    def _drain_if_older(self, token: int, head: Head, now: float, seconds: float) -> None:
        if now >= self._grpc.connected_at(token) + seconds:
            self.drain_connection(token, head, now)

    def wake_at(self) -> float:
        return self._delayed[0][0] if self._delayed else float("inf")

    def send_due(self, now: float) -> None:
        """Send the delayed rejections that are due."""
        while self._delayed and self._delayed[0][0] <= now:
            _, token, status, attempt = heappop(self._delayed)
            self._grpc.finish(token, status)
            if attempt is not None:
                self._repeated.record_refusal(attempt, now)

    def send_all(self) -> None:
        """Send all delayed rejections, because the reason for their delay is gone."""
        self.send_due(float("inf"))
        self._repeated.clear()

    def refuse(self, token: int, head: Head, reason: str, now: float) -> None:
        """Reject a call that has had no effect. Drain the connection first, so the retry goes to another member."""
        self.drain_connection(token, head, now)
        unhealthy = GrpcStatus(Unhealthy.code, Unhealthy.text, hint=reason)
        if token >= HTTP_TOKENS:
            self._http.refuse(token, unhealthy)
        elif is_own_client(head):
            self._grpc.finish(token, unhealthy)
        elif keeps_retrying(token, head):
            self._grpc.finish(token, _NOT_SENT)
        else:
            self._grpc.refuse_unprocessed(token)

    def to_primary(
        self, token: int, pending: Pending, fail: Callable[[], None], now: float
    ) -> None:
        """Reject a request on a standby by calling ``fail``, and make the client reconnect via its load balancer.

        Immediately after a cutover, the response makes clientv3 retry the call, so the application does not see an
        error.
        """
        head = pending.credentials
        if not token or not isinstance(head, Head):
            fail()
            return
        if token >= HTTP_TOKENS:
            self.drain_connection(token, head, now)
        elif (
            token == pending.request_id
            and is_clientv3(head)
            and now < self.demoted_at + _BALANCER_SECONDS
        ):
            self.refuse(token, head, "", now)
        fail()
        # If GOAWAY were sent first, the zetcd client would retry a read and never see the error.
        self.drain_connection(token, head, now)


def keeps_retrying(token: int, head: Head) -> bool:
    """Return whether a client is known to retry a rejected call, or to reopen a closed stream.

    clientv3 retries every unary method, and reopens the two bidirectional streams, Watch and LeaseKeepAlive. It never
    retries a method that streams only its response: RangeStream, Observe and Snapshot.
    """
    is_retried = head.method.client_streams or not head.method.server_streams
    return token < HTTP_TOKENS and (is_own_client(head) or (is_retried and is_clientv3(head)))
