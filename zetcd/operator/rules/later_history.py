"""Keeps members off their volumes while something shows that a later history has replaced them.

A restore of the control plane reverts the operator's record, but not the disks or the archive. It also stops every
member that it reverts, so the archive is checked whenever no member has run since `Served.time`. Only evidence holds a
cluster back: a check that fails or does not end is given up.
"""

from __future__ import annotations

import json
import shlex

from msgspec.structs import replace

from zetcd.core.archive.choice import FolderReport
from zetcd.health.words import timestamp
from zetcd.operator.actions import CreateCheck, DeletePod, State, Step, step
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.rules.advice import folder_commands, restore_command
from zetcd.operator.rules.founding import is_among
from zetcd.operator.rules.pods import start_pods, stop_all
from zetcd.operator.rules.restore import restore
from zetcd.operator.rules.volumes import usable_volumes
from zetcd.operator.world import Claim, Served


def newer_volumes(cluster: Cluster) -> Step | None:
    """Wait if volumes of this resource have served after restores that the record does not know."""
    newer = [each for each in cluster.world.claims if _is_newer(cluster, each)]
    if not newer:
        return None
    newest = max(newer, key=lambda each: len(each.restore_ids))
    if stopping := _stop_members(cluster):
        return stopping
    order = cluster.restore
    if order and order.id not in newest.restore_ids and (restoring := restore(cluster)):
        return replace(restoring, is_notice=False)
    text = f"volume set {newest.incarnation} has a later history than the set in use."
    for name, claims in usable_volumes(cluster).items():
        if newest in claims:
            text += f" To switch to it: {restore_command(cluster, {'volumes': name})}"
    keep = restore_command(cluster, {"volumes": cluster.record.incarnation})
    return step(State.STUCK, f"{text} To continue with the older data: {keep}")


def _is_newer(cluster: Cluster, claim: Claim) -> bool:
    record = cluster.record
    is_other = claim.owner == record.uid and claim.incarnation != record.incarnation
    return is_other and claim.has_data and set(record.restores) < set(claim.restore_ids)


def newer_archive(cluster: Cluster) -> Step | None:
    """Wait if another cluster was archived after these volumes last served, and keep `Record.served` up to date."""
    served = _served(cluster)
    if served is not None and (later := _later(cluster, served)):
        return _stop_members(cluster) or step(State.STUCK, _choices(cluster, served, later))
    updated = _updated(cluster, served)
    if updated != cluster.record.served:
        return step(State.UPDATING, "", cluster.save(served=updated))
    if served and _is_checking(cluster, served, cluster.waits.settle) and start_pods(cluster):
        text = "check whether the archive has a later history than the volumes"
        return step(cluster.activity or State.DEGRADED, text)
    return None


def run_check(cluster: Cluster) -> Step | None:
    """Create and delete the pod that lists the archive of a bootstrapped cluster."""
    served, pod = _served(cluster), cluster.check
    if not cluster.record.founded or cluster.spec.hibernated or (pod and pod.is_terminating):
        return None
    if served is None or not _is_checking(cluster, served, cluster.waits.patience):
        return None if pod is None else step(State.UPDATING, "", DeletePod(pod))
    if pod is None:
        create = CreateCheck(cluster.template, cluster.record.incarnation)
        return step(State.UPDATING, "", create)
    return None


def _served(cluster: Cluster) -> Served | None:
    served, record = cluster.record.served, cluster.record
    return (
        served
        if served and cluster.spec.backup and served.restores == len(record.restores)
        else None
    )


def _is_checking(cluster: Cluster, served: Served, seconds_max: float) -> bool:
    is_recent = cluster.now < served.check_began + seconds_max
    return served.later is None and is_recent


def _later(cluster: Cluster, served: Served) -> list[str]:
    return [each for each in served.later or () if each not in cluster.spec.found_beside]


def _updated(cluster: Cluster, served: Served | None) -> Served | None:
    if served is None:
        return _serving_now(cluster) if cluster.spec.backup else None
    if witnesses := [each for each in cluster.replicas if _has_run_since(each, served.time)]:
        has_restarts = any(each.pod and each.pod.started > served.time for each in cluster.replicas)
        is_seen = any(each.is_healthy for each in witnesses)
        return (_serving_now(cluster) if has_restarts and is_seen else None) or served
    # An old result may itself come from a backup of the control plane.
    if cluster.now >= served.check_began + 2 * cluster.waits.patience:
        may_serve = cluster.leader or start_pods(cluster)
        is_first = not served.check_began and any(each.pod for each in cluster.replicas)
        return (
            replace(served, check_began=cluster.now, later=None)
            if may_serve or is_first
            else served
        )
    if not _is_checking(cluster, served, cluster.waits.patience):
        return _serving_now(cluster) or served
    pod = cluster.check
    if pod is None or pod.is_terminating or not pod.is_finished:
        return served
    return replace(
        served, later=_changed_since(cluster, served, pod.archived) if pod.archived else ()
    )


def _changed_since(cluster: Cluster, served: Served, report: FolderReport) -> tuple[str, ...]:
    """Return the other folders that changed after the volumes served. This only holds the members, and chooses none."""
    since, incarnation = timestamp(int(served.time)), cluster.record.incarnation
    # Only kept volumes let an older history return. Without them, it is another cluster's that shares the archive.
    has_kept = any(each.incarnation != incarnation for each in cluster.world.claims)
    return tuple(
        each.name
        for each in report.folders
        if each.last_time > since and (has_kept or not "" < each.began_time < since)
        if not served.history.startswith(f"{int(each.cluster_id, 16):x}-{each.history_id}")
        if not is_among(each, report, cluster.spec.found_beside)
    )


def _has_run_since(replica: Replica, time: float) -> bool:
    pod = replica.pod
    return pod is not None and pod.is_running and pod.started <= time and not replica.is_node_down


def _serving_now(cluster: Cluster) -> Served | None:
    verdict = cluster.verdict
    if not (cluster.record.founded and cluster.leader and verdict and verdict.history):
        return None
    # A kubelet's clock can be ahead of the operator's.
    time = max([cluster.now, *(each.started for each in cluster.world.pods)])
    return Served(len(cluster.record.restores), f"{verdict.cluster_id}-{verdict.history}", time)


def _stop_members(cluster: Cluster) -> Step | None:
    """Stop the members that the kubelets have started without the operator."""
    pods = [each.pod for each in cluster.replicas if each.pod and not each.pod.is_terminating]
    return stop_all(cluster, State.STUCK, pods)


def _choices(cluster: Cluster, served: Served, later: list[str]) -> str:
    patch = json.dumps({"spec": {"foundBeside": [*cluster.spec.found_beside, *later]}})
    keep = cluster.names.kubectl(
        f"patch zetcd {cluster.world.name} --type merge -p {shlex.quote(patch)}"
    )
    return (
        f"the volumes may be outdated, because the archive has a later history: {', '.join(later)} changed after "
        f"{timestamp(int(served.time))}.{folder_commands(cluster, later)}"
        f" To continue with the volumes: {keep}"
    )
