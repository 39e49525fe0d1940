"""Reports problems that the operator cannot or must not fix automatically."""

from __future__ import annotations

from typing import Final

from zetcd.errors import ExitCode
from zetcd.health.survivor import rank_survivors
from zetcd.health.verdict import MemberState, quorum_of
from zetcd.messages.recovery import Recoverable
from zetcd.messages.request_text import printable
from zetcd.operator.actions import State, Step, notice, step
from zetcd.operator.cluster import Cluster, Replica, leader_of
from zetcd.operator.rules.advice import diagnose_member, list_command, restore_command
from zetcd.operator.rules.diagnosis import is_start_overdue
from zetcd.operator.rules.versions import can_revert, version_needed
from zetcd.operator.rules.volumes import usable_volumes
from zetcd.operator.spec import Backup, Json, release_of

#: Exit codes indicating that a member is damaged or has been removed.
_NO_SURVIVOR: Final = (ExitCode.CORRUPTION, ExitCode.REMOVED)


def survivors(cluster: Cluster) -> list[Replica]:
    """Return the voters whose data is accessible, in descending order of log length."""
    found = [
        each
        for each in cluster.replicas
        if each.claim and each.claim.member_id and not each.is_node_down
        if each.is_reachable or not each.claim.is_lost
        if not (each.pod and each.pod.exit_code in _NO_SURVIVOR and not each.is_reachable)
        if not (
            each.health and (each.health.is_learner or each.health.state is MemberState.RECOVERING)
        )
    ]
    return sorted(found, key=lambda each: -each.response.raft_index)


def usable_survivors(cluster: Cluster) -> list[Replica]:
    """Return the members that the cluster can be recovered from, best first (see `zetcd.health.survivor`).

    A damaged member qualifies if it reports how much data it can recover. Members that do not report this are
    ranked by log length.
    """
    kept = {e.name: e for e in cluster.replicas if e.claim and not e.claim.is_lost}
    reported = {name: found for name, each in kept.items() if (found := _recoverable(each))}
    others = [each for each in _intact_survivors(cluster) if each.name not in reported]
    furthest = max((each.index for each in reported.values()), default=0)
    ahead = [each for each in others if each.response.raft_index > furthest]
    return [*ahead, *(kept[name] for name in rank_survivors(reported)), *others[len(ahead) :]]


def _recoverable(replica: Replica) -> Recoverable | None:
    """Return how much data a member can recover, preferring its own health verdict to the cluster's."""
    verdict = replica.response.verdict
    own = [each for each in verdict.members if each.id == verdict.seen_by] if verdict else []
    return next((e.recoverable for e in (*own, replica.health) if e and e.recoverable), None)


def _intact_survivors(cluster: Cluster) -> list[Replica]:
    """Return the survivors whose volumes are not empty, damaged or being deleted."""
    return [
        each
        for each in survivors(cluster)
        if each.claim and not each.claim.is_lost and not cluster.is_repairing(each)
        if each.is_reachable or not (each.pod and each.pod.exit_code == ExitCode.JOIN)
    ]


def _running_count(cluster: Cluster) -> int:
    running = {each.name for each in survivors(cluster) if not is_start_overdue(cluster, each)}
    return sum(e.name in running or _is_refused(cluster, e) for e in cluster.replicas)


def _is_refused(cluster: Cluster, replica: Replica) -> bool:
    """Return whether a member's data is rejected by the version that the member is running.

    If so, the update can be reverted without data loss.
    """
    pod, claim = replica.pod, replica.claim
    if pod is None or claim is None or claim.is_lost or replica.is_node_down:
        return False
    if version_needed(cluster, replica):
        return True
    is_updated = pod.version != cluster.record.applied.version
    return pod.exit_code == ExitCode.CORRUPTION and is_updated and can_revert(cluster)


def _voter_count(cluster: Cluster) -> int:
    """Estimate the number of voters as accurately as possible without a leader."""
    return (cluster.verdict and cluster.verdict.voters) or len(cluster.replicas)


def quorum_lost(cluster: Cluster) -> Step | None:
    """While most volumes are unreachable, report quorum loss and do not change anything.

    No data is lost by waiting, so the user decides how to recover.
    """
    if leader_of(cluster.verdict):
        return None
    voters, left = _voter_count(cluster), _running_count(cluster)
    if left >= quorum_of(voters):
        return None
    count = (
        f"{left} of {voters} members still have their data and are able to run"
        if voters
        else "no volumes remain"
    )
    command = cluster.names.kubectl(f"describe zetcd {cluster.world.name}")
    return step(
        State.QUORUM_LOST, f"{count}. Select one of the Recovery Choices listed by: {command}"
    )


def recovery_choices(cluster: Cluster) -> list[Json]:
    """Return the options for recovering from quorum loss, each with its command and the data it would lose."""
    choices: list[Json] = []
    down = [
        e.name
        for e in cluster.replicas
        if e.node.unreachable_since and e.claim and not e.claim.is_lost
    ]
    if down and len(down) + _running_count(cluster) >= quorum_of(_voter_count(cluster)):
        choices.append(
            {"way": f"bring back the nodes that host {', '.join(down)}", "loses": "nothing"}
        )
    usable = usable_survivors(cluster)
    # List the archive first, because it may contain more data than any survivor, and restoring from it can be undone.
    if cluster.spec.backup:
        choices.append(_from_archive(cluster, cluster.spec.backup, usable))
    choices += [_from_survivor(cluster, each) for each in usable]
    choices += [
        {
            "way": f"recover from the copied volumes {', '.join(each.name for each in claims)}",
            "loses": "open watches, the key history, and all writes since the copies were made",
            "command": restore_command(cluster, {"volumes": name}),
        }
        for name, claims in usable_volumes(cluster).items()
        if cluster.is_copy(claims[0])
    ]
    if not choices:
        command = cluster.names.kubectl(f"delete zetcd {cluster.world.name}")
        way = "delete and recreate the resource, restoring from a snapshot if you have one"
        choices.append(
            {"way": way, "loses": "all writes since the snapshot was taken", "command": command}
        )
    return choices + _from_repaired_files(cluster)


def _from_repaired_files(cluster: Cluster) -> list[Json]:
    """Name the newer version that may have converted a damaged member's data before the update was reverted."""
    return [
        {
            "way": f"if you can repair the files of {each.name}, do so, and set spec.version to {version}",
            "loses": "nothing",
        }
        for each in cluster.replicas
        if each.claim and not each.claim.is_lost and (version := each.claim.rejected_by)
    ]


def _from_archive(cluster: Cluster, backup: Backup, usable: list[Replica]) -> Json:
    loses = (
        f"all open watches and any unarchived writes (writes made in the last {backup.every}, if the archive was "
        "up to date). The remaining volumes will be retained"
    )
    choice = {
        "way": f"restore {backup.to}",
        "loses": loses,
        "command": restore_command(cluster, {}),
    }
    if running := [each.name for each in usable if each.is_reachable]:
        command = list_command(cluster, backup, running[0])
        cluster_id = cluster.record.cluster_id or (cluster.verdict and cluster.verdict.cluster_id)
        whose = f" for cluster {cluster_id}" if cluster_id else ""
        choice["check"] = f"check how up to date the archive is{whose}: {command}"
    return choice


def _from_survivor(cluster: Cluster, survivor: Replica) -> Json:
    name, response = survivor.name, survivor.response
    known = f"revision {response.revision}" if response.revision else "an unknown revision"
    if (found := _recoverable(survivor)) is not None:
        known += f" and can recover log entries up to index {found.index}"
        known += f" ({found.lost_entries} later entries are damaged)" if found.lost_entries else ""
    loses = (
        f"open watches, the key history, and any writes that reached only the lost members; {name} is at "
        f"{known}. This recovery cannot be undone"
    )
    command = restore_command(cluster, {"survivor": name})
    return {"way": f"recover from {name}", "loses": loses, "command": command}


def member_down(cluster: Cluster) -> Step | None:
    """Name every member that is down, and end with the advice for the most urgent one."""
    for each in cluster.replicas:
        needed = "" if each.is_reachable or each.is_node_down else version_needed(cluster, each)
        if needed and release_of(cluster.template.version) < release_of(needed):
            text = f"the update has stopped: the data on {each.name} requires version {needed}"
            return notice(
                State.STUCK,
                f"{text}. The member's volume has been retained. Set spec.version to {needed}",
            )
    found = [(trouble, e) for e in cluster.replicas if (trouble := diagnose_member(cluster, e))]
    if not found:
        return None
    trouble, replica = max(found, key=lambda each: _urgency(cluster, *each))
    texts = {other.name: each.text + _revision_hint(cluster, other) for each, other in found}
    text = texts.pop(replica.name)
    assert replica.pod is not None
    if replica.pod.template != cluster.record.applied.digest and not replica.is_node_down:
        text = _stopped_update(cluster, replica, text)
    is_stuck = any(each.state is State.STUCK for each, _ in found)
    return notice(State.STUCK if is_stuck else trouble.state, "; ".join([*texts.values(), text]))


def _urgency(cluster: Cluster, trouble: Step, replica: Replica) -> tuple[bool, ...]:
    """Return a sort key that is highest for the member that most urgently needs the administrator."""
    return (
        _blocks_update(cluster, replica),
        # `quorum_lost` assumes that a member whose data is refused can run again, so show how to achieve that.
        not cluster.leader and _is_refused(cluster, replica),
        trouble.state is State.STUCK,
    )


def _revision_hint(cluster: Cluster, replica: Replica) -> str:
    """Return a sentence with the revision to restore if a member rejects its data after a rollback."""
    pod, record = replica.pod, cluster.record
    if pod is None or pod.template != record.applied.digest or pod.exit_code != ExitCode.DATA_DIR:
        return ""
    if not (record.upgrade_revision and cluster.spec.backup):
        return ""
    return f" The cluster was at revision {record.upgrade_revision} before the last version change."


def _blocks_update(cluster: Cluster, replica: Replica) -> bool:
    """Return whether a member that is down has the new template, which is not known to work yet."""
    is_updated = replica.pod is not None and replica.pod.template == cluster.template.digest
    return is_updated and cluster.is_template_new and not replica.is_node_down


def _stopped_update(cluster: Cluster, replica: Replica, trouble: str) -> str:
    """Return the advice for a member that fails with the new template."""
    if can_revert(cluster):
        return f"the update has stopped; fix or revert the spec. {trouble}"
    text = f"the update has stopped, and version {cluster.record.applied.version} can no longer read the data"
    is_damaged = replica.pod is not None and replica.pod.exit_code == ExitCode.CORRUPTION
    is_too_old = bool(version_needed(cluster, replica))
    if is_damaged and not is_too_old and replica.claim and cluster.can_stop(replica):
        refill = cluster.names.kubectl(f"delete pvc {replica.claim.name} --wait=false")
        return f"{text}. {trouble}. To rebuild the member on an empty volume, run: {refill}"
    return f"{text}. Fix the member, or any other change to the spec. {trouble}"


def no_leader(cluster: Cluster) -> Step | None:
    """Wait for a leader to be elected."""
    if cluster.leader:
        return None
    errors = [
        f"{each.name}: {each.response.error}" for each in cluster.replicas if each.response.error
    ]
    if cluster.verdict is not None and not leader_of(cluster.verdict):
        return step(State.NO_LEADER, cluster.verdict.summary)
    if errors:
        is_serving = any(each.pod and each.pod.is_ready for each in cluster.replicas)
        state = State.DEGRADED if is_serving else State.NO_LEADER
        return step(state, f"the operator is not getting a response from {errors[0]}")
    if cluster.verdict is not None:
        return step(cluster.activity or State.DEGRADED, "waiting for the member list")
    is_restored = cluster.activity is State.RESTORING
    return step(
        State.RESTORING if is_restored else State.NO_LEADER, "waiting for the members to start"
    )


def unknown_members(cluster: Cluster) -> Step | None:
    """Report manually added members and unhealthy managed members."""
    for each in cluster.unknown:
        urls = printable(",".join(each.peer_urls))
        text = f"the member at {urls} is not managed by the operator. To remove it: zetcdctl member remove {each.id:x}"
        return notice(State.DEGRADED, text)
    for replica in cluster.voters:
        if cluster.is_repairing(replica):
            text = f"{replica.name} is repairing its damaged files"
            return notice(cluster.activity or State.DEGRADED, text)
        if not replica.is_healthy:
            is_filled = replica.health and replica.health.state is MemberState.RECOVERING
            why = ": it is receiving a copy of the store from the leader" if is_filled else ""
            text = f"waiting for {replica.name} to become ready{why}"
            return notice(cluster.activity or State.DEGRADED, text)
    return None
