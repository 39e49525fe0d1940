"""Produces the supervisor's own samples for /metrics, including process usage and node limits."""

from __future__ import annotations

import math
import resource
import time
from collections.abc import Iterable

from zetcd import __version__
from zetcd.config import Config
from zetcd.messages.node import MetricSample
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.telemetry.log import dropped_lines
from zetcd.telemetry.metrics import sample


def node_metrics(
    config: Config, actors: Iterable[ActorStatus], uptime_seconds: float
) -> tuple[MetricSample, ...]:
    """Return node-wide and per-process metrics for the processes in ``actors``."""
    actors = tuple(actors)
    fds, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    used = sum(each.fds for each in actors)
    return (
        sample("process_cpu_seconds_total", sum(each.cpu_seconds for each in actors)),
        sample("process_resident_memory_bytes", sum(each.memory_bytes for each in actors)),
        sample("process_open_fds", used),
        sample("process_max_fds", fds),
        sample("process_start_time_seconds", round(time.time() - uptime_seconds, 2)),
        sample("os_fd_used", used),
        sample("os_fd_limit", fds),
        sample("etcd_server_quota_backend_bytes", config.quota_bytes() or math.inf),
        sample("zetcd_build_info", 1, __version__),
        sample("zetcd_log_lines_dropped_total", dropped_lines()),
        *(each for actor in actors for each in _actor_metrics(actor)),
    )


def archive_metrics(status: NodeStatus) -> tuple[MetricSample, ...]:
    """Return the node's archive metrics, if it has an archive."""
    found, cluster = status.archive, status.cluster_id
    if found is None:
        return ()
    proved = found.proof_time if found.proved_revision else 0
    days = 90 if found.needs_recovery_file else 3
    return (
        sample("zetcd_backup_proved_time_seconds", proved, cluster),
        sample("zetcd_backup_proof_interval_seconds", days * 86_400, cluster),
        sample("zetcd_backup_proved_revision", found.proved_revision, cluster),
        sample("zetcd_backup_window_start_time_seconds", found.window_start, cluster),
        sample("zetcd_backup_gaps", found.gaps, cluster),
        sample("zetcd_backup_failing_tasks", len(found.failing), cluster),
    )


def _actor_metrics(actor: ActorStatus) -> tuple[MetricSample, ...]:
    return (
        sample("zetcd_actor_cpu_seconds_total", actor.cpu_seconds, actor.actor),
        sample("zetcd_actor_resident_memory_bytes", actor.rss_bytes, actor.actor),
        sample("zetcd_actor_open_fds", actor.fds, actor.actor),
        sample("zetcd_actor_ready", actor.state == "ready", actor.actor),
        sample("zetcd_actor_restarts_total", actor.restarts, actor.actor),
    )
