"""Builds the resource's status. The status is intended for users and tools and is never read by the rules.

Values that change on every write to the store are left out of the status, so that a stable cluster does not generate
any Kubernetes API writes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from zetcd.common.durations import parse_duration
from zetcd.common.version import in_release_order
from zetcd.health.verdict import Severity, Writes, codes
from zetcd.health.verdict.evidence import BACKUP_DISPUTED
from zetcd.health.words import timestamp
from zetcd.operator.actions import State, Step
from zetcd.operator.cluster import Cluster, Replica, leader_of
from zetcd.operator.names import CLUSTER_LABEL, ROLE_LABEL
from zetcd.operator.rules.advice import restore_command
from zetcd.operator.rules.certificates import URGENT_SECONDS, is_changing
from zetcd.operator.rules.lost_quorum import recovery_choices
from zetcd.operator.rules.upkeep import is_nearly_full
from zetcd.operator.rules.volumes import usable_volumes
from zetcd.operator.spec import Json, bytes_of
from zetcd.operator.world import Archive, SpecRefusal

#: A one-word reason and a message explaining why a condition is false, or None if the condition is true.
Problem = tuple[str, str] | None

#: How much archive lag is tolerated on top of ``backup.every``. This matches the ZetcdArchiveBehind alert.
_LAG_SECONDS: Final = 50
_SPACE_REASONS: Final = {codes.ALARM_NOSPACE: "AlarmNoSpace", codes.SPACE_LOW: "QuotaNear"}


def status_without_cluster(state: State, text: str, refusal: SpecRefusal | None) -> Json:
    """Return the status for a resource that does not have a cluster."""
    problem = (refusal.reason, refusal.text) if refusal else None
    conditions = [_condition("SpecAccepted", problem)]
    conditions += [_condition(kind, (state.value, text)) for kind in ("Available", "Settled")]
    text = f"the spec was rejected: {refusal.text}" if refusal else text
    return {"state": state.value, "next": text, "conditions": conditions}


def status_of(
    cluster: Cluster, shown: Step, refusal: SpecRefusal | None, chores: tuple[Step, ...] = ()
) -> Json:
    """Return the new status, or an empty one if the step is routine and the status should be left unchanged."""
    if shown.actions and not shown.text:
        return {}
    if shown.state is State.DEGRADED and not (leader_of(cluster.verdict) or _is_served(cluster)):
        shown = replace(shown, state=State.NO_LEADER)
    problems = dict(_problems(cluster, shown, refusal, chores))
    names, replicas = cluster.names, cluster.replicas
    text = shown.text or next((each[1] for each in problems.values() if each), "")
    if is_changing(cluster):
        text = text or "the certificate authority is being rotated"
    if refusal:
        text = f"the new spec was rejected, so the previous spec remains in effect: {refusal.text}. {shown.text}"
    status = {
        "state": shown.state.value,
        "next": text.strip(),
        "rule": shown.rule,
        "ready": f"{sum(each.is_healthy for each in replicas)}/{cluster.spec.replicas}",
        "replicas": len(replicas),
        "selector": f"{CLUSTER_LABEL}={names.cluster},{ROLE_LABEL}=voter",
        "version": ",".join(in_release_order({each.pod.version for each in replicas if each.pod})),
        "leader": leader_of(cluster.verdict),
        "clusterId": cluster.record.cluster_id,
        "volumes": cluster.record.incarnation if replicas else "",
        "endpoint": names.endpoint,
        "clientSecret": names.client_secret if names.has_tls else "",
        "members": [_member(cluster, each) for each in replicas],
        "backup": _backup(cluster),
        "keptVolumes": _kept_volumes(cluster),
        "recoveryChoices": recovery_choices(cluster) if shown.state is State.QUORUM_LOST else [],
        "conditions": [_condition(kind, problem) for kind, problem in problems.items()],
    }
    return {key: value for key, value in status.items() if value or key == "replicas"}


def with_failure(status: Json, text: str, is_lasting: bool) -> Json:
    """Return a copy of the status, updated to report a failed step."""
    state = State.STUCK.value if is_lasting else status.get("state", State.CREATING.value)
    others = [each for each in status.get("conditions", ()) if each["type"] != "Settled"]
    return status | {
        "state": state,
        "next": text,
        "conditions": [*others, _condition("Settled", (state, text))],
    }


def _condition(kind: str, problem: Problem) -> Json:
    reason, message = problem or (kind, "")
    return {"type": kind, "status": str(problem is None), "reason": reason, "message": message}


def _is_served(cluster: Cluster) -> bool:
    """Return whether the client Service is routing traffic to at least one member."""
    return any(each.pod and each.pod.is_voter and each.pod.is_ready for each in cluster.replicas)


def _spec_mismatch(cluster: Cluster, chores: tuple[Step, ...]) -> Problem:
    """Describe any way in which the cluster does not yet match the spec, ignoring member readiness."""
    if text := next((each.text for each in chores if each.text), ""):
        return State.UPDATING.value, text
    requested = cluster.spec.storage.size
    for each in cluster.replicas:
        if each.claim is not None and each.claim.size < bytes_of(requested):
            return _space(cluster) or (
                "VolumeTooSmall",
                f"{each.claim.name} is smaller than {requested}",
            )
    return None


def _problems(
    cluster: Cluster, shown: Step, refusal: SpecRefusal | None, chores: tuple[Step, ...]
) -> Iterator[tuple[str, Problem]]:
    said = (shown.state.value, shown.text)
    refused = (refusal.reason, refusal.text) if refusal else None
    yield "SpecAccepted", refused
    yield "Available", None if leader_of(cluster.verdict) and _is_served(cluster) else said
    yield (
        "Settled",
        refused or (_spec_mismatch(cluster, chores) if shown.state is State.READY else said),
    )
    yield "Healthy", _health(cluster) if cluster.verdict else said
    yield "SpaceLeft", _space(cluster)
    if cluster.names.has_tls:
        yield "CertificatesValid", _certificates(cluster)
    if cluster.spec.backup is not None:
        yield "BackedUp", _archive_problem(cluster)


def _health(cluster: Cluster) -> Problem:
    """Return the most severe finding in the health verdict, using its code as the condition's reason."""
    assert cluster.verdict is not None
    for each in cluster.verdict.findings:
        if each.severity is not Severity.NOTE:
            return each.code.title().replace("-", ""), each.text
    return None if cluster.verdict.writes is Writes.WORK else ("NoWrites", cluster.verdict.summary)


def _space(cluster: Cluster) -> Problem:
    for finding in cluster.verdict.findings if cluster.verdict else ():
        if finding.code in _SPACE_REASONS:
            return _SPACE_REASONS[finding.code], f"{finding.text} Increase spec.quota."
    for each in cluster.replicas:
        if (
            each.claim is not None
            and max(each.claim.grown_to, each.claim.growing_to) > each.claim.size
        ):
            command = cluster.names.kubectl(f"annotate pod {each.name} zetcd.dev/replace=true")
            text = (
                f"{each.claim.name} has not been expanded. To replace it with a new volume sized according to "
                f"spec.storage.size, run: {command}"
            )
            return "VolumeCannotGrow", text
        if is_nearly_full(each):
            return (
                "VolumeNearlyFull",
                f"the volume for {each.name} is nearly full; increase spec.storage.size",
            )
    return None


def _certificates(cluster: Cluster) -> Problem:
    bundle = cluster.world.member_bundle
    if bundle is None:
        return "NotIssued", "the certificates have not been issued yet"
    if bundle.expires - cluster.now < URGENT_SECONDS:
        return (
            "ExpiresSoon",
            f"the member certificates expire at {timestamp(int(bundle.expires))}",
        )
    return None


def _archives(cluster: Cluster) -> list[Archive]:
    return [each.response.archive for each in cluster.replicas if each.response.archive]


def _archiver_logs(cluster: Cluster, member: str) -> str:
    return cluster.names.kubectl(f"logs {member} -c backup")


def _archive_problem(cluster: Cluster) -> Problem:
    backup, archives = cluster.spec.backup, _archives(cluster)
    assert backup is not None
    if not cluster.replicas:
        return "NotArchived", "the cluster has no members yet"
    logs = _archiver_logs(cluster, cluster.leader or cluster.replicas[0].name)
    for each in cluster.verdict.findings if cluster.verdict else ():
        if each.code == BACKUP_DISPUTED:
            status = cluster.names.kubectl(
                f"exec {cluster.leader or cluster.replicas[0].name} -- zetcdctl status"
            )
            return (
                "Disputed",
                f"another copy of this cluster has used the same archive; for details, run: {status}",
            )
    if not any(each.window_start for each in archives):
        return "NotArchived", f"the archive is empty or unreachable; for details, run: {logs}"
    if min(each.lag for each in archives) > parse_duration(backup.every) + _LAG_SECONDS:
        return "Lagging", f"archiving has fallen behind; for details, run: {logs}"
    # Refer the user to a member whose archiver detected the gap, because only that archiver's log contains the details.
    if finders := [
        e.name for e in cluster.replicas if e.response.archive and e.response.archive.gaps
    ]:
        return (
            "Gap",
            f"there is a gap in the archive; for details, run: {_archiver_logs(cluster, finders[0])}",
        )
    if all(each.failing_tasks for each in archives):
        return (
            "TaskFails",
            f"a base backup, trial restore (proof) or pruning task has failed; for details, run: {logs}",
        )
    if backup.can_prove and not any(each.proved for each in archives):
        return (
            "NotProved",
            f"the archive has not passed a trial restore (proof) yet; for details, run: {logs}",
        )
    return None


def _backup(cluster: Cluster) -> Json:
    archives = _archives(cluster)
    times = {
        "restorableFrom": max((each.window_start for each in archives), default=0),
        "provedAt": max((each.proved for each in archives), default=0),
    }
    return {key: timestamp(int(value)) for key, value in times.items() if value}


def _member(cluster: Cluster, replica: Replica) -> Json:
    health = replica.health
    pod = replica.pod
    claim = replica.claim
    member = {
        "name": replica.name,
        "id": claim and claim.member_id,
        "role": health and ("learner" if health.is_learner else "voter"),
        "state": health.state.value if health else "unknown",
        "endpoint": cluster.names.client_url(replica.name),
        "node": pod and pod.node,
        "claim": claim and claim.name,
        "lastExit": pod and pod.exit_code and f"code {pod.exit_code}: {pod.error}",
    }
    return {key: value for key, value in member.items() if value}


def _kept_volumes(cluster: Cluster) -> list[Json]:
    """List earlier cluster incarnations whose volumes can still be restored, starting with the last one used."""
    keep = parse_duration(cluster.spec.storage.keep_old_volumes)
    kept = [
        (name, max(each.superseded for each in claims), claims[0].owner == cluster.world.uid)
        for name, claims in usable_volumes(cluster).items()
        if name != cluster.record.incarnation and not claims[0].is_copy
    ]
    return [
        {
            "volumes": name,
            "lastUsed": timestamp(int(since)),
            "until": timestamp(int(since + keep)) if is_own else "you delete them",
            "command": restore_command(cluster, {"volumes": name}),
        }
        for name, since, is_own in sorted(kept, key=lambda each: (-each[1], each[0]))
        if since
    ]
