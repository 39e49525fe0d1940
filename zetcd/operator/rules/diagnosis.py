"""Examines a member's symptoms to determine whether its volume is unusable or the member itself is dead."""

from __future__ import annotations

from typing import Final

from zetcd.common.durations import parse_duration
from zetcd.errors import ExitCode
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.rules.versions import version_needed
from zetcd.operator.world import Pod

#: The exit code of a container that was killed, for example because it exceeded its memory limit.
_KILLED: Final = 137
_CONFIG_FAILURES: Final = (
    ExitCode.USAGE,
    ExitCode.CONFIG,
    ExitCode.DATA_DIR,
    ExitCode.PORT_IN_USE,
    _KILLED,
)


def is_disk_full(pod: Pod) -> bool:
    """Return whether a member has stopped because its volume is full."""
    return pod.exit_code == ExitCode.DISK and "space" in pod.error.lower() and not pod.is_ready


def needs_intervention(pod: Pod) -> bool:
    """Return whether a failure needs manual intervention because replacing the volume or member would not help."""
    return bool(pod.obstacle) or pod.exit_code in _CONFIG_FAILURES or is_disk_full(pod)


def is_start_overdue(cluster: Cluster, replica: Replica) -> bool:
    """Return whether a member has been failing to start for too long, with no known cause."""
    pod = replica.pod
    if pod is None or pod.is_ready or replica.is_reachable or needs_intervention(pod):
        return False
    if version_needed(cluster, replica):
        return False
    # No member is ready while there is no leader, so in that case this member is considered faulty only if it has
    # exited.
    return bool(cluster.leader or pod.exit_code) and cluster.is_stable_for(
        pod, cluster.waits.patience
    )


def corruption_of(cluster: Cluster, replica: Replica) -> list[AlarmMember]:
    """Return the CORRUPT alarm for this member, if there is one."""
    named = AlarmMember(replica.listed.id, AlarmType.CORRUPT) if replica.listed else None
    return [each for each in cluster.world.alarms if each == named]


def damage_of(cluster: Cluster, replica: Replica) -> str:
    """Return the reason why a member's volume is unusable, or an empty string if it is usable."""
    claim, pod = replica.claim, replica.pod
    if claim is None or claim.is_lost:
        return "its volume has been deleted"
    former = (each.retired for each in cluster.world.claims if each.member == replica.name)
    if cluster.now - max(former) < cluster.waits.patience:
        return ""  # The volume was just replaced. Another replacement this soon would only waste volumes.
    if corruption_of(cluster, replica) and not cluster.is_repairing(replica):
        return "it has an active CORRUPT alarm"
    if pod is None or pod.is_running or version_needed(cluster, replica):
        return ""
    # A different zetcd version may reject a log even though it is intact.
    if pod.exit_code == ExitCode.CORRUPTION and pod.version == cluster.record.applied.version:
        return "it is unable to repair its damaged files"
    is_failing = pod.exit_code == ExitCode.DISK and pod.restarts and not is_disk_full(pod)
    return "writes to its volume are failing" if is_failing else ""


def dead_reason(cluster: Cluster, replica: Replica) -> str:
    """Return the reason why a member is considered dead, or an empty string if it is not considered dead."""
    pod, node = replica.pod, replica.node
    if pod is None or replica.is_reachable:
        return ""
    if pod.is_to_replace:
        return "it is annotated for replacement and is not responding"
    if not node.exists:
        # If the volume could follow its pod to another node, it would have done so by now.
        is_bound = pod.obstacle and cluster.is_stable_for(pod, cluster.waits.settle)
        return "its node has been deleted" if is_bound else ""
    if node.unreachable_since:
        after = parse_duration(cluster.spec.replace_after)
        return (
            "its node is unreachable" if 0 < after <= cluster.now - node.unreachable_since else ""
        )
    is_updated = pod.template != cluster.record.applied.digest
    return "it is failing to start" if is_start_overdue(cluster, replica) and not is_updated else ""
