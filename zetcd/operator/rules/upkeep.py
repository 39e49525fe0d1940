"""Maintains the cluster's Services, disruption budget, labels, volumes and alarms."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.common.durations import parse_duration
from zetcd.health.verdict import quorum_of
from zetcd.messages.cluster import AlarmType
from zetcd.operator import manifests
from zetcd.operator.actions import (
    Action,
    Adopt,
    Defragment,
    DeleteClaim,
    DisableBootstrap,
    Disarm,
    LabelPod,
    MarkClaim,
    OwnClaim,
    ResizeClaim,
    State,
    Step,
    WriteObject,
    notice,
    step,
)
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.rules.diagnosis import is_disk_full
from zetcd.operator.spec import bytes_of
from zetcd.operator.world import Claim

_HOUR: Final = 3600
_MIB: Final = 1 << 20
#: A member's volume must hold `_LOG_BYTES` for the log, plus `_COPIES` times the size of the store (see
#: docs/operations.md).
_LOG_BYTES: Final = 1 << 30
_COPIES: Final = 4
#: Files smaller than this are not worth defragmenting.
_DEFRAGMENT_BYTES_MIN: Final = 100 * _MIB
#: The maximum number of retired volumes to retain. Beyond this limit, the oldest are deleted early so that a recurring
#: failure cannot exhaust the available storage.
_RETIRED_MAX: Final = 7


def write_objects(cluster: Cluster) -> Step | None:
    """Write the Services and the disruption budget if they are missing or have been modified."""
    wanted = manifests.services(cluster.names, cluster.spec)
    if cluster.leader:
        voters = cluster.voter_count
        needed = quorum_of(voters) if voters > 1 else 0
        wanted |= manifests.budget(cluster.names, needed)
    writes = [
        WriteObject(kind, name, spec)
        for (kind, name), spec in wanted.items()
        if not spec.items() <= cluster.world.objects.get((kind, name), {}).items()
    ]
    return step(State.UPDATING, "", *writes) if writes else None


def adopt(cluster: Cluster) -> Step | None:
    """Take ownership of an earlier resource's objects once the current resource has taken over the volumes."""
    orphans = cluster.world.orphans if cluster.record.founded else ()
    return step(State.UPDATING, "", *map(Adopt, orphans)) if orphans else None


def label_pods(cluster: Cluster) -> Step | None:
    """Label pods so that the Service routes only to voters.

    The first member is added to the Service only after bootstrapping has been disabled in its configuration.
    Members on outdated volumes are not added at all.
    """
    actions: list[Action] = []
    for each in () if cluster.record.outdated_by else cluster.replicas:
        if not (each.pod and each.claim and each.claim.served) or each.pod.is_terminating:
            continue
        if each.pod.founds:
            actions.append(DisableBootstrap(each.pod, cluster.template_for(each.claim)))
        if cluster.leader and each.pod.is_voter != each.is_voter:
            actions.append(LabelPod(each.pod, each.is_voter))
    return step(State.UPDATING, "", *actions) if actions else None


def mark_claims(cluster: Cluster) -> Step | None:
    """Record on each claim which node its member runs on and whether to delete the claim with the resource."""
    actions = [each for claim in cluster.world.claims for each in _marks(cluster, claim)]
    return step(State.UPDATING, "", *actions) if actions else None


def _marks(cluster: Cluster, claim: Claim) -> Iterator[Action]:
    if claim.is_lost or claim.is_copy or claim.owner != cluster.world.uid:
        return
    for pod in cluster.world.pods:
        if pod.claim == claim.name and pod.node not in ("", claim.node):
            yield MarkClaim(claim, {"node": pod.node})
    if not claim.is_dependent and not _retains(cluster):
        yield OwnClaim(claim, is_dependent=True)


def _retains(cluster: Cluster) -> bool:
    """Return whether the volumes should outlive the resource.

    ``Retain`` takes effect immediately, even if the spec is paused or has been rejected.
    """
    return any(each.storage.when_deleted != "Delete" for each in (cluster.spec, cluster.world.spec))


def retain_volumes(cluster: Cluster) -> Step | None:
    """Prevent Kubernetes from deleting the claims when the resource is deleted."""
    actions = [
        OwnClaim(each, is_dependent=False) for each in cluster.world.claims if each.is_dependent
    ]
    return step(State.UPDATING, "", *actions) if actions and _retains(cluster) else None


def is_nearly_full(replica: Replica) -> bool:
    """Return whether a member's volume is full or is too small to hold the required copies of the store."""
    if replica.claim is None:
        return False
    is_small = _LOG_BYTES + _COPIES * replica.response.file_bytes > replica.claim.size
    return is_small or (replica.pod is not None and is_disk_full(replica.pod))


def grow_volumes(cluster: Cluster) -> Step | None:
    """Expand a volume to the size in the spec, or by 25% if it is nearly full. Do so at most once an hour."""
    requested = bytes_of(cluster.spec.storage.size)
    for each in cluster.replicas:
        claim = each.claim
        if claim is None or claim.is_lost or not claim.node:
            continue
        size = max(requested, claim.size * 5 // 4 // _MIB * _MIB if is_nearly_full(each) else 0)
        is_due = cluster.now - claim.grown >= _HOUR or requested > claim.grown_to
        if size > max(claim.size, claim.growing_to) and is_due:
            # Record the attempt first, so that a rejected expansion is not retried on every reconciliation.
            note = MarkClaim(claim, {"grown": cluster.now, "grown_to": size})
            text = f"expand {claim.name} to {size // _MIB} MiB"
            return step(State.UPDATING, text, note, ResizeClaim(claim, size))
    return None


def disarm(cluster: Cluster) -> Step | None:
    """Disarm NOSPACE once there is free space, and CORRUPT once the corrupt member is gone."""
    ids, sizes = {each.id for each in cluster.members}, cluster.health.values()
    has_capacity = all(0 < (e.store_bytes or 0) < 0.8 * (e.quota_bytes or 0) for e in sizes)
    for alarm in cluster.world.alarms:
        if alarm.alarm is AlarmType.CORRUPT and not alarm.member_id:
            text = (
                'the members have diverged and there is no majority with matching data; see "Members that '
                'differ" in `zetcd manual troubleshooting`'
            )
            return notice(State.STUCK, text)
        if has_capacity if alarm.alarm is AlarmType.NOSPACE else alarm.member_id not in ids:
            text = f"disarm the {alarm.alarm.name} alarm"
            return step(State.DEGRADED, text, Disarm(cluster.via(), alarm))
    for alarm in cluster.world.alarms:
        if alarm.alarm is AlarmType.NOSPACE:
            text = "the store is full and is rejecting writes; increase spec.quota, or delete keys and compact"
            return notice(State.STUCK, text)
        return notice(
            State.STUCK,
            "the CORRUPT alarm has been raised again for a member that was just rebuilt on an empty volume",
        )
    return None


def expire_volumes(cluster: Cluster) -> Step | None:
    """Delete old volumes whose retention period has expired, but only if the cluster has all its members."""
    if not cluster.is_healthy or len(cluster.voters) < cluster.spec.replicas or cluster.restore:
        return None
    keep, uid = parse_duration(cluster.spec.storage.keep_old_volumes), cluster.world.uid
    own = [e for e in cluster.world.claims if e.owner == uid and not (e.is_lost or e.is_copy)]
    retired = sorted((each for each in own if each.retired), key=lambda each: each.retired)
    former = [
        e
        for e in own
        if e.retired or (e.superseded and e.incarnation != cluster.record.incarnation)
    ]
    expired = [
        each
        for each in former
        if cluster.now - (each.retired or each.superseded) >= keep
        or not each.member_id
        or each in retired[:-_RETIRED_MAX]
    ]
    if not expired:
        return None
    text = f"delete old volumes: {', '.join(each.name for each in expired)}"
    return step(State.READY, text, *map(DeleteClaim, expired))


def defragment(cluster: Cluster) -> Step | None:
    """Defragment one member if free space makes up at least half of its store file."""
    for each in cluster.voters if cluster.is_healthy else ():
        response, claim = each.response, each.claim
        is_worth = response.file_bytes >= max(2 * response.used_bytes, _DEFRAGMENT_BYTES_MIN)
        if claim is not None and is_worth and cluster.now - claim.defragmented >= _HOUR:
            note = MarkClaim(claim, {"defragmented": cluster.now})
            return step(State.READY, f"defragment {each.name}", note, Defragment(each.name))
    return None
