"""Reports node health to the raft actor and computes the verdict from the raft actor's cluster view."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.config import Config
from zetcd.config.auto_compaction import parse_retention
from zetcd.config.shared import cluster_settings
from zetcd.health import MemberState, Status, Verdict, Writes, assess, unknown_verdict
from zetcd.health.quota.disarm import AutoDisarm
from zetcd.health.recent import WindowedCounter
from zetcd.health.verdict import Standby
from zetcd.health.verdict.roster import roster_of
from zetcd.messages.cluster import AlarmAction, AlarmRequest
from zetcd.messages.damage import RepairCondition
from zetcd.messages.health import (
    ClusterView,
    NodeCondition,
    Setting,
    SlowCalls,
    StoreSpace,
    Waits,
    WriteFailure,
)
from zetcd.messages.node import MetricSample
from zetcd.messages.request_text import printable
from zetcd.messages.state import (
    ActorStates,
    ApplyActorState,
    GatewayActorState,
    SnapshotActorState,
    StoreGrowth,
)
from zetcd.runtime.files.archive_hold import read_summary
from zetcd.runtime.files.background import LatestResult
from zetcd.runtime.peers.own_address import lost_address
from zetcd.runtime.processes.memory import Memory
from zetcd.supervision.config_file import ConfigFile
from zetcd.supervision.evidence import ArchiverMonitor, GatewayFailures, ReplicatorMonitor
from zetcd.supervision.memory import AuthorityMonitor, ClusterArchive
from zetcd.supervision.memory_limit import MemoryLimitWarning
from zetcd.supervision.recoverable import RecoverableMonitor
from zetcd.supervision.service import service_of
from zetcd.telemetry.metrics import sample

_FSYNC_SECONDS: Final = 60.0
#: The minimum number of fdatasync samples needed to assess the disk. A single slow call on an idle member does not mean
#: that the disk is slow.
_FSYNCS_MIN: Final = 10
_RESTARTS_SECONDS: Final = 900.0
#: The maximum age of a cluster view. The raft actor sends one twice a second, but at most once per tick.
_VIEW_SECONDS_MAX: Final = 3.0


class NodeHealth:
    """Tracks node and cluster health on behalf of the supervisor."""

    def __init__(
        self, config: Config, *, notifies: bool = False, file: ConfigFile | None = None
    ) -> None:
        self._file = file
        self._settings = tuple(Setting(*each) for each in cluster_settings(config))
        #: The latest result of `NodeLatency.record_view`.
        self.latency: tuple[SlowCalls | None, Waits | None] = (None, None)
        self._name = printable(config.name)
        self._peer_urls = config.initial_advertise_peer_urls
        self._service = service_of(config, notifies=notifies)
        self._quota_bytes = config.quota_bytes() or 0
        self._requires_encryption = config.encryption_required
        self._view_seconds_max = _VIEW_SECONDS_MAX + config.raft_tick_seconds()
        self._view: tuple[ClusterView, float] | None = None
        self._fsync_seconds = WindowedCounter(_FSYNC_SECONDS)
        self._fsync_count = WindowedCounter(_FSYNC_SECONDS)
        self._restarts: dict[str, WindowedCounter] = {}
        self._disarm = AutoDisarm() if config.auto_disarm_nospace else None
        kept = parse_retention(config.auto_compaction_mode, config.auto_compaction_retention)
        self._wants_memory = bool(config.memory_dir) and config.apply.store_location != "disk"
        self._compacts = bool(kept)
        self._gateway_failures = GatewayFailures()
        self._write_failures: tuple[WriteFailure, ...] = ()
        self.repair = RepairCondition()
        self.archive_summary = LatestResult(partial(read_summary, Path(config.wal_dir)), None)
        self.archiver = ArchiverMonitor(self.archive_summary)
        self.archive = ClusterArchive(Path(config.wal_dir), is_expected=self._service.is_set_up)
        self._recoverable = RecoverableMonitor(config)
        self._authorities = AuthorityMonitor(Path(config.data_dir))
        self.replicator = ReplicatorMonitor()
        self._memory_limit = MemoryLimitWarning(config, Memory())

    def record_gateways(self, gateways: Mapping[str, GatewayActorState | None], now: float) -> None:
        """Record the state of each gateway, which is None for a gateway that is not ready."""
        self._write_failures = self._gateway_failures.collect(gateways, now)

    def record_view(
        self,
        view: ClusterView,
        states: ActorStates,
        restarts: Mapping[str, int],
        now: float,
        details: tuple[bool, bytes] = (False, b""),
        *,
        traffic: tuple[bool, bytes] = (False, b""),
    ) -> NodeCondition | None:
        """Store the cluster view.

        Return the node's condition if the raft actor's copy of that condition is outdated.

        Args:
            view: the view that was just received.
            states: the latest state of each actor.
            restarts: the number of times each actor has restarted since the node started.
            now: the monotonic time, in seconds.
            details: a tuple of (whether to request details from other members, this member's own details).
            traffic: like ``details``, but for the traffic statistics shown by ``top``.
        """
        self._memory_limit.record_members(len(view.members))
        apply, snapshot = states.apply or ApplyActorState(), states.snapshot or SnapshotActorState()
        lag = states.wal.archive.lag_seconds if states.wal and states.wal.archive else None
        phase = "" if apply.standby_phase is None else apply.standby_phase.name.lower()
        condition = replace(
            self._condition(states, restarts, now),
            wants_details=details[0],
            details=details[1],
            write_failures=self._write_failures,
            archive=self.archiver.condition(lag, now),
            service=self._service,
            space=self._space(states.apply, snapshot.growth),
            wants_traffic=traffic[0],
            traffic=traffic[1],
            compared_time=int(snapshot.compared_time),
            standby=self.replicator.condition(phase, now),
            counterpart=self.replicator.counterpart(
                (each.counterpart for each in states.gateways.values()), now
            ),
            repair=self.repair,
            hidden_seconds=max((e.hidden_seconds for e in states.gateways.values()), default=0),
            lost_address="" if view.own.leader else lost_address(self._peer_urls),
            recoverable=self._recoverable.observe(states, self.repair, now),
            archive_record=self.archive.record,
            unarchived_seconds=self.archive.unarchived_seconds,
            changed_authorities=self._authorities.changed(states.certificates, now),
            certificates_begin=int(max((each.begins for each in states.certificates), default=0)),
            slow_calls=self.latency[0],
            waits=self.latency[1],
            settings=self._settings,
            has_changed_file=self._file is not None and self._file.has_changed(now),
        )
        self._view = (replace(view, own=replace(view.own, condition=condition)), now)
        return None if condition == view.own.condition else condition

    def disarms(self, now: float) -> tuple[AlarmRequest, ...]:
        """Return a request for each NOSPACE alarm that should be disarmed now.

        Call this after each call to `record_view`.
        """
        if self._disarm is None or self._view is None:
            return ()
        due = self._disarm.due(roster_of(self._view[0]), now)
        return tuple(AlarmRequest(AlarmAction.DEACTIVATE, e.member_id, e.alarm) for e in due)

    def verdict(self, now: float, wall_seconds: float) -> Verdict:
        """Return this member's assessment of cluster health."""
        if self._view is None:
            return unknown_verdict(f"{self._name} is starting.")
        view, at = self._view
        if now - at > self._view_seconds_max:
            return unknown_verdict(
                f"The raft process on {self._name} has been unresponsive for {now - at:.0f} s."
            )
        return assess(view, wall_seconds)

    def _space(self, apply: ApplyActorState | None, growth: StoreGrowth) -> StoreSpace:
        budget = apply.memory_budget_bytes if apply and not apply.is_in_memory else None
        return StoreSpace(
            growth.live_bytes,
            None if growth.full_seconds is None else int(growth.full_seconds),
            int(3600 * growth.live_bytes_per_second),
            int(3600 * growth.history_bytes_per_second),
            compacts=self._compacts,
            disarms=self._disarm is not None,
            memory_budget_bytes=budget if self._wants_memory else None,
            shortages=apply.shortages if apply else (),
        )

    def _condition(
        self, states: ActorStates, restarts: Mapping[str, int], now: float
    ) -> NodeCondition:
        apply = states.apply or ApplyActorState()
        certificates: dict[str, int] = {}
        for file in states.certificates:
            certificates[file.use] = int(
                min(file.expires, certificates.get(file.use, file.expires))
            )
        if states.wal is not None:
            self._fsync_seconds.record(states.wal.fsync_seconds, now)
            self._fsync_count.record(states.wal.fsync_count, now)
        for actor, count in restarts.items():
            self._restarts.setdefault(actor, WindowedCounter(_RESTARTS_SECONDS)).record(count, now)
        fsyncs = self._fsync_count.growth
        return NodeCondition(
            alarms=apply.alarms,
            store_bytes=apply.used_bytes,
            quota_bytes=self._quota_bytes,
            fsync_ms=int(1000 * self._fsync_seconds.growth / fsyncs)
            if fsyncs >= _FSYNCS_MIN
            else 0,
            certificates=tuple(sorted(certificates.items())),
            damaged_revocation_lists=tuple(
                sorted({each.listener for each in states.certificates if each.has_damaged_list})
            ),
            restarts=tuple(
                (name, int(each.growth)) for name, each in self._restarts.items() if each.growth
            ),
            members_without_key=len(apply.encryption.waits_for) if apply.encryption else 0,
            requires_encryption=self._requires_encryption,
            long_entry_seconds=int(apply.long_entry_seconds),
        )


def verdict_metrics(verdict: Verdict) -> tuple[MetricSample, ...]:
    """Convert a verdict to samples for /metrics."""
    states = [each.state for each in verdict.members]
    return (
        *(sample("zetcd_cluster_status", each is verdict.status, each.value) for each in Status),
        sample("zetcd_cluster_writable", verdict.writes is Writes.WORK),
        sample("zetcd_cluster_failures_tolerated", verdict.failures_tolerated),
        *(sample("zetcd_cluster_members", states.count(each), each.value) for each in MemberState),
        *_standby_metrics(verdict.standby),
    )


def _standby_metrics(standby: Standby | None) -> tuple[MetricSample, ...]:
    if standby is None:
        return ()
    return (
        sample("zetcd_standby_following", standby.is_following),
        sample("zetcd_standby_lag_seconds", standby.lag_seconds),
    )
