"""Lets the HTTP endpoints query the member's state and metrics, and perform reads for health probes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from zetcd.gateway.auth.addresses import hides_from_request
from zetcd.gateway.etcd.debug import ProcessInfo, vars_response
from zetcd.gateway.etcd.metrics import identity_metrics, zero_call_metrics
from zetcd.gateway.etcd.replies import EtcdReplies, Recipient
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending
from zetcd.gateway.request_pipeline import RequestPipeline
from zetcd.gateway.transport.grpc import Method
from zetcd.gateway.transport.http import HttpRequest, HttpResponse
from zetcd.messages.cluster import AlarmType
from zetcd.messages.kv import RangeRequest
from zetcd.messages.node import MetricSample, MetricsRequest

#: Timeout for fetching metrics from the supervisor.
_METRICS_SECONDS: Final = 2.0


class ProbeTarget:
    """Provides `Endpoints` with information about this member."""

    def __init__(
        self,
        options: GatewayOptions,
        service: RequestPipeline,
        replies: EtcdReplies,
        methods: Iterable[Method],
        *,
        clock: Callable[[], float],
        send_query: Callable[[MetricsRequest], None],
    ) -> None:
        self._options = options
        self._service = service
        self._replies = replies
        self._zero_samples = zero_call_metrics(methods)
        self.serving_state = service.serving_state
        self._clock = clock
        self._send_query = send_query

    @property
    def has_cluster_version(self) -> bool:
        """Whether the cluster's version has been decided. This happens when the first leader is elected."""
        return self._service.has_leader or self._service.has_applied()

    @property
    def is_apply_busy(self) -> bool:
        """Whether the apply actor is busy with a slow log entry."""
        return self._service.node.is_apply_busy

    @property
    def is_audit_blocked(self) -> bool:
        """Whether changes are rejected because a required audit log cannot be written."""
        audit = self._service.audit
        return audit is not None and audit.backlog.is_blocked

    def alarms(self) -> tuple[AlarmType, ...]:
        """Return the active alarms."""
        return self._service.alarms()

    def hides_addresses(self, requested: HttpRequest) -> bool:
        """Return whether the sender of a request may not learn the cluster's addresses."""
        return hides_from_request(requested, self._options, self._service.identity, self._clock())

    def renew_token(self, token: str) -> str:
        """Return a fresh copy of a valid token, or "" if there is none."""
        return self._service.identity.renew(token, self._clock())

    def read(self, request_id: int, request: RangeRequest, responder: Recipient) -> None:
        """Perform an internal read, which bypasses permission checks and is allowed even on a learner."""
        timeout = self._options.request_timeout_seconds
        now = self._clock()
        pending = Pending(responder, request_id, request, started=now, deadline=now + timeout)
        self._replies.open(pending)
        self._service.submit_internal(pending)

    def request_metrics(self, request_id: int) -> float:
        """Request the node-wide metrics from the supervisor, and return the deadline for the response."""
        self._send_query(MetricsRequest(request_id))
        return self._clock() + _METRICS_SECONDS

    def own_metrics(self) -> tuple[MetricSample, ...]:
        """Return the member-wide metrics. Only one gateway per member reports them."""
        options = self._options
        identity = identity_metrics(
            options.server_version,
            options.node_id,
            has_cluster_version=self.has_cluster_version,
        )
        return (*identity, *self._zero_samples)

    def variables(self, process: ProcessInfo, samples: Sequence[MetricSample]) -> HttpResponse:
        """Build the ``/debug/vars`` response."""
        return vars_response(process, self._options.node_id, self._service.info, samples)
