"""Rules that run the bootstrap pod and one pod for each volume in use. All other member pods are stopped."""

from __future__ import annotations

from collections.abc import Iterable

from zetcd.operator.actions import CreatePod, DeletePod, State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.rules.advice import diagnose_member, unreachable_advice
from zetcd.operator.rules.diagnosis import damage_of, is_start_overdue
from zetcd.operator.rules.founding import leftover_claims
from zetcd.operator.world import Pod


def stop_strays(cluster: Cluster) -> Step | None:
    """Delete pods that have terminated permanently, or whose volume is no longer in use."""
    in_use = {each.claim.name for each in cluster.replicas if each.claim}
    members = [each for each in cluster.world.pods if not (each.restore or each.is_terminating)]
    copies = {each.name for each in cluster.world.claims if cluster.is_copy(each)}
    # The members of an earlier resource may keep serving until the user decides what to do with their volumes.
    undecided = {each.incarnation for each in leftover_claims(cluster)}
    in_use |= {each.claim for each in members if each.incarnation in undecided}
    strays = [
        each
        for each in members
        if each.is_finished
        or each.claim in copies
        or not (each.claim in in_use or _may_vote(cluster, each))
    ]
    if not strays:
        return None
    is_restore = any(each.incarnation != cluster.record.incarnation for each in strays)
    return stop_all(cluster, State.RESTORING if is_restore else State.REPLACING, strays)


def _may_vote(cluster: Cluster, pod: Pod) -> bool:
    """Return whether a pod may be needed for quorum.

    A pod may be needed even if its claim was force-deleted, or was retired while the pod was starting.

    `refill` stops such a pod once the cluster can run without it.
    """
    is_listed = any(each.name == pod.name and each.listed for each in cluster.replicas)
    is_current = cluster.record.founded and pod.incarnation == cluster.record.incarnation
    return is_current and pod.is_running and (is_listed or not cluster.leader)


def hibernate(cluster: Cluster) -> Step | None:
    """Stop all members. Each sidecar waits for its member to stop, archives the final writes and then exits."""
    if not cluster.spec.hibernated:
        return None
    text = "the volumes have been retained; set spec.hibernated to false to start the members"
    return stop_all(cluster, State.HIBERNATED, cluster.world.pods) or step(State.HIBERNATED, text)


def await_former_pods(cluster: Cluster) -> Step | None:
    """Wait until the members of all other incarnations are known to have stopped.

    This prevents clients from writing to two different cluster histories.
    """
    if leftover_claims(cluster):
        return None
    incarnation = cluster.record.incarnation
    former = [e for e in cluster.world.pods if e.incarnation != incarnation and not e.restore]
    return stop_all(cluster, State.RESTORING, former)


def stop_all(cluster: Cluster, state: State, pods: Iterable[Pod]) -> Step | None:
    """Return a step that deletes the pods or waits for them to terminate, or None if there are no pods."""
    pods = list(pods)
    if living := [each for each in pods if not each.is_terminating]:
        return step(state, f"stop {_format_names(living)}", *map(DeletePod, living))
    if advice := unreachable_advice(cluster, pods):
        return step(State.STUCK, advice)
    return step(state, f"waiting for {_format_names(pods)} to terminate") if pods else None


def seed(cluster: Cluster) -> Step | None:
    """Bootstrap a single-member cluster.

    The Service does not route traffic to the member until the bootstrap has been recorded.
    """
    if cluster.record.founded:
        return None
    if cluster.restore is not None:
        return step(State.RESTORING, "waiting for the restore to finish")
    if (order := cluster.spec.restore) is not None:
        text = f"restore {order.id} was skipped because it may be an outdated request"
        return step(
            State.STUCK,
            f"{text}. Give it a new id to run it, or remove it to start with an empty cluster",
        )
    if not cluster.replicas:
        return _seed_volume(cluster)
    first = cluster.replicas[0]
    if cluster.leader and cluster.world.lacks_authentication:
        return step(
            State.CREATING, "waiting for authentication to be enabled before serving clients"
        )
    if cluster.leader:
        return step(
            State.CREATING,
            f"{first.name} has bootstrapped the cluster",
            cluster.save(founded=True, activity="Creating"),
        )
    assert first.claim is not None, "every replica must have a claim when there is no member list"
    if first.claim.is_lost or first.is_node_down or is_start_overdue(cluster, first):
        return step(State.CREATING, f"abandon {first.name}", cluster.retire(first.claim))
    if cluster.record.applied != cluster.template:
        return step(State.CREATING, "", cluster.save(applied=cluster.template))
    if first.pod is None:
        start = CreatePod(first.claim, cluster.template, join=())
        return step(State.CREATING, f"start {first.name} to bootstrap the cluster", start)
    if first.pod.template != cluster.template.digest:
        return stop_all(cluster, State.CREATING, [first.pod])
    return diagnose_member(cluster, first) or step(
        State.CREATING, f"waiting for {first.name} to become the leader"
    )


def _seed_volume(cluster: Cluster) -> Step:
    name = f"{cluster.world.name}-{cluster.next_number}"
    create = cluster.new_claim(name, cluster.bootstrap_member_id(name, cluster.record.incarnation))
    return step(State.CREATING, f"create a volume for {name}", create)


def start_pods(cluster: Cluster) -> Step | None:
    """Start every member that has a volume but no pod.

    The members are started at the same time because all of them may be needed for quorum.
    """
    everyone = tuple(each.name for each in cluster.replicas)
    starts = [
        CreatePod(
            each.claim,
            cluster.template_for(each.claim),
            join=tuple(name for name in everyone if name != each.name) or everyone,
            is_voter=each.is_voter,
            is_closed=bool(cluster.record.outdated_by),
        )
        for each in cluster.replicas
        if each.pod is None and each.claim and each.claim.member_id and not damage_of(cluster, each)
        if each.listed or not cluster.leader
    ]
    if not starts:
        return None
    names = ", ".join(each.claim.member for each in starts)
    return step(cluster.activity or State.DEGRADED, f"start {names}", *starts)


def _format_names(pods: Iterable[Pod]) -> str:
    return ", ".join(each.name for each in pods)
