"""Lets the HTTP endpoints query the member's state and metrics, and perform reads for health probes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from zetcd.gateway.etcd.debug import this_process, vars_answer
from zetcd.gateway.etcd.metrics import identity_metrics, zero_call_metrics
from zetcd.gateway.etcd.replies import EtcdReplies, Recipient
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending
from zetcd.gateway.service import Service
from zetcd.gateway.transport.grpc import Method
from zetcd.gateway.transport.http import HttpAnswer
from zetcd.messages.cluster import AlarmType
from zetcd.messages.kv import RangeRequest
from zetcd.messages.node import Figure, FiguresRequest

#: Timeout for fetching metrics from the supervisor.
_METRICS_SECONDS: Final = 2.0


class Probed:
    """Provides `Endpoints` with information about this member."""

    def __init__(
        self,
        options: GatewayOptions,
        service: Service,
        replies: EtcdReplies,
        methods: Iterable[Method],
        *,
        clock: Callable[[], float],
        ask: Callable[[FiguresRequest], None],
    ) -> None:
        self._options = options
        self._service = service
        self._replies = replies
        self._zero_samples = zero_call_metrics(methods)
        self.standing = service.standing
        self._clock = clock
        self._ask = ask

    @property
    def has_cluster_version(self) -> bool:
        """Whether the cluster's version has been decided. This happens when the first leader is elected."""
        return self._service.has_leader or self._service.has_applied()

    @property
    def is_apply_busy(self) -> bool:
        """Whether the apply actor is busy with a slow log entry."""
        return self._service.node.is_apply_busy

    def alarms(self) -> tuple[AlarmType, ...]:
        """Return the active alarms."""
        return self._service.alarms()

    def read(self, request_id: int, request: RangeRequest, asker: Recipient) -> None:
        """Perform an internal read, which bypasses permission checks and is allowed even on a learner."""
        timeout = self._options.request_timeout_seconds
        now = self._clock()
        pending = Pending(asker, request_id, request, started=now, deadline=now + timeout)
        self._replies.open(pending)
        self._service.submit_inside(pending)

    def ask_metrics(self, request_id: int) -> float:
        """Request the node-wide metrics from the supervisor, and return the deadline for the response."""
        self._ask(FiguresRequest(request_id))
        return self._clock() + _METRICS_SECONDS

    def own_metrics(self) -> tuple[Figure, ...]:
        """Return the member-wide metrics. Only one gateway per member reports them."""
        options = self._options
        identity = identity_metrics(
            options.server_version,
            options.node_id,
            has_cluster_version=self.has_cluster_version,
        )
        return (*identity, *self._zero_samples)

    def variables(self, samples: Sequence[Figure]) -> HttpAnswer:
        """Build the ``/debug/vars`` response."""
        return vars_answer(this_process(), self._options.node_id, self._service.info, samples)
