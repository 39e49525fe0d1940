"""Reads the counters from which `zetcd.health.latency` derives how long calls take and where they wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.health.latency.durations import Durations
from zetcd.health.latency.readings import PERIOD_SECONDS, Reading, Readings, Scheduling
from zetcd.health.overview import CallLatency
from zetcd.health.verdict import quorum_of
from zetcd.messages.health import ClusterView, SlowCalls, Waits
from zetcd.messages.node import ActorRole
from zetcd.runtime.processes.cpu_waits import scheduling_of, throttled_seconds
from zetcd.supervision.processes import ActorProcess
from zetcd.telemetry.metrics import DEFINITIONS

_CALLS: Final = "zetcd_gateway_call_seconds"
_SYNCS: Final = "etcd_disk_wal_fsync_duration_seconds"
_TICKS: Final = "zetcd_raft_tick_lateness_seconds"
_TRIPS: Final = "etcd_network_peer_round_trip_time_seconds"
_LOGGED: Final = "etcd_disk_wal_write_bytes_total"
_BATCHES: Final = "zetcd_gateway_batches_total"
_QUEUED: Final = "zetcd_gateway_queue_seconds_total"
_BOUNDS: Final = {name: DEFINITIONS[name].buckets for name in (_CALLS, _SYNCS, _TICKS, _TRIPS)}
#: The processes that a call passes through.
_ROLES: Final = {
    ActorRole.GATEWAY: "gateway",
    ActorRole.ETCD_GATEWAY: "gateway",
    ActorRole.RAFT: "raft",
    ActorRole.WAL: "wal",
    ActorRole.APPLY: "apply",
    ActorRole.PEER_TLS: "peer-tls",
}
_NONE: Final = Durations()


class NodeLatency:
    """Takes a reading every period, and provides the figures for the health reports and the overview."""

    def __init__(self, processes: Callable[[], Iterable[ActorProcess]]) -> None:
        self._processes = processes
        self._readings = Readings()
        self._view: ClusterView | None = None
        self._read_at = float("-inf")
        self._had_leader = True

    def record_view(self, view: ClusterView, now: float) -> tuple[SlowCalls | None, Waits | None]:
        """Return this member's slow calls, and its waits if any member's calls are slow."""
        self._view = view
        readings = self._readings
        if not view.own.leader:
            self._had_leader = False
        if now >= self._read_at + PERIOD_SECONDS:
            readings.add(self._reading(view, now))
            self._read_at, self._had_leader = now, True
        elif len(readings.best_ms) < len(view.own.distances):
            readings.record_floors(_floors_ms(view))
        is_wanted = readings.slow is not None
        for each in view.reports:
            is_wanted = is_wanted or each.condition.slow_calls is not None
        return readings.slow, readings.waits() if is_wanted else None

    def last_minute(self, now: float) -> CallLatency | None:
        """Return the figures for the overview, or None before the first view."""
        if (view := self._view) is None:
            return None
        voters = [each.id for each in view.members if not each.is_learner]
        is_leader = view.own.leader == view.own.id
        peers, needed = (
            (voters, quorum_of(len(voters)) - 1) if is_leader else ([view.own.leader], 1)
        )
        return self._readings.latency(self._reading(view, now), peers, needed)

    def _reading(self, view: ClusterView, now: float) -> Reading:
        numbers = dict.fromkeys((_LOGGED, _BATCHES, _QUEUED), 0.0)
        found: dict[tuple[str, ...], Durations] = {}
        processes: dict[int, Scheduling] = {}
        for process in self._processes():
            if (role := _ROLES.get(process.address.role)) is None:
                continue
            if counters := scheduling_of(process.pid):
                processes[process.pid] = Scheduling(role, *counters)
            for each in process.reported_samples:
                if each.name in numbers:
                    numbers[each.name] += each.value
                elif each.name in _BOUNDS:
                    key = (each.name, *each.labels)
                    durations = Durations(_BOUNDS[each.name], each.counts, each.value)
                    found[key] = found[key].plus(durations) if key in found else durations
        return Reading(
            seconds=now,
            reads=found.get((_CALLS, "read"), _NONE),
            large_reads=found.get((_CALLS, "large-read"), _NONE),
            writes=found.get((_CALLS, "write"), _NONE),
            syncs=found.get((_SYNCS,), _NONE),
            late_ticks=found.get((_TICKS,), _NONE),
            round_trips={int(key[1], 16): each for key, each in found.items() if key[0] == _TRIPS},
            processes=processes,
            throttled_seconds=throttled_seconds(),
            logged_bytes=numbers[_LOGGED],
            batches=numbers[_BATCHES],
            queued_seconds=numbers[_QUEUED],
            floors_ms=_floors_ms(view),
            had_leader=self._had_leader,
        )


def _floors_ms(view: ClusterView) -> dict[NodeID, int]:
    return {each.id: each.round_trip_ms for each in view.own.distances if each.round_trip_ms}
