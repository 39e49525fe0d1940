"""Rules that delay an update because of repairs, the initial scrub, or incompatible data formats."""

from __future__ import annotations

from typing import Final

from zetcd.common.version import first_release_with
from zetcd.operator.actions import MoveLeader, State, Step, notice, step
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.names import METRICS_PORT, key_of
from zetcd.operator.rules.versions import (
    cluster_formats,
    formats_of,
    running_version,
    supports_repair,
)
from zetcd.operator.spec import release_of

_SHARED_DAMAGE: Final = '"On Kubernetes" in `zetcd manual earlier-releases`'


def _upgraded_voters(cluster: Cluster) -> list[Replica]:
    return [each for each in cluster.voters if supports_repair(running_version(each))]


def _intact(cluster: Cluster) -> list[Replica]:
    return [
        each for each in _upgraded_voters(cluster) if each.is_healthy and each.response.is_scrubbed
    ]


def before_restart(cluster: Cluster, replica: Replica) -> Step | None:
    """Return the reason that a member cannot be updated to the new template yet, or None if it can."""
    assert replica.pod is not None
    wanted, formats = cluster.template.version, cluster_formats(cluster)
    if formats_of(wanted) < min(formats, formats_of(replica.pod.version)):
        major, minor = release_of(wanted)
        prepare = cluster.names.kubectl(
            f"exec {cluster.via()} -- zetcdctl downgrade enable {major}.{minor}"
        )
        text = f"the update has stopped: the data requires version {first_release_with(formats)} or later"
        advice = f"Set spec.version to {replica.pod.version}, or prepare for the rollback with: {prepare}"
        return notice(State.STUCK, f"{text}. {advice}")
    # If the members run a release that does not scrub, they may all have the same undetected damage. If they all
    # detected the damage at once, none of them could serve clients.
    begins_to_scrub = supports_repair(wanted) and not supports_repair(running_version(replica))
    upgraded = _upgraded_voters(cluster)
    if begins_to_scrub and upgraded and not _intact(cluster):
        return _await_scrub(cluster, upgraded[0])
    return None


def _await_scrub(cluster: Cluster, replica: Replica) -> Step:
    text = f"the update will continue once {replica.name} has scrubbed its store"
    if (progress := replica.response.scrub_progress) is not None:
        return notice(State.UPDATING, f"{text}: {progress:.0%} done")
    is_lasting = cluster.is_stable_for(replica.pod, cluster.waits.patience)
    text += f". Its metrics endpoint is not responding; make sure that the operator can reach port {METRICS_PORT}"
    return notice(State.STUCK if is_lasting else State.UPDATING, text)


def during_repair(cluster: Cluster) -> Step | None:
    """Pause an update while a member is repairing itself.

    If the leader cannot provide a snapshot for the repair, look for another member that can.
    """
    damaged = [each for each in cluster.replicas if cluster.is_repairing(each)]
    if not damaged:
        return None
    first, upgraded = damaged[0], _upgraded_voters(cluster)
    is_lasting = cluster.is_stable_for(first.pod, cluster.waits.patience)
    has_old_leader = any(e.name == cluster.leader and e not in upgraded for e in cluster.voters)
    if has_old_leader and first in upgraded:
        if source := next((each for each in _intact(cluster) if each not in damaged), None):
            assert source.listed is not None
            text = f"transfer leadership to {source.name} so that it can repair {first.name}"
            return step(State.UPDATING, text, MoveLeader(cluster.leader, source.listed.id))
        if candidates := [each for each in upgraded if each not in damaged]:
            return _await_scrub(cluster, candidates[0])
        if is_lasting:
            return notice(State.STUCK, _no_source_advice(cluster, damaged))
    text = f"the update will continue once {first.name} has repaired its damaged files"
    if is_lasting and first.claim is not None:
        refill = cluster.names.kubectl(f"delete pvc {first.claim.name} --wait=false")
        text += f". If the member's logs show no progress, rebuild the member on an empty volume: {refill}"
    return notice(State.UPDATING, text)


def _no_source_advice(cluster: Cluster, damaged: list[Replica]) -> str:
    """Tell the user what to do when no member can provide a snapshot for a repair.

    The operator leaves this step to the user, because the step could put a second member out of service.
    """
    names = " and ".join(each.name for each in damaged)
    text = f"the update has stopped: the leader is running a version that cannot repair the damaged files on {names}"
    followers = [e for e in cluster.voters if e not in damaged and e.name != cluster.leader]
    if len(damaged) > 1 or not followers or followers[0].claim is None:
        return f"{text}, and the other members may have the same damage. Follow the steps under {_SHARED_DAMAGE}"
    if not all(each.is_healthy for each in followers):
        return f"{text}. Bring all other members back online first"
    if not supports_repair(cluster.template.version):
        return f"{text}. Set spec.version back to {running_version(damaged[0])}"
    turn = f"annotate pvc {followers[0].claim.name} {key_of('template')}={cluster.template.digest} --overwrite"
    commands = map(cluster.names.kubectl, (turn, f"delete pod {followers[0].name}"))
    return f"{text}. If the damaged member's logs show no progress, upgrade one more member: {' && '.join(commands)}"
