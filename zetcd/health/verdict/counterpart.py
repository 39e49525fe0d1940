"""Findings about the other cluster in a primary/standby pair."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.health.verdict import Finding, Replicator, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.request_text import printable
from zetcd.messages.standby import Conflict, Counterpart

_SEED: Final = 'then follow "Bring a region back" in `zetcd manual standby`.'


def _counterparts(roster: Roster) -> Iterator[tuple[str, Counterpart]]:
    for member in roster.members:
        report = roster.reports.get(member.id)
        if report is not None and report.condition.counterpart is not None:
            yield member.name or member.id, report.condition.counterpart


def replicators_of(roster: Roster) -> tuple[Replicator, ...]:
    """Return each member's view of the other cluster."""
    return tuple(
        Replicator(
            name, f"{found.cluster_id:x}" if found.cluster_id else "", printable(found.obstacle)
        )
        for name, found in _counterparts(roster)
    )


def conflict_findings(roster: Roster) -> Iterator[Finding]:
    """Yield findings about conflicts between the two clusters.

    A finding is produced if both clusters accept writes, if one has replaced the other, or if the check cannot run
    because access is denied.
    """
    others = {found.conflict: found.cluster_id for _, found in _counterparts(roster)}
    is_standby = roster.own.condition.standby is not None
    if Conflict.TWO_PRIMARIES in others and not is_standby:
        text = (
            f"This cluster and cluster {others[Conflict.TWO_PRIMARIES]:x} are both accepting writes, but one of "
            "them should be a standby for the other."
        )
        steps = (
            Step(
                "Decide which cluster is the primary, and remove the other one from the load balancer immediately."
            ),
            Step(
                "The other cluster may have been promoted during a drill, or started with empty disks."
            ),
            Step(f"Save a snapshot of that cluster, {_SEED}"),
        )
        yield Finding(codes.TWO_PRIMARIES, Severity.CRITICAL, text, steps)
    elif Conflict.REPLACED in others:
        other = f"cluster {others[Conflict.REPLACED]:x}"
        old, new = ("this cluster", other) if is_standby else (other, "this cluster")
        text = (
            f"{new.capitalize()} was promoted to replace {old}. The old cluster does not accept writes and "
            "cannot replicate from the new one. Some writes on the old cluster may be missing from the new one."
        )
        yield Finding(
            codes.PRIMARY_REPLACED,
            Severity.CRITICAL,
            text,
            (Step(f"Save a snapshot of {old}, {_SEED}"),),
        )
    elif not is_standby:
        yield from _refusals(replicators_of(roster))


def _refusals(replicators: tuple[Replicator, ...]) -> Iterator[Finding]:
    is_refused = any(each.obstacle == ReplicationObstacle.DENIED for each in replicators)
    if is_refused and not any(each.reaches for each in replicators):
        text = (
            "This primary's replicators are being denied access to the other cluster, so they cannot check "
            "whether both clusters are accepting writes."
        )
        step = (
            "Configure the replicators with a user that has the root role. If the replicators are no longer "
            "needed, stop them instead."
        )
        yield Finding(ReplicationObstacle.DENIED.value, Severity.WARNING, text, (Step(step),))
