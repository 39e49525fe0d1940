"""Prevents a new resource from silently ignoring an earlier cluster's volumes or archived data."""

from __future__ import annotations

import json
from collections.abc import Iterable

from zetcd.config.membership_id import cluster_id_of
from zetcd.core.archive.choice import FolderFacts, FolderReport
from zetcd.operator.actions import CreateCheck, DeletePod, State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.rules.advice import folder_commands, restore_command, unreachable_advice
from zetcd.operator.rules.volumes import usable_volumes
from zetcd.operator.spec import Backup, Point, Restore
from zetcd.operator.world import Claim, Pod


def leftover_claims(cluster: Cluster) -> list[Claim]:
    """Return the claims left behind by an earlier resource with the same name.

    The list is empty once the current resource has bootstrapped its own cluster.
    """
    world = cluster.world
    claims = () if cluster.record.founded else world.claims
    return [each for each in claims if each.owner != world.uid and not each.is_lost]


def earlier_volumes(cluster: Cluster) -> Step | None:
    """Ask the user what to do with leftover volumes that might not contain the latest data."""
    earlier, name = leftover_claims(cluster), cluster.world.name
    if not earlier or cluster.restore is not None:
        return None
    text, usable = f"found volumes from an earlier cluster named {name}.", usable_volumes(cluster)
    if usable:
        newest = max(usable, key=lambda each: max(map(_recency, usable[each])))
        if usable[newest][0].is_copy:
            text += (
                " These volumes are copies, so any writes made after they were copied are missing."
            )
        elif all(each.superseded for each in usable[newest]):
            text += " They predate a restore."
        text += f" To reuse these volumes: {restore_command(cluster, {'volumes': newest})}"
    elif moved := [each.peer_url for each in earlier if each.is_moved(cluster.names)]:
        text += (
            " These volumes cannot be used in this namespace or with this tls.mode, because one of them belongs "
            f"to a member with a different peer URL: {moved[0]}."
        )
    if cluster.spec.backup:
        text += f" To restore from the archive: {restore_command(cluster, {})}"
    drop = cluster.names.kubectl(f"delete pvc -l zetcd.dev/cluster={name}")
    return step(State.STUCK, f"{text} To start with an empty cluster: {drop}")


def _recency(claim: Claim) -> tuple[bool, float, float]:
    return not claim.superseded, claim.superseded, claim.created


def check_archive(cluster: Cluster) -> Step | None:
    """Block a bootstrap that would ignore the latest archived data, unless the spec explicitly allows it.

    The archive is listed from a separate pod, because the operator cannot mount a claim and may not have access to the
    bucket.
    """
    pod = cluster.check
    backup = cluster.spec.backup
    order = cluster.restore
    if cluster.record.founded:
        return None
    if backup is None or (order and order.source.volumes):
        return None if pod is None or pod.is_terminating else _delete(pod)
    if pod is None:
        return step(State.CREATING, "", CreateCheck(cluster.template, cluster.record.incarnation))
    is_current = (pod.incarnation, pod.template) == (
        cluster.record.incarnation,
        cluster.template.digest,
    )
    if not (is_current or pod.is_terminating):
        return _delete(pod)
    if pod.is_terminating or not pod.is_finished:
        return _await(cluster, pod, backup)
    if pod.archived is None:
        text = f"the cluster will not be bootstrapped until the archive {backup.to} can be read: {pod.error}"
        is_due = cluster.is_stable_for(pod, cluster.waits.settle)
        return _delete(pod) if is_due else step(State.STUCK, text)
    report, seeds = pod.archived, _seeds(cluster)
    found = [each for each in report.folders if each.cluster_id not in seeds]
    if all(is_among(each, report, cluster.spec.found_beside) for each in found):
        return None
    if order and _is_current(order, backup, report, found):
        return None
    is_due = cluster.is_stable_for(pod, cluster.waits.patience)
    return _delete(pod) if is_due else step(State.STUCK, _choices(cluster, backup, report, found))


def is_among(folder: FolderFacts, report: FolderReport, names: Iterable[str]) -> bool:
    """Return whether one of ``names`` is a folder's name, or the id of a cluster that has only this folder."""
    is_alone = [each.cluster_id for each in report.folders].count(folder.cluster_id) == 1
    return any(each == folder.name or (is_alone and each == folder.cluster_id) for each in names)


def _delete(pod: Pod) -> Step:
    return step(State.CREATING, "", DeletePod(pod))


def _await(cluster: Cluster, pod: Pod, backup: Backup) -> Step:
    if advice := unreachable_advice(cluster, [pod]):
        return step(State.STUCK, advice)
    if pod.obstacle and cluster.is_stable_for(pod, cluster.waits.settle):
        return step(State.STUCK, f"{pod.name} cannot start: {pod.obstacle}")
    return step(
        State.CREATING,
        f"check whether the archive {backup.to} contains data from an earlier cluster",
    )


def _seeds(cluster: Cluster) -> tuple[str, ...]:
    """Return the ids of the clusters that this resource has started to bootstrap.

    None of these clusters has served clients.
    """
    incarnation = cluster.record.incarnation
    members = (each.member for each in cluster.world.claims if each.incarnation == incarnation)
    ids = (int(cluster.bootstrap_member_id(each, incarnation), 16) for each in members)
    return tuple(f"{cluster_id_of([each]):016x}" for each in ids)


def _is_current(
    order: Restore, backup: Backup, report: FolderReport, found: list[FolderFacts]
) -> bool:
    """Return whether a restore is known to target the archive's default folder and therefore cannot be stale.

    Even if the archive contains only one folder, an earlier run of this restore may have begun that folder, and the
    original may since have been removed. Such a folder cannot be restored to a time or revision from before that run.
    However, it might have a mark with the same name as the requested mark.
    """
    source = order.source
    default = next((each for each in found if each.name == report.default), None)
    if default is None or source.snapshot:
        return False
    if source.archive and (source.archive, source.claim) != (backup.to, backup.claim):
        return False
    if len(found) == 1:
        return bool(source.cluster or not order.at.mark)
    return source.cluster in ("", default.name, default.cluster_id) and order.at == Point()


def _choices(
    cluster: Cluster, backup: Backup, report: FolderReport, found: list[FolderFacts]
) -> str:
    order, names = cluster.restore, [each.name for each in found]
    listed = ", ".join(f"{e.name} until {e.last_time or 'an unknown time'}" for e in found[::-1])
    text = f"the archive {backup.to} contains data from an earlier cluster: {listed}."
    if order is not None:
        text = f"restore {order.id} may be an outdated request, and {text}"
    if report.default in names:
        text += (
            f" To restore the latest state: {restore_command(cluster, {'cluster': report.default})}"
        )
    else:
        text += " No folder is the default, and the latest may be a drill's or a copy's."
        text += folder_commands(cluster, names, found_beside=names)
    # If a restore was requested, do not suggest changing backup.to, because the restore would then read from the new
    # archive by default.
    way = (
        "run the requested restore anyway, set"
        if order
        else "start with an empty cluster, change backup.to or set"
    )
    return f"{text} To {way} spec.foundBeside: {json.dumps(names)}"
