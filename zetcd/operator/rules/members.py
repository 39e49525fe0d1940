"""Rules that refill, replace, add, remove and update members, one member at a time.

*Refilling* a member gives it an empty volume but preserves its name and id, and zetcd then copies the data to it.
Refilling is safe only after the old pod has terminated. *Replacing* a member removes it and adds a new member under a
different name, which is always safe.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from zetcd.health.replacement import refusal_to_replace
from zetcd.health.verdict import MemberState
from zetcd.messages.cluster import AlarmType
from zetcd.operator.actions import (
    Action,
    AddLearner,
    DeletePod,
    Disarm,
    EvictPod,
    LabelPod,
    MarkClaim,
    Promote,
    RemoveMember,
    State,
    Step,
    notice,
    step,
)
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.names import number_of
from zetcd.operator.rules.authentication import denied
from zetcd.operator.rules.diagnosis import corruption_of, damage_of, dead_reason
from zetcd.operator.rules.rollout import before_restart, during_repair

# --- failed members -------------------------------------------------------------------------------


def retire_removed(cluster: Cluster) -> Step | None:
    """Retire the volume of a member that has been removed from the cluster, regardless of who removed it."""
    for each in cluster.replicas:
        if each.claim is None:
            continue
        listed_id = f"{each.listed.id:x}" if each.listed else ""
        is_removed = each.claim.member_id not in ("", listed_id)
        if is_removed or (each.claim.is_lost and each.listed is None):
            text = f"{each.name} is no longer a member; retaining its volume for inspection"
            return step(cluster.activity or State.SCALING, text, cluster.retire(each.claim))
    return None


def refill(cluster: Cluster) -> Step | None:
    """Replace a voter's lost or damaged volume with an empty one."""
    waiting = None
    for each in cluster.voters:
        assert each.listed is not None
        if each.claim is None and each.pod is None and not each.is_reachable:
            disarm = [Disarm(cluster.via(), alarm) for alarm in corruption_of(cluster, each)]
            create = cluster.new_claim(each.name, f"{each.listed.id:x}")
            return step(
                State.REPLACING,
                f"rebuild {each.name} on an empty volume, using data from the other members",
                *disarm,
                create,
            )
        if damage := damage_of(cluster, each):
            found = _retire_volume(cluster, each, damage)
            if found.actions:
                return found
            waiting = found
    return waiting


def _retire_volume(cluster: Cluster, replica: Replica, damage: str) -> Step:
    """Stop a member before retiring its volume, so that the member can be restarted if needed for quorum."""
    name = replica.name
    pod = replica.pod
    claim = replica.claim
    if not cluster.can_stop(replica):
        if _is_corrupt_one_of_two(cluster, replica):
            return _remove(cluster, replica, State.REPLACING, damage)
        return notice(
            State.DEGRADED,
            f"{name} will be given an empty volume once the member can be stopped safely: {damage}",
        )
    if claim is not None and (pod is None or not pod.is_running):
        return step(State.REPLACING, f"retire {claim.name}: {damage}", cluster.retire(claim))
    if pod is None or pod.is_terminating:
        return notice(
            State.REPLACING,
            f"waiting for the old pod to terminate before giving {name} an empty volume",
        )
    return step(
        State.REPLACING,
        f"stop {name} to replace its volume with an empty one: {damage}",
        EvictPod(pod),
    )


def _is_corrupt_one_of_two(cluster: Cluster, replica: Replica) -> bool:
    """Return whether a member is the corrupt one in a two-member cluster and should be removed.

    The corrupt member cannot be stopped without losing quorum. If it remained in the cluster, it might copy its data to
    a third member.
    """
    others = [each for each in cluster.voters if each is not replica]
    if len(others) != 1 or damage_of(cluster, others[0]):
        return False
    return bool(corruption_of(cluster, replica)) and cluster.can_remove(replica)


def replace_dead(cluster: Cluster) -> Step | None:
    """Remove a voter that has failed permanently. `grow` then adds a replacement."""
    voters = [each for each in cluster.health.values() if not each.is_learner]
    for each in cluster.voters:
        assert each.health is not None
        death = dead_reason(cluster, each)
        if death and not refusal_to_replace(each.health, voters) and cluster.can_remove(each):
            removal = _remove(cluster, each, State.REPLACING, death)
            return replace(removal, actions=(*removal.actions, cluster.save(activity="Replacing")))
    return None


def _remove(cluster: Cluster, replica: Replica, state: State, why: str) -> Step:
    assert replica.listed is not None
    pod = replica.pod
    unlabel = [LabelPod(pod, is_voter=False)] if pod is not None and pod.is_voter else []
    remove = RemoveMember(cluster.via(without=replica.name), replica.listed.id)
    return step(state, f"remove {replica.name}: {why}", *unlabel, remove)


# --- scaling up and down --------------------------------------------------------------------------


def _needs_voter(cluster: Cluster) -> bool:
    """Return whether a member should be added.

    When a running member is being replaced, the new member is added before the old one is removed.
    """
    voters, wanted = len(cluster.voters), cluster.spec.replicas
    return voters < wanted or (
        voters == wanted and any(map(cluster.needs_replacement, cluster.voters))
    )


def finish_joining(cluster: Cluster) -> Step | None:
    """Move a joining member one step closer to becoming a voter, or abandon the join."""
    state = cluster.activity or State.SCALING
    for each in cluster.replicas:
        if each.claim and each.listed and not each.claim.member_id:
            return step(state, "", MarkClaim(each.claim, {"member_id": f"{each.listed.id:x}"}))
        if each.is_voter:
            continue
        why = damage_of(cluster, each) or dead_reason(cluster, each)
        why = why or ("" if _needs_voter(cluster) else "it is no longer needed")
        if each.listed is None:
            assert each.claim is not None
            if why:
                return step(state, f"abandon {each.name}: {why}", cluster.retire(each.claim))
            if not cluster.can_add:
                return notice(
                    state, f"{each.name} will be added once all members are ready and can vote"
                )
            return step(
                state, f"add {each.name} as a learner", AddLearner(cluster.via(), each.name)
            )
        if why:
            return _remove(cluster, each, state, why)
        if each.health and each.health.state is MemberState.OK and each.response.verdict:
            return step(state, f"promote {each.name}", Promote(cluster.via(), each.listed.id))
        if each.pod is not None and not each.pod.is_running:
            obstacle = f": {each.pod.obstacle}" if each.pod.obstacle else ""
            return step(state, f"waiting for {each.name} to start{obstacle}")
        lag = f": {each.health.lag} entries behind" if each.health and each.health.lag else ""
        return step(state, f"waiting for {each.name} to catch up before promoting it{lag}")
    return None


def grow(cluster: Cluster) -> Step | None:
    """Create the volume for an additional member."""
    if not _needs_voter(cluster) or cluster.replicas != cluster.voters:
        return None
    state = cluster.activity or State.SCALING
    if not cluster.can_add:
        return notice(
            state, "a member will be added once all existing members are ready and can vote"
        )
    create = cluster.new_claim()
    return step(state, f"create a volume for {create.claim.member}", create)


def shrink(cluster: Cluster) -> Step | None:
    """Remove one voter if there are too many.

    A voter that is down or damaged is chosen first, then one that is due to leave, then one in the zone with the most
    voters.
    """
    if len(cluster.voters) <= cluster.spec.replicas:
        return None
    zones = Counter(each.node.zone for each in cluster.voters)
    chosen = max(
        cluster.voters,
        key=lambda each: (
            not each.is_reachable,
            each.claim is None or each.claim.is_lost,
            bool(corruption_of(cluster, each)),
            cluster.needs_replacement(each),
            not each.is_healthy,
            zones[each.node.zone],
            number_of(each.name),
        ),
    )
    state = cluster.activity or State.SCALING
    if not cluster.can_remove(chosen):
        return step(
            state, f"waiting for the other members to stabilize before removing {chosen.name}"
        )
    why = (
        "it has been replaced"
        if cluster.needs_replacement(chosen)
        else "there are too many members"
    )
    return _remove(cluster, chosen, state, why)


# --- updates --------------------------------------------------------------------------------------


def _outdated_replicas(cluster: Cluster) -> list[Replica]:
    digest = cluster.template.digest
    return [each for each in cluster.replicas if each.pod and each.pod.template != digest]


def _assign_template(cluster: Cluster, replica: Replica) -> list[Action]:
    """Return the action that assigns the new template to a member's next pod."""
    assert replica.claim is not None
    return [MarkClaim(replica.claim, {"template": cluster.template.digest})]


def update_broken(cluster: Cluster) -> Step | None:
    """Apply the new template to a member that is failing with the old one. This does not require a quorum."""
    outdated = _outdated_replicas(cluster)
    updated = [each for each in cluster.replicas if each not in outdated and each.claim]
    # The new template is not known to work yet, so continue the rollout only if the pods that already use it are
    # running.
    if cluster.is_template_new and not all(
        each.pod and each.pod.is_running for each in updated if not each.is_node_down
    ):
        return None
    for each in outdated:
        pod = each.pod
        assert pod is not None
        is_broken = not pod.is_running or (bool(cluster.leader) and not each.is_reachable)
        if each.claim is None or each.is_node_down or pod.is_terminating or pod.is_ready:
            continue
        if is_broken and cluster.is_stable_for(pod, cluster.waits.settle):
            text = f"update {each.name}, which is down"
            return step(State.UPDATING, text, *_assign_template(cluster, each), DeletePod(pod))
    return None


def _why(cluster: Cluster) -> str:
    return f". To see what to do next, run: {cluster.names.kubectl(f'exec {cluster.via()} -- zetcdctl status')}"


def _await_others(cluster: Cluster, chosen: Replica | None) -> Step | None:
    for each in cluster.replicas:
        # The member may be denying the operator access because of the new template, so do not roll the template out to
        # the other members.
        if each.response.is_denied and each not in _outdated_replicas(cluster):
            return denied(cluster)
        is_next = each is chosen and each.pod is not None and not each.pod.is_terminating
        if not is_next and not cluster.is_steady(each):
            if not each.is_healthy and cluster.is_stable_for(each.pod, cluster.waits.patience):
                return notice(
                    State.STUCK, f"the update has stopped: {each.name} is not ready{_why(cluster)}"
                )
            return notice(State.UPDATING, f"the update will continue once {each.name} is stable")
    return None


def update(cluster: Cluster) -> Step | None:
    """Restart one member with the new template. The leader is restarted last."""
    record, outdated = cluster.record, _outdated_replicas(cluster)
    if not outdated and record.applied == cluster.template:
        return None
    chosen = min(outdated, key=lambda e: (e.is_healthy, e.name == cluster.leader), default=None)
    if waiting := during_repair(cluster) or _await_others(cluster, chosen):
        return waiting
    if chosen is None:
        return step(
            State.UPDATING, "the update is complete", cluster.save(applied=cluster.template)
        )
    assert chosen.pod is not None
    if waiting := before_restart(cluster, chosen):
        return waiting
    is_alone = cluster.voter_count == 1
    is_corrupt = any(each.alarm is AlarmType.CORRUPT for each in cluster.world.alarms)
    if is_corrupt or chosen.claim is None or not (is_alone or cluster.can_stop(chosen)):
        return notice(
            State.UPDATING,
            f"{chosen.name} will be restarted once it can be stopped safely{_why(cluster)}",
        )
    # If this is the first member to restart with a new version, record the pre-upgrade revision.
    begins_upgrade = (
        cluster.template.version != record.applied.version and outdated == cluster.replicas
    )
    revision = max(each.response.revision for each in cluster.replicas)
    note = [cluster.save(upgrade_revision=revision)] if begins_upgrade else []
    pause = "; clients will have to wait because it is the only member" if is_alone else ""
    text = f"restart {chosen.name} with the new spec{pause}"
    return step(
        State.UPDATING, text, *note, *_assign_template(cluster, chosen), EvictPod(chosen.pod)
    )
