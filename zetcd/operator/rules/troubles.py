"""Reports problems that the operator cannot or must not fix automatically."""

from __future__ import annotations

from zetcd.errors import ExitCode
from zetcd.health.verdict import MemberState
from zetcd.messages.request_text import printable
from zetcd.operator.actions import State, Step, notice, step
from zetcd.operator.cluster import Cluster, Replica, leader_of
from zetcd.operator.names import key_of
from zetcd.operator.rules.advice import diagnose_member
from zetcd.operator.rules.lost_quorum import is_refused
from zetcd.operator.rules.versions import can_revert, version_needed
from zetcd.operator.spec import release_of


def member_down(cluster: Cluster) -> Step | None:
    """Name every member whose pod is down, and end with the advice for the most urgent one."""
    found = [(trouble, e) for e in cluster.replicas if (trouble := diagnose_member(cluster, e))]
    if not found:
        return None
    texts = {other.name: each.text + _revision_hint(cluster, other) for each, other in found}
    down = [each for _, each in found]
    is_serving = cluster.leader or _has_ready_pod(cluster)
    outage = [] if is_serving else ["there is no leader, so writes fail"]
    if needed := _versions_beyond_spec(cluster, down):
        version = max(needed.values(), key=release_of)
        text = f"the update has stopped: the data on {', '.join(needed)} requires version {version}"
        text += f", and has been retained. Set spec.version to {version}"
        others = [each for name, each in texts.items() if name not in needed]
        return notice(State.STUCK, "; ".join([*outage, *others, text]))
    trouble, replica = max(found, key=lambda each: _urgency(cluster, *each))
    text = texts.pop(replica.name)
    assert replica.pod is not None
    if replica.pod.template != cluster.record.applied.digest and not replica.is_node_down:
        text = _stopped_update(cluster, replica, text)
    # Whatever keeps this pod from starting, such as a missing image, could stop the other pods too.
    if _blocks_update(cluster, replica) and not cluster.leader and not replica.pod.obstacle:
        text += _restart_hint(cluster, down)
    is_stuck = any(each.state is State.STUCK for each, _ in found)
    state = State.STUCK if is_stuck else trouble.state
    return notice(state, "; ".join([*outage, *texts.values(), text]))


def _has_ready_pod(cluster: Cluster) -> bool:
    """Return whether Kubernetes reports that a member serves, even if the operator cannot reach it."""
    return any(each.pod and each.pod.is_ready for each in cluster.replicas)


def _awaited_version(cluster: Cluster, replica: Replica) -> str:
    """Return the newer release that a member needs in order to start, or an empty string if there is none."""
    return "" if replica.is_reachable or replica.is_node_down else version_needed(cluster, replica)


def _versions_beyond_spec(cluster: Cluster, down: list[Replica]) -> dict[str, str]:
    """Return the release that each member's data requires, for the members that the spec's version cannot start."""
    wanted = release_of(cluster.template.version)
    needed = {each.name: _awaited_version(cluster, each) for each in down}
    return {name: each for name, each in needed.items() if each and wanted < release_of(each)}


def _restart_hint(cluster: Cluster, down: list[Replica]) -> str:
    """Return a sentence with the command that gives the spec's version to the members whose data requires it.

    The operator leaves this command to the user. A claim can record a version that its member never ran, and
    updating such a member can make a rollback impossible.
    """
    claims = [each.claim for each in down if each.claim and _awaited_version(cluster, each)]
    if not claims:
        return ""
    template, names = cluster.template, [each.member for each in claims]
    commands = [f"delete pod {' '.join(names)}"]
    if unassigned := [each.name for each in claims if cluster.template_for(each) != template]:
        annotation = f"{key_of('template')}={template.digest}"
        commands.insert(0, f"annotate pvc {' '.join(unassigned)} {annotation} --overwrite")
    return (
        f". To start {', '.join(names)} with version {template.version}, which can make the update "
        f"irreversible, run: {' && '.join(map(cluster.names.kubectl, commands))}"
    )


def _urgency(cluster: Cluster, trouble: Step, replica: Replica) -> tuple[bool, ...]:
    """Return a sort key that is highest for the member that most urgently needs the administrator."""
    return (
        _blocks_update(cluster, replica),
        # `quorum_lost` assumes that a member whose data is refused can run again, so show how to achieve that.
        not cluster.leader and is_refused(cluster, replica),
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
        state = State.DEGRADED if _has_ready_pod(cluster) else State.NO_LEADER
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
