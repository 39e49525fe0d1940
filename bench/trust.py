"""Detects conditions that make a benchmark result unreliable."""

from __future__ import annotations

from bench.histogram import Histogram
from bench.results import Report, Usage

#: CPU utilization above which a single-threaded client is considered the bottleneck.
ONE_THREAD_BUSY = 0.9
#: A client that uses more than this fraction of the machine's CPU is competing with the system under test.
CLIENT_SHARE_MAX = 0.5
#: Maximum fraction of the machine's CPU time that other programs may use.
FOREIGN_SHARE_MAX = 0.1
#: Maximum fraction of CPU time that the host may give to other guests.
STEAL_SHARE_MAX = 0.02
#: Maximum CPU time of the calibration loop, as a multiple of its fastest time.
SLOWNESS_MAX = 1.25
#: Maximum number of other runnable tasks per core while the benchmark is idle.
READY_MAX = 0.5
#: If an open-loop client falls further behind schedule than this, the results reflect its own delays.
LATENESS_MS_MAX = 5.0
#: Minimum fraction of the target request rate that must be achieved.
RATE_SHARE_MIN = 0.95
#: From this delay per sync, etcd's puts take about as long as their deadline.
TIMEOUT_DELAY_MS = 1000


def doubts_of(report: Report, usage: Usage, *, one_thread: bool, rate: float = 0.0) -> list[str]:
    """Return the reasons why a result may be inaccurate, or an empty list if it is reliable."""
    found: list[str] = []
    busy = report.cpu_seconds / report.seconds if report.seconds else 0.0
    if one_thread and busy > ONE_THREAD_BUSY:
        found.append("client saturated: the server may be faster than this")
    if not one_thread and busy > CLIENT_SHARE_MAX * usage.cores:
        found.append(f"the client used more than {CLIENT_SHARE_MAX:.0%} of the machine")
    found += disturbances_of(usage)
    late = Histogram(report.lateness).value_at(0.99) / 1000
    if late > LATENESS_MS_MAX:
        found.append(f"open loop: more than 1 % was sent over {LATENESS_MS_MAX:.0f} ms late")
    if rate and report.rate < RATE_SHARE_MIN * rate:
        found.append("open loop: the rate was not reached")
    if report.failed:
        found.append("requests failed")
    return found


def disturbances_of(usage: Usage) -> list[str]:
    """Describe any interference from the machine during a run. Return an empty list if there was none."""
    found: list[str] = []
    noise, available = usage.noise, usage.wall_seconds * usage.cores
    if available and usage.foreign_cpu_seconds > FOREIGN_SHARE_MAX * available:
        found.append(f"other programs used more than {FOREIGN_SHARE_MAX:.0%} of the machine")
    if available and noise.steal_seconds > STEAL_SHARE_MAX * available:
        found.append(f"the host gave more than {STEAL_SHARE_MAX:.0%} of the machine to others")
    slowness = (noise.slowness_before, noise.slowness_meanwhile, noise.slowness_after)
    if max(slowness) > SLOWNESS_MAX:
        found.append(f"the processor was more than {SLOWNESS_MAX - 1:.0%} slower than at its best")
    if max(noise.ready_before, noise.ready_after) > READY_MAX * usage.cores:
        found.append("other programs were ready to run before or after it")
    return found


def void_of(
    report: Report, *, leader_before: int, leader_after: int, sync_delay_ms: int = 0
) -> str:
    """Return the reason why a run must be discarded, or an empty string if it is usable.

    With the slowest syncs, failures are part of the result, whose rate counts only the requests that succeeded.
    """
    if leader_before != leader_after:
        return "void round: the leader changed"
    if not report.measured:
        return "void round: nothing was answered"
    if report.failed > report.operations / 100 and sync_delay_ms < TIMEOUT_DELAY_MS:
        return "void round: more than 1 % failed"
    return ""
