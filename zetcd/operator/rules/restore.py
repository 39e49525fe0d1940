"""Implements ``spec.restore`` from an archive, a snapshot, retained volumes or a surviving member.

An archive or snapshot is first restored to a new volume while the old members continue to serve clients, so a failed
restore causes no downtime. A single update to the operator's record then switches to the new incarnation, and the pod
rules do the rest.

Retained or copied volumes hold old revisions and leases. Their members first run closed to clients to elect a leader,
which has every acknowledged write, and the cluster is then recovered with that leader as the survivor.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.operator.actions import (
    CreateJob,
    DeletePod,
    MarkClaim,
    Save,
    State,
    Step,
    notice,
    step,
)
from zetcd.operator.cluster import Cluster, leader_of
from zetcd.operator.rules.advice import list_command, restore_command, unreachable_advice
from zetcd.operator.rules.lost_quorum import usable_survivors
from zetcd.operator.rules.pods import stop_all
from zetcd.operator.rules.volumes import (
    incarnation_of,
    survivor_in,
    usable_volumes,
    with_recorded_version,
)
from zetcd.operator.spec import (
    Point,
    Restore,
    Source,
    release_of,
    skips_releases,
    version_conflict,
    versions_among,
)
from zetcd.operator.world import Claim, Pod

_FIELDS: Final = {
    "--accept-old-leases to zetcdutl force-new-cluster or zetcd recover": "acceptOldLeases: true to spec.restore",
    "--cluster": "from.cluster",
    "--from": "the archive",
    "--identity FILE": "from.identity",
    "--to-mark": "at.mark",
    "--to-revision": "at.revision",
    "--to-time": "at.time",
}
#: The command that a forcing job offers when it refuses to lose entries.
_ACCEPT_LOSS: Final = "zetcdutl force-new-cluster with --min-index"


def restore(cluster: Cluster) -> Step | None:
    """Prepare the requested restore, then switch the cluster to the restored data."""
    order = cluster.restore
    job = cluster.job
    record = cluster.record
    wanted = order.id if order else record.restores[-1] if record.survivor else ""
    if order and job and _asks_for_new_election(cluster, order, job):
        return step(State.RESTORING, "elect a leader again", cluster.save(survivor=""))
    if job is not None and job.restore != wanted and not job.is_terminating:
        return step(State.RESTORING, "", DeletePod(job))
    if order is None:
        return None
    if order.source.survivor:
        return _choose_survivor(cluster, order)
    run = _take_volumes if order.source.volumes else _restore_into_new_volume
    return _refuse_old_version(cluster, order.id) or run(cluster, order)


def _is_too_old(cluster: Cluster, version: str) -> bool:
    return release_of(version) < release_of(cluster.world.oldest_restoring)


def _refuse_old_version(cluster: Cluster, name: str) -> Step | None:
    """Hold a restore until the spec names a version that can run it. The members are left as they are."""
    version, oldest = cluster.spec.version, cluster.world.oldest_restoring
    if not _is_too_old(cluster, version):
        return None
    text = f"restore {name} waits, because version {version} is too old to run it."
    if cluster.record.founded and skips_releases(version, oldest):
        advice = (
            f"Set spec.hibernated to true. Once the pods have stopped, set spec.version to {oldest} or later, and "
            "remove spec.hibernated"
        )
    else:
        advice = f"Set spec.version to {oldest}"
    return notice(State.STUCK, f"{text} {advice}")


def _asks_for_new_election(cluster: Cluster, order: Restore, job: Pod) -> bool:
    """Return whether a new request names the outdated volumes in use, whose survivor could not be forced."""
    record = cluster.record
    is_same = incarnation_of(cluster.world.uid, order) == record.incarnation
    return is_same and bool(
        record.outdated_by and record.survivor and (job.exit_code or job.obstacle)
    )


def _done(cluster: Cluster, order: Restore, **changes: object) -> Save:
    return cluster.save(restores=(*cluster.record.restores, order.id), **changes)


def _highest_revision(cluster: Cluster) -> int:
    """Return the highest revision that clients are known to have seen."""
    return max([cluster.record.outdated_by, *(each.response.revision for each in cluster.replicas)])


def _switch(cluster: Cluster, order: Restore, text: str, claims: list[Claim]) -> Step:
    incarnation = incarnation_of(cluster.world.uid, order)
    is_outdated = bool(order.source.volumes) and order.bump_revision != 0
    switch = _done(
        cluster,
        order,
        incarnation=incarnation,
        founded=True,
        applied=with_recorded_version(cluster.template, claims),
        cluster_id="",
        survivor=survivor_in(cluster.world, incarnation),
        outdated_by=max(_highest_revision(cluster), 1) if is_outdated else 0,
        copies=tuple(each.uid for each in claims if each.is_copy),
        activity="Restoring",
    )
    if cluster.record.founded and cluster.replicas:
        revision = max(each.response.revision for each in cluster.replicas)
        reached = f" at revision {revision} or later" if revision else ""
        text += f". The current data will be retained{reached} in volume set {cluster.record.incarnation}"
    return step(State.RESTORING, text, switch)


def _take_volumes(cluster: Cluster, order: Restore) -> Step:
    kept = usable_volumes(cluster)
    if order.source.volumes not in kept:
        text = f"volume set {order.source.volumes} was not found; available sets: {', '.join(sorted(kept)) or 'none'}"
        return notice(State.STUCK, f"restore {order.id}: {text}")
    claims = kept[order.source.volumes]
    version, used = cluster.spec.version, versions_among(each.version for each in claims)
    if order.bump_revision != 0:
        # Older volumes could not be restored at all without skipping releases. A recovery stops all members first.
        used = [each for each in used if not _is_too_old(cluster, each)]
    if text := version_conflict(version, used):
        return notice(State.STUCK, f"restore {order.id}: {text}")
    return _switch(cluster, order, f"switch to volume set {order.source.volumes}", claims)


def _restore_into_new_volume(cluster: Cluster, order: Restore) -> Step:
    incarnation, job = incarnation_of(cluster.world.uid, order), cluster.job
    claims = (e for e in cluster.world.claims if e.incarnation == incarnation and not e.is_lost)
    claim = next((each for each in claims if not each.is_copy), None)
    if job is not None and (claim is None or job.claim != claim.name) and not job.is_terminating:
        return step(State.RESTORING, "", DeletePod(job))
    if claim is None:
        create = cluster.new_claim(incarnation=incarnation)
        return step(State.RESTORING, f"create a volume for restore {order.id}", create)
    if claim.member_id:
        return _switch(cluster, order, f"switch to the data from restore {order.id}", [claim])
    if job is None:
        filled, above = _with_own_archive(cluster, order), _highest_revision(cluster)
        start = CreateJob(claim, cluster.template, filled, above, replaces=cluster.record.founded)
        return step(State.RESTORING, f"run restore {order.id} on volume {claim.name}", start)
    if job.is_terminating or not job.is_finished or job.exit_code != 0:
        return _job_status(cluster, job)
    mark = MarkClaim(claim, {"member_id": cluster.bootstrap_member_id(claim.member, incarnation)})
    return step(State.RESTORING, job.error or f"restore {order.id} has been prepared", mark)


def _with_own_archive(cluster: Cluster, order: Restore) -> Restore:
    """Return the restore request with its defaults filled in from ``spec.backup``."""
    source, backup = order.source, cluster.spec.backup
    if source.snapshot or backup is None:
        return order
    own = "" if source.archive else cluster.record.cluster_id
    filled = Source(
        archive=source.archive or backup.to,
        claim=source.claim if source.archive else backup.claim,
        cluster=source.cluster or own,
        credentials=source.credentials or backup.credentials,
        identity=source.identity or backup.identity,
    )
    return replace(order, source=filled)


def _job_status(cluster: Cluster, job: Pod) -> Step:
    """Report the status of a restore job that has failed or has not finished yet."""
    again = cluster.names.kubectl(f"delete pod {job.name}")
    if job.is_finished and not job.is_terminating:
        if _ACCEPT_LOSS in job.error:
            return notice(State.STUCK, _refused_loss(cluster, job))
        text = "Either change spec.restore and give it a new id, or remove it"
        if cluster.record.outdated_by and cluster.restore is None:
            text = "To restore other data, change spec.restore and give it a new id"
        text += f".{_earlier_histories(cluster)} To retry the same restore: {again}"
        return notice(
            State.STUCK,
            f"restore {job.restore} failed: {_in_terms_of_the_spec(cluster, job)}. {text}",
        )
    if advice := unreachable_advice(cluster, [job]):
        return notice(State.STUCK, advice)
    if job.obstacle and cluster.is_stable_for(job, cluster.waits.settle):
        text = "To retry on a new volume, give spec.restore a new id"
        if job.incarnation == cluster.record.incarnation:
            text = f"It needs the volume {job.claim}.{_other_survivors(cluster)}"
            text += f" To retry once the cause is gone: {again}"
        return notice(State.STUCK, f"restore {job.restore} cannot start: {job.obstacle}. {text}")
    logs = cluster.names.kubectl(f"logs {job.name}")
    return notice(State.RESTORING, f"restore {job.restore} is running. To see its progress: {logs}")


def _refused_loss(cluster: Cluster, job: Pod) -> str:
    """Return the choices after a forcing job has refused a damaged log."""
    survivor = cluster.record.survivor
    accept = restore_command(cluster, {"survivor": survivor})
    damage, _, loss = job.error.partition(_ACCEPT_LOSS)[0].rpartition(". ")
    return f"restore {job.restore} failed on {survivor}: {damage}.{_other_survivors(cluster)} {loss}{accept}"


def _other_survivors(cluster: Cluster) -> str:
    """Return advice on how to continue from a different member, or an empty string if there is none."""
    record = cluster.record
    others = [each.name for each in usable_survivors(cluster) if each.name != record.survivor]
    if not others:
        return ""
    if record.outdated_by:
        command = restore_command(cluster, {"volumes": record.incarnation})
        return f" To let the members elect a leader again, which loses nothing: {command}"
    return f" To use another member, give spec.restore a new id, and set from.survivor to {' or '.join(others)}."


def _earlier_histories(cluster: Cluster) -> str:
    """Return advice for a point that may precede an earlier restore, because each restore starts a new history."""
    order, backup = cluster.restore, cluster.spec.backup
    if not (order and backup and cluster.leader and cluster.record.restores):
        return ""
    if order.at == Point() or order.source.archive:
        return ""
    command = list_command(cluster, backup, cluster.leader)
    return (
        f" For a point before the last restore or undo, set from.cluster to a name from: {command}"
    )


def _in_terms_of_the_spec(cluster: Cluster, job: Pod) -> str:
    """Return a job's error, with the fields of ``spec.restore`` in place of its flags and commands."""
    error, commands, _ = job.error.partition(" | zetcd backup restore")
    for flag, field in _FIELDS.items():
        error = error.replace(flag, field)
    more = f" (see {cluster.names.kubectl(f'logs {job.name}')})" if commands else ""
    return error.rstrip(".:") + more


def _choose_survivor(cluster: Cluster, order: Restore) -> Step:
    name = order.source.survivor
    if leader_of(cluster.verdict):
        # Mark the restore id as used. Otherwise, the restore would run later, when an election leaves the cluster
        # without a leader.
        text = f"restore {order.id} was skipped because the cluster has a quorum"
        return step(State.RESTORING, text, _done(cluster, order))
    names = [each.name for each in usable_survivors(cluster)]
    if name not in names:
        text = f"{name} has no usable data; available survivors: {', '.join(names) or 'none'}"
        return notice(State.STUCK, f"restore {order.id}: {text}")
    return _refuse_old_version(cluster, order.id) or step(
        State.RESTORING,
        f"recover the cluster with {name} as its only member",
        _done(cluster, order, survivor=name, activity="Restoring"),
    )


def elect_survivor(cluster: Cluster) -> Step | None:
    """Choose the leader of the members on outdated volumes as the survivor.

    Until there is a leader, the later rules start the members, and report a lost quorum as usual.
    """
    is_outdated = bool(cluster.record.outdated_by)
    members = [each for each in cluster.world.pods if not each.restore]
    if any(each.is_closed != is_outdated for each in members):
        # Members are closed to clients for as long as their volumes are outdated, and only a restart changes that.
        return stop_all(cluster, State.RESTORING, members)
    if not (is_outdated and (name := leader_of(cluster.verdict))):
        return None
    if not any(e.name == name and e.claim and not e.claim.is_lost for e in cluster.replicas):
        text = f"the restore cannot continue from the leader {name}, because the operator has no volume for it"
        return step(State.STUCK, f"restore {cluster.record.restores[-1]}: {text}. Stop that member")
    text = f"recover the cluster from {name}, which the members have elected"
    return step(State.RESTORING, text, cluster.save(survivor=name, activity="Restoring"))


def force_survivor(cluster: Cluster) -> Step | None:
    """Recover the cluster with the survivor as its only member.

    All members are stopped first, and the other members' volumes are retired.
    """
    record, job = cluster.record, cluster.job
    if not record.survivor:
        return None
    claim = next((e.claim for e in cluster.replicas if e.name == record.survivor), None)
    if claim is None or claim.is_lost:
        # The restore job may already have run. In that case, the other members continue without the survivor, as they
        # would after any volume loss.
        text = f"the volume for {record.survivor} has been deleted"
        return stop_all(cluster, State.RESTORING, [job] if job else []) or step(
            State.RESTORING, text, cluster.save(survivor="")
        )
    members = [each for each in cluster.world.pods if not each.restore]
    if stopping := stop_all(cluster, State.RESTORING, members):
        return stopping
    if job is None:
        return _start_forcing(cluster, claim)
    if job.is_terminating or not job.is_finished:
        return replace(_job_status(cluster, job), is_notice=False)
    if job.exit_code != 0:
        if cluster.spec.restore is None and not record.outdated_by:
            return step(State.RESTORING, "the restore was canceled", cluster.save(survivor=""))
        return replace(_job_status(cluster, job), is_notice=False)
    others = [cluster.retire(e.claim) for e in cluster.replicas if e.claim and e.claim != claim]
    text = f"{record.survivor} is now the only member"
    return step(State.RESTORING, text, *others, cluster.save(survivor="", outdated_by=0))


def _start_forcing(cluster: Cluster, claim: Claim) -> Step:
    record, asked = cluster.record, cluster.spec.restore
    if cluster.restore is not None:
        # The `restore` rule would delete the job, and it reports what the newer request waits for.
        return step(State.RESTORING, "")
    if asked is None or asked.id != record.restores[-1]:
        asked = Restore(record.restores[-1])
    order = replace(asked, source=Source(survivor=record.survivor), at=Point())
    if refusal := _refuse_old_version(cluster, order.id):
        # An earlier operator has begun this restore.
        return replace(refusal, is_notice=False)
    template = cluster.template_for(claim)
    if record.outdated_by or _is_too_old(cluster, template.version):
        # The volumes may have last run a release whose recovery keeps the leases.
        template = max(template, cluster.template, key=lambda each: release_of(each.version))
    is_chosen = not record.outdated_by or asked.source.survivor == record.survivor
    start = CreateJob(claim, template, order, record.outdated_by, accepts_loss=is_chosen)
    return step(State.RESTORING, f"make {record.survivor} the only member", start)
