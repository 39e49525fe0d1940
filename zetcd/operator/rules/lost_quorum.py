"""Detects the loss of a quorum, and lists the ways to recover from it."""

from __future__ import annotations

from typing import Final

from zetcd.errors import ExitCode
from zetcd.health.survivor import rank_survivors
from zetcd.health.verdict import MemberState, quorum_of
from zetcd.messages.recovery import Recoverable
from zetcd.operator.actions import State, Step, step
from zetcd.operator.cluster import Cluster, Replica, leader_of
from zetcd.operator.rules.advice import list_command, restore_command
from zetcd.operator.rules.diagnosis import is_start_overdue
from zetcd.operator.rules.versions import can_revert, version_needed
from zetcd.operator.rules.volumes import usable_volumes
from zetcd.operator.spec import Backup, Json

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
    return sum(e.name in running or is_refused(cluster, e) for e in cluster.replicas)


def is_refused(cluster: Cluster, replica: Replica) -> bool:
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
