"""Serves the ``overview`` call by retaining an hour of chart data and collecting member details.

Member details are attached to health reports on demand. After receiving an overview request, a member sets
``wants_details`` in its reports for several seconds. Any member that sees this flag includes its own details in the
reports it sends.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from zetcd.core.archive.summary import ArchiveSummary
from zetcd.health import Verdict
from zetcd.health.overview import (
    ArchiveStatus,
    CallLatency,
    MemberDetails,
    Overview,
    ProcessInfo,
    StoreMoment,
)
from zetcd.health.overview.events import Events
from zetcd.health.overview.timeline import POINT_SECONDS, Sample, Timeline, Total, with_metrics
from zetcd.health.verdict.redaction import without_addresses
from zetcd.messages.health import ClusterView
from zetcd.messages.node import MetricSample, OverviewQuery, OverviewResult
from zetcd.messages.state import ActorStates
from zetcd.supervision.node_status import ActorStatus, NodeStatus

#: How long to keep collecting member details after a request. The console polls every 5 s.
_COLLECTION_SECONDS: Final = 12.0
_DETAILS_SECONDS: Final = 5.0
#: Other members' reports are ignored if the raft actor has not sent a cluster view for this long.
_VIEW_SECONDS: Final = 3.0
_DURATIONS: Final = {
    "zetcd_raft_tick_lateness_seconds": "raft",
    "etcd_disk_wal_fsync_duration_seconds": "wal",
    "zetcd_apply_batch_duration_seconds": "apply",
    "zetcd_auth_bcrypt_seconds": "password",
}
_REVISION: Final = "etcd_debugging_mvcc_current_revision"
_COMPACTED: Final = "etcd_debugging_mvcc_compact_revision"
_KEYS: Final = "etcd_debugging_mvcc_keys_total"
_READS: Final = "etcd_mvcc_range_total"
_STORE: Final = "etcd_mvcc_db_total_size_in_use_in_bytes"
_CONNECTIONS: Final = "zetcd_gateway_connections"
_NUMBERS: Final = frozenset({_REVISION, _COMPACTED, _KEYS, _READS, _STORE, _CONNECTIONS})
_DETAILS_DECODER: Final = msgspec.json.Decoder(MemberDetails)


class NodeOverview:
    """Holds the data that the supervisor needs to respond to overview requests."""

    def __init__(
        self,
        name: str,
        samples: Callable[[], Iterable[MetricSample]],
        status: Callable[[], NodeStatus],
        settings: dict[str, str] | None = None,
        latency: Callable[[float], CallLatency | None] = lambda _now: None,
    ) -> None:
        """Start with empty charts. ``status`` and ``latency`` are called only while details are requested."""
        self._samples = samples
        self._status = status
        self._latency = latency
        self._settings = settings or {}
        self._timeline = Timeline()
        self._events = Events(name, int(time.time()))
        self._view: ClusterView | None = None
        self._viewed_at = self._sampled_at = self._detailed_at = self._requested_at = float("-inf")
        self._is_current = True
        #: This member's details, encoded as JSON.
        self._details = b""
        self._numbers: dict[str, int] = {}

    def record_view(self, view: ClusterView, now: float, *, is_ready: bool) -> tuple[bool, bytes]:
        """Record the raft actor's view of the cluster.

        Return a pair. The first item is whether this member is requesting details from its peers. The second contains
        this member's own details, if any member has requested them.
        """
        self._view = view
        self._viewed_at = now
        self._events.record_view(view, int(time.time()))
        self._is_current = self._is_current and is_ready and not _is_behind(view)
        if now >= self._sampled_at + POINT_SECONDS:
            self._sample(now)
        is_wanted = any(each.condition.wants_details for each in view.reports)
        return now < self._requested_at + _COLLECTION_SECONDS, self._own_details(
            now
        ) if is_wanted else b""

    def respond(self, query: OverviewQuery, verdict: Verdict, now: float) -> OverviewResult:
        """Build the response to a gateway's overview query."""
        wall = int(time.time())
        if query.hides_addresses:
            verdict = without_addresses(verdict)
        overview = Overview(time=wall, verdict=verdict, needs_user=True)
        if not query.needs_user:
            self._requested_at = now
            is_fresh = self._view is not None and now < self._viewed_at + _VIEW_SECONDS
            reports = self._view.reports if self._view is not None and is_fresh else ()
            sent = (self._own_details(now), *(each.condition.details for each in reports))
            overview = Overview(
                time=wall,
                verdict=verdict,
                revision=self._numbers.get(_REVISION, 0),
                compact_revision=max(0, self._numbers.get(_COMPACTED, 0)),
                keys=self._numbers.get(_KEYS),
                details=tuple(filter(None, map(_decode_details, sent))),
                points=self._timeline.points(max(query.since, wall - 3_600)),
                events=self._events.newest_first(),
                moment=StoreMoment(*query.moment) if query.moment else None,
                settings=self._settings,
            )
        return OverviewResult(query.request_id, msgspec.json.encode(overview).decode())

    def _count(self) -> dict[str, Total]:
        """Aggregate the actors' latest samples and return the totals for each duration histogram."""
        numbers: dict[str, int] = {}
        totals: dict[str, Total] = {}
        for each in self._samples():
            if each.name in _NUMBERS:
                numbers[each.name] = numbers.get(each.name, 0) + int(each.value)
            elif each.name in _DURATIONS:
                totals[_DURATIONS[each.name]] = Total(each.value, sum(each.counts))
        self._numbers = numbers
        return totals

    def _sample(self, now: float) -> None:
        totals = self._count()
        revision, reads, size = (self._numbers.get(each, 0) for each in (_REVISION, _READS, _STORE))
        sample = Sample(
            at=now,
            is_current=self._is_current,
            revision=revision,
            reads=reads,
            store_bytes=size,
            totals=totals,
        )
        self._timeline.add(sample, int(time.time()))
        self._sampled_at = now
        self._is_current = True

    def _own_details(self, now: float) -> bytes:
        if now >= self._detailed_at + _DETAILS_SECONDS:
            recent = self._timeline.last_minute(self._count())
            details = _details_of(self._status(), recent, self._numbers.get(_CONNECTIONS, 0))
            self._details = msgspec.json.encode(replace(details, latency=self._latency(now)))
            self._detailed_at = now
        return self._details


def _is_behind(view: ClusterView) -> bool:
    own = view.own
    return not own.is_fit or any(
        each.is_behind for report in view.reports for each in report.followers if each.id == own.id
    )


def _decode_details(details: bytes) -> MemberDetails | None:
    try:
        return _DETAILS_DECODER.decode(details) if details else None
    except msgspec.DecodeError:
        return None


def _details_of(status: NodeStatus, recent: dict[str, Total], connections: int) -> MemberDetails:
    processes = [_process(each, status.states, recent) for each in status.actors]
    return MemberDetails(
        id=f"{int(status.member_id, 16):x}",
        uptime_seconds=int(status.uptime_seconds),
        memory_bytes=sum(each.memory_bytes for each in status.actors),
        connections=connections,
        fsync_ms=recent.get("wal", Total()).mean_ms,
        processes=tuple(sorted(processes, key=lambda each: not each.problem)),
        archive=_archive(status),
    )


def _process(actor: ActorStatus, states: ActorStates, recent: dict[str, Total]) -> ProcessInfo:
    cpu_percent = round(actor.cpu_percent, 1)
    process = ProcessInfo(actor.actor, actor.state, actor.restarts, cpu_percent, actor.memory_bytes)
    gateway = states.gateways.get(actor.actor)
    return with_metrics(process, recent, None if gateway is None else gateway.pending)


def _archive(status: NodeStatus) -> ArchiveStatus | None:
    progress = status.states.wal.archive if status.states.wal else None
    if status.archive is None and progress is None:
        return None
    found = status.archive or ArchiveSummary()
    has_failed = bool(found.proof_time) and not found.proved_revision
    lag_seconds = None if progress is None else round(progress.lag_seconds)
    return ArchiveStatus(
        lag_seconds=lag_seconds,
        window_start=found.window_start,
        gaps=found.gaps,
        proof=found.proof_text,
        has_proof_failed=has_failed,
        failing=found.failing,
        id=archive_id(found),
        retention=found.retention,
    )


def archive_id(summary: ArchiveSummary) -> str:
    """Return an opaque archive id that can be shown to any user without revealing the archive's location."""
    if not summary.destination:
        return ""
    # The same local path could be shared storage or a separate disk on each machine, so include the archive's start
    # time to tell them apart.
    start = 0 if "://" in summary.destination else summary.window_start
    return hashlib.sha256(f"{start} {summary.destination}".encode()).hexdigest()[:16]
