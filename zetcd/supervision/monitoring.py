"""Maintains and serves the health verdict, the console overview and `top` within the supervisor."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from zetcd.actors.actor import RAFT, SNAPSHOT, WAL, gateway_addresses
from zetcd.actors.parts import Part, handlers, on_from, on_timed, on_timed_from
from zetcd.config import Config
from zetcd.config.shared import changed_settings
from zetcd.messages.base import Message
from zetcd.messages.health import ClusterView
from zetcd.messages.node import MetricsRequest, MetricsResponse, OverviewQuery
from zetcd.messages.top import GatewayTraffic, TopQuery
from zetcd.runtime.mailbox import Address
from zetcd.runtime.processes.process import process_age_seconds
from zetcd.supervision.config_file import ConfigFile
from zetcd.supervision.health import NodeHealth, verdict_metrics
from zetcd.supervision.latency import NodeLatency
from zetcd.supervision.metrics import archive_metrics, node_metrics
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.overview import NodeOverview
from zetcd.supervision.processes import ProcessTable
from zetcd.supervision.repairs import Repairs
from zetcd.supervision.restart_policy import RestartPolicy
from zetcd.supervision.traffic import NodeTraffic


class SupervisorView(NamedTuple):
    """The parts of the supervisor's state that monitoring needs access to."""

    addresses: tuple[Address, ...]
    policy: RestartPolicy
    processes: ProcessTable
    repairs: Repairs
    is_ready: Callable[[], bool]
    status: Callable[[], NodeStatus]


class Monitoring:
    """Responds to user queries and health probes using actor reports and the raft actor's cluster view."""

    def __init__(
        self,
        config: Config,
        member: SupervisorView,
        send: Callable[[Address, Message], object],
        *,
        notifies: bool,
        file: ConfigFile | None,
    ) -> None:
        self._config = config
        self._member = member
        self._send = send
        self._forked_at = time.monotonic() - process_age_seconds()
        self.health = NodeHealth(config, notifies=notifies, file=file)
        self._latency = NodeLatency(member.processes.all)
        self._overview = NodeOverview(
            config.name,
            member.processes.reported_samples,
            member.status,
            changed_settings(config),
            self._latency.last_minute,
        )
        self._traffic = NodeTraffic(config.name, gateway_addresses(config))

    def as_part(self) -> Part:
        return Part(
            handlers(
                on_timed(ClusterView, self._on_view),
                on_from(
                    MetricsRequest,
                    lambda sender, request: self._send(sender, self._metrics(request.request_id)),
                ),
                on_timed_from(OverviewQuery, self._respond_overview),
                on_timed_from(
                    TopQuery, lambda sender, _, now: self._traffic.record_request(sender, now)
                ),
                on_timed_from(GatewayTraffic, self._traffic.record_report),
            ),
            advance=self._advance,
        )

    def _advance(self, now: float) -> None:
        for gateway, due in self._traffic.take(now):
            self._send(gateway, due)

    def _respond_overview(self, sender: Address, query: OverviewQuery, now: float) -> None:
        verdict = self.health.verdict(now, time.time())
        self._send(sender, self._overview.respond(query, verdict, now))

    def _on_view(self, view: ClusterView, now: float) -> None:
        restarts = {
            str(each): self._member.policy.failures(each) for each in self._member.addresses
        }
        self.health.repair = self._member.repairs.policy.condition(time.time())
        self.health.latency = self._latency.record_view(view, now)
        details = self._overview.record_view(view, now, is_ready=self._member.is_ready())
        states = self._member.processes.states()
        gateways = {
            str(each): states.gateways.get(str(each))
            if self._member.policy.is_actor_ready(each)
            else None
            for each in gateway_addresses(self._config)
        }
        self.health.record_gateways(gateways, now)
        others = [each.condition for each in view.reports]
        wal = states.wal if self._member.policy.is_actor_ready(WAL) else None
        self.health.archive.observe(wal, others, now, time.time())
        if states.wal is not None and states.wal.archive is not None:
            suspicions = self._member.repairs.policy.ledger.suspicions()
            self.health.archiver.record_suspicions(suspicions, states.wal.archive.index)
        condition = self.health.record_view(
            view, states, restarts, now, details, traffic=self._traffic.record_view(view, now)
        )
        if condition is not None:
            self._send(RAFT, condition)
        for request in self.health.disarms(now):
            self._send(SNAPSHOT, request)

    def _metrics(self, request_id: int) -> MetricsResponse:
        """Return the data needed to serve /metrics and /health/cluster."""
        status = self._member.status()
        assert status.verdict is not None
        own = node_metrics(self._config, status.actors, time.monotonic() - self._forked_at)
        own += verdict_metrics(status.verdict) + self._member.repairs.metrics()
        samples = (*own, *archive_metrics(status), *self._member.processes.reported_samples())
        return MetricsResponse(request_id, samples, msgspec.json.encode(status.verdict))
