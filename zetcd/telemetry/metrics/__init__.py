"""Collects member metrics and renders them in Prometheus text format under etcd's names. Performs no I/O.

How it works
    Each actor records its own metrics in plain integers and `Histogram`s. It sends them to the supervisor as
    `MetricSample`s in its regular report, twice a second, and the supervisor retains the latest value of each. The
    gateway that serves
    /metrics queries the supervisor once per scrape:

        actor ─ ActorReport(samples=…) ──► supervisor ◄─ MetricsRequest ─ etcd gateway ◄─ GET /metrics
                 every 0.5 s                   └──── MetricsResponse ───────►┘

    This design requires no shared state and no blocking or locking on hot paths, and the exported values are at most
    half a second old. When an actor restarts, its counters reset to 0, as Prometheus expects.

Worked example
    After an fdatasync call that takes 3 ms, the wal actor calls `Histogram.observe(0.003)`, which searches the 14
    bucket bounds. The actor's next report includes
    ``MetricSample("etcd_disk_wal_fsync_duration_seconds", 0.003, (), (0, 0, 1, …))``, which is rendered as follows:

    >>> from zetcd.telemetry.metrics import Histogram, exposition, histogram_sample
    >>> histogram = Histogram.of("etcd_disk_wal_fsync_duration_seconds")
    >>> histogram.observe(0.003)
    >>> sample = histogram_sample("etcd_disk_wal_fsync_duration_seconds", histogram)
    >>> print(exposition([sample]).decode().splitlines()[4])
    etcd_disk_wal_fsync_duration_seconds_bucket{le="0.004"} 1

Rules
    Only metrics listed in `definitions` are exported, and tests verify that their values actually change. Samples from
    different actors are summed if they have the same labels. See ``docs/reference/metrics.md`` for the etcd metrics
    that zetcd omits, and why.

Limitations
    Exemplars, OpenMetrics and compression are not supported.
"""

from zetcd.telemetry.metrics.definitions import DEFINITIONS
from zetcd.telemetry.metrics.exposition import CONTENT_TYPE, exposition
from zetcd.telemetry.metrics.histogram import Histogram
from zetcd.telemetry.metrics.samples import histogram_sample, sample

__all__ = ["CONTENT_TYPE", "DEFINITIONS", "Histogram", "exposition", "histogram_sample", "sample"]
