"""Metrics that the etcd gateway adds to /metrics: per-method call counts, byte counts and health checks."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from zetcd.common.version import API_MINOR
from zetcd.errors import Code
from zetcd.gateway.transport.grpc import HandlingTimes, Head, Method
from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics import histogram_sample, sample

#: Maximum number of distinct header sets to track before their call counts are merged into the totals.
_HEADS_MAX: Final = 1_000
#: Maximum number of distinct client versions to track.
_VERSIONS_MAX: Final = 32
#: Maximum length of a client version string.
_VERSION_MAX: Final = 32
_TYPES = {
    (False, False): "unary",
    (True, False): "client_stream",
    (False, True): "server_stream",
    (True, True): "bidi_stream",
}


def code_name(code: Code) -> str:
    """Return grpc-go's name for a status code."""
    words = code.name.split("_")
    return "OK" if code is Code.OK else "".join(word.capitalize() for word in words)


_CODE_NAMES = tuple(map(code_name, Code))


def _labels(method: Method) -> tuple[str, str, str]:
    service, _, name = method.path.removeprefix("/").rpartition("/")
    return _TYPES[method.client_streams, method.server_streams], service, name


def call_metrics(methods: Iterable[Method], *, has_zeros: bool = False) -> tuple[MetricSample, ...]:
    """Return the per-method call metrics, optionally including series that are still zero."""
    found: list[MetricSample] = []
    for method in methods:
        counts, labels = method.metrics, _labels(method)
        if not (has_zeros or counts.started):
            continue
        if counts.times is not None:
            times = counts.times.histogram
            found.append(histogram_sample("grpc_server_handling_seconds", times, *labels))
        found += (
            sample("grpc_server_started_total", counts.started, *labels),
            sample("grpc_server_msg_received_total", counts.messages_received, *labels),
            sample("grpc_server_msg_sent_total", counts.messages_sent, *labels),
        )
        found += (
            sample("grpc_server_handled_total", count, *labels, name)
            for name, count in zip(_CODE_NAMES, counts.handled, strict=True)
            if has_zeros or count
        )
    return tuple(found)


def zero_call_metrics(methods: Iterable[Method]) -> tuple[MetricSample, ...]:
    """Return every call metric with the value 0, so that unused series are reported as zero instead of missing."""
    unused: list[Method] = []
    for each in methods:
        method = Method(each.path, each.client_streams, each.server_streams)
        if each.metrics.times is not None:
            method.metrics.times = HandlingTimes(each.metrics.times.clock)
        unused.append(method)
    return call_metrics(unused, has_zeros=True)


@dataclass(slots=True)
class _Calls:
    """Counts the calls that share the same `Head`."""

    head: Head
    count: int = 0


class ClientVersions:
    """Counts calls by reported client version."""

    def __init__(self) -> None:
        #: Call counts, keyed by ``id(head)``. Calls with equal headers share one `Head`, so this is cheaper than
        #: comparing headers.
        self._recent: dict[int, _Calls] = {}
        self._totals: dict[tuple[str, str], int] = {}

    def count(self, head: Head) -> None:
        calls = self._recent.get(id(head))
        if calls is None:
            if len(self._recent) >= _HEADS_MAX:
                self._add_up()
            calls = self._recent[id(head)] = _Calls(head)
        calls.count += 1

    def _add_up(self) -> None:
        recent, self._recent = self._recent, {}
        for calls in recent.values():
            method = calls.head.method
            kind = "stream" if method.client_streams or method.server_streams else "unary"
            version = (calls.head.get("client-api-version") or "unknown")[:_VERSION_MAX]
            if (kind, version) not in self._totals and len(self._totals) >= _VERSIONS_MAX:
                # Clients can report arbitrary versions, so cap the number of distinct label values.
                version = "other"
            self._totals[kind, version] = self._totals.get((kind, version), 0) + calls.count

    def samples(self) -> tuple[MetricSample, ...]:
        self._add_up()
        return tuple(
            sample("etcd_server_client_requests_total", count, *labels)
            for labels, count in self._totals.items()
        )


@dataclass(slots=True)
class HealthMetrics:
    """The counters and results that are exported as the ``etcd_server_health*`` metrics."""

    success: int = 0
    failures: int = 0
    #: The latest result of each check, keyed by (kind, name).
    last: dict[tuple[str, str], bool] = field(default_factory=dict)
    #: Number of checks performed, keyed by (kind, name, outcome).
    counts: dict[tuple[str, str, str], int] = field(default_factory=dict)

    def record(self, kind: str, name: str, *, is_good: bool) -> None:
        self.last[kind, name] = is_good
        key = (kind, name, "success" if is_good else "error")
        self.counts[key] = self.counts.get(key, 0) + 1


def health_metrics(health: HealthMetrics) -> tuple[MetricSample, ...]:
    """Return the health check metrics."""
    return (
        sample("etcd_server_health_success", health.success),
        sample("etcd_server_health_failures", health.failures),
        *(
            sample("etcd_server_healthchecks_total", count, *labels)
            for labels, count in health.counts.items()
        ),
        *(
            sample("etcd_server_healthcheck", is_good, *labels)
            for labels, is_good in health.last.items()
        ),
    )


def identity_metrics(
    server_version: str, member_id: int, *, has_cluster_version: bool
) -> tuple[MetricSample, ...]:
    """Return the member-wide metrics. These are reported only by the gateway that serves /metrics."""
    cluster = (sample("etcd_cluster_version", 1, API_MINOR),) if has_cluster_version else ()
    return (
        sample("etcd_server_version", 1, server_version),
        sample("etcd_server_id", 1, f"{member_id:x}"),
        *cluster,
    )
