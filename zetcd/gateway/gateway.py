"""The protocol-independent interface between a gateway's actor and its core."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from zetcd.gateway.admission.gate import redirection_need
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Replies
from zetcd.gateway.request_pipeline import RequestPipeline
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.watches.session import WatchSession
from zetcd.gateway.watches.watches import Watches
from zetcd.messages.base import Message
from zetcd.messages.node import ActorRole, MetricSample


class ProtocolGateway:
    """Base class for gateway cores. Each subclass implements one client protocol, and `service` processes the requests.

    In each event loop iteration, the actor calls `step_node` for every message from the node, passes in the client
    input, and then calls the subclass's ``ready`` to collect the output.
    """

    def __init__(
        self,
        options: GatewayOptions,
        replies: Replies,
        slow_requests: SlowRequests,
        traffic: TrafficSampler,
        *,
        awaits_leader: bool = False,
    ) -> None:
        """Create the service, which responds through ``replies``. See `RequestPipeline` for ``awaits_leader``."""
        self.service: RequestPipeline = RequestPipeline(
            options,
            replies,
            awaits_leader=awaits_leader,
            watches=self._users_and_keys,
            is_connected=self._is_connected,
            traffic=traffic,
        )
        self.watches: Watches = Watches(self.service, options, self._move_watches)
        self.slow_requests = slow_requests
        #: Whether this member is redirecting clients to other members.
        self.is_aside = False
        #: Whether it does so because of damage. A member that only lags still serves the requests that it can.
        self.is_damaged = False
        self._reserve_count = options.limits.pending_requests_max // 4

    def _users_and_keys(self) -> Iterable[tuple[str, bytes]]:
        return self.watches.users_and_keys()

    def _is_connected(self, number: int) -> bool:
        """Return whether the connection with this number is still open."""
        raise NotImplementedError

    def _has_reserve(self, pending_count: int) -> bool:
        """Return whether any of the capacity reserved for reads is left.

        The reserve stops writes from starving reads.
        """
        reserve = self._reserve_count
        return pending_count < min(self.service.writes_count(), 4 * reserve) + reserve

    def step_node(self, message: Message, now: float) -> None:
        """Handle one message from another actor of this node."""
        self.service.step(message, now)

    def on_actor_started(self, neighbour: ActorRole, now: float) -> None:
        """Handle the restart of another actor. The restarted actor has lost its state and any unsent messages."""
        self.service.node.on_actor_started(neighbour, now)
        if neighbour is ActorRole.WATCH:
            self.watches.watch_restarted()

    @property
    def waiting_bytes(self) -> int:
        """The number of bytes queued for clients."""
        raise NotImplementedError

    def drain(self, now: float, seconds: float) -> None:
        """Redirect clients to other members, because this member will stop within ``seconds``."""
        self.service.drain()

    @property
    def is_idle(self) -> bool:
        """Whether all requests have completed."""
        raise NotImplementedError

    def close_clients(self) -> None:
        """Close all open calls and sessions, because the member is stopping or is no longer serving data."""
        raise NotImplementedError

    def update_redirection(self, now: float) -> None:
        """Start or stop redirecting clients to other members, depending on this member's state."""
        serving_state, before = self.service.serving_state, (self.is_aside, self.is_damaged)
        self.is_aside = bool(serving_state.step_aside_reason())
        self.is_damaged = self.is_aside and serving_state.is_damaged
        if (self.is_aside, self.is_damaged) > before:
            self._step_aside(now)

    def _should_redirect(self, request: Message) -> bool:
        return self.service.serving_state.sends_away(redirection_need(request))

    def _move_watches(self, session: WatchSession) -> None:
        """Make a client resume its watches, so that it can choose another member."""
        raise NotImplementedError

    def _step_aside(self, now: float) -> None:
        """Redirect streams and unstarted requests to other members.

        Writes that were already proposed remain pending.
        """
        raise NotImplementedError

    def wake_at(self) -> float:
        raise NotImplementedError

    def metrics(self) -> tuple[MetricSample, ...]:
        raise NotImplementedError

    def refusals(self) -> Counter[str]:
        """Return the number of calls and connections terminated by each limit."""
        return Counter(requests=self.service.failures.overload_count) + self.watches.refusals

    def limit_reached(self) -> str:
        """Describe the limit that is causing all new clients to be rejected, or return "" if there is none."""
        raise NotImplementedError

    def facts(self) -> dict[str, int]:
        raise NotImplementedError
