"""Rules that delay an update because of repairs or incompatible data formats."""

from __future__ import annotations

from zetcd.common.version import first_release_with
from zetcd.operator.actions import State, Step, notice
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.rules.versions import (
    cluster_formats,
    formats_of,
)


def before_restart(cluster: Cluster, replica: Replica) -> Step | None:
    """Return the reason that a member cannot be updated to the new template yet, or None if it can."""
    assert replica.pod is not None
    wanted, formats = cluster.template.version, cluster_formats(cluster)
    if formats_of(wanted) < min(formats, formats_of(replica.pod.version)):
        text = f"the update has stopped: the data requires version {first_release_with(formats)} or later"
        return notice(State.STUCK, f"{text}. Set spec.version to {replica.pod.version}")
    return None


def during_repair(cluster: Cluster) -> Step | None:
    """Pause an update while a member is repairing itself."""
    first = next(filter(cluster.is_repairing, cluster.replicas), None)
    if first is None:
        return None
    text = f"the update will continue once {first.name} has repaired its damaged files"
    if cluster.is_stable_for(first.pod, cluster.waits.patience) and first.claim is not None:
        refill = cluster.names.kubectl(f"delete pvc {first.claim.name} --wait=false")
        text += f". If the member's logs show no progress, rebuild the member on an empty volume: {refill}"
    return notice(State.UPDATING, text)
