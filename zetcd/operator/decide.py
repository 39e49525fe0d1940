"""Determines the next steps for a cluster. The decision is a pure function of the observed `ObservedState`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.operator.actions import Save, State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.report import status_of, status_without_cluster
from zetcd.operator.rules import (
    annotation,
    authentication,
    certificates,
    founding,
    later_history,
    lost_quorum,
    members,
    pods,
    record,
    restore,
    troubles,
    upkeep,
    volumes,
)
from zetcd.operator.spec import Json
from zetcd.operator.world import ObservedState

Rule = Callable[[Cluster], Step | None]

#: The rules are evaluated in order until one of them takes an action or waits. Rules listed after `no_leader` can
#: assume that there is a leader and that the member list is available.
RULES: Final[tuple[Rule, ...]] = (
    later_history.newer_volumes,
    record.remember,
    pods.stop_strays,
    volumes.write_marks,
    pods.hibernate,
    founding.earlier_volumes,
    founding.check_archive,
    restore.restore,
    restore.force_survivor,
    pods.await_former_pods,
    restore.elect_survivor,
    pods.seed,
    later_history.newer_archive,
    pods.start_pods,
    members.update_broken,
    lost_quorum.quorum_lost,
    troubles.member_down,
    authentication.denied,
    troubles.no_leader,
    members.retire_removed,
    members.refill,
    members.replace_dead,
    members.finish_joining,
    members.grow,
    members.shrink,
    members.update,
    troubles.unknown_members,
    upkeep.disarm,
    record.skipped_restore,
    upkeep.expire_volumes,
    upkeep.defragment,
)
#: Housekeeping rules that do not modify any member. They all run on every reconcile pass, before `RULES`.
MAINTENANCE_RULES: Final[tuple[Rule, ...]] = (
    annotation.drop_annotation,
    certificates.renew,
    certificates.refresh,
    upkeep.write_objects,
    later_history.run_check,
    upkeep.adopt,
    authentication.enable_authentication,
    upkeep.label_pods,
    upkeep.mark_claims,
    upkeep.retain_volumes,
    upkeep.grow_volumes,
)
_WHILE_PAUSED: Final = (
    annotation.drop_annotation,
    certificates.renew,
    certificates.refresh,
    upkeep.retain_volumes,
)
#: The interval between reconcile passes while a change is in progress. The longer interval below is used while waiting
#: for a timeout or for an administrator.
_BUSY_SECONDS: Final = 1.0
_STUCK_SECONDS: Final = 5.0


class Decision(NamedTuple):
    """The result returned by `decide`."""

    #: The steps to run. They are independent, so a failed step does not block the next one.
    steps: tuple[Step, ...]
    status: Json
    #: The number of seconds to wait before the next reconcile pass. A change to an object triggers a pass sooner.
    wait: float


def decide(observed: ObservedState) -> Decision:
    """Return the steps to run, the status to report, and the delay before the next reconcile pass."""
    refusal, idle = record.refusal_of(observed), observed.waits.resync
    if observed.is_deleted:
        return Decision((), status_without_cluster(State.DELETING, "", None), idle)
    accepted = record.with_accepted_spec(observed, refusal)
    if accepted is None:
        return Decision((), status_without_cluster(State.STUCK, "", refusal), _STUCK_SECONDS)
    if accepted != observed.record:
        saving = Step(State.UPDATING, "accept the spec", (Save(accepted),), rule="accept")
        return Decision((saving,), {}, _BUSY_SECONDS)
    cluster = Cluster(observed, accepted)
    if observed.spec.paused:
        shown = step(
            State.PAUSED,
            "reconciliation is paused, except for certificate renewal; set spec.paused to false to resume",
        )
        return Decision(
            _maintenance_steps(cluster, _WHILE_PAUSED), status_of(cluster, shown, refusal), idle
        )
    shown, chores = _first(cluster), _maintenance_steps(cluster, MAINTENANCE_RULES)
    steps = (*chores, shown) if shown.actions else chores
    if shown.state in (State.READY, State.HIBERNATED):
        is_waiting = refusal is not None or certificates.is_changing(cluster)
        wait = min(idle, _STUCK_SECONDS) if is_waiting else idle
    else:
        wait = _STUCK_SECONDS if shown.state in (State.STUCK, State.QUORUM_LOST) else _BUSY_SECONDS
    return Decision(steps, status_of(cluster, shown, refusal, chores), wait)


def _first(cluster: Cluster) -> Step:
    """Run the rules and return the first step that has actions, falling back to the first that has a message."""
    said: list[Step] = []
    for rule in RULES:
        if (found := rule(cluster)) is None:
            continue
        said.append(replace(found, rule=rule.__name__))
        if found.actions:
            # A routine maintenance step must not mark the cluster as ready while an earlier rule is still waiting.
            return (
                replace(said[-1], state=said[0].state) if found.state is State.READY else said[-1]
            )
        if not found.is_notice:
            break
    return said[0] if said else Step(State.READY, "")


def _maintenance_steps(cluster: Cluster, rules: tuple[Rule, ...]) -> tuple[Step, ...]:
    return tuple(replace(found, rule=rule.__name__) for rule in rules if (found := rule(cluster)))
