"""Assesses whether a standby is replicating from its source and how far behind it is."""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from typing import Final

from zetcd.health.verdict import Finding, MemberHealth, Severity, Standby, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names
from zetcd.messages.health import ReplicatorReport
from zetcd.messages.request_text import printable

#: The lag at which a standby is reported as behind. This matches deploy/alerts.yml. For comparison, a replicator
#: failover takes only 2 s.
BEHIND_SECONDS: Final = 10


class ReplicationObstacle(StrEnum):
    """A reason why a replicator is not following its source. The value is used as the finding code."""

    ABSENT = codes.STANDBY_NO_REPLICATOR
    UNREACHABLE = codes.STANDBY_SOURCE_UNREACHABLE
    DENIED = codes.STANDBY_DENIED
    WRONG_SOURCE = codes.STANDBY_WRONG_SOURCE
    COMPACTED = codes.STANDBY_SOURCE_COMPACTED
    DIVERGED = codes.STANDBY_DIVERGED
    TOO_LARGE = codes.STANDBY_REVISION_TOO_LARGE
    REFUSED = codes.STANDBY_REFUSED


_SEED: Final = (
    "Seed the standby again. The steps depend on whether its members forward clients to etcd (pass-to). If they "
    "do, stopping the members will disconnect those clients, so first move etcd back to its original port, one "
    'machine at a time. Follow "Abandon or start again" in `zetcd manual migrate`. If the members do not '
    "forward clients, stop the members but leave the standby's replicators running. Then take a new snapshot "
    "of the source, and restore it into empty data directories with zetcdutl snapshot restore --standby."
)
_LOG: Final = "For details, see the log of the replicator (zetcd standby run)."
#: Maps each obstacle to a description of its cause and the recommended next step. The replicator also uses the
#: descriptions as log event names.
EXPLANATIONS: Final[dict[str, tuple[str, str]]] = {
    ReplicationObstacle.ABSENT: (
        "no replicator is running",
        "Start a replicator (zetcd standby run) alongside every member.",
    ),
    ReplicationObstacle.UNREACHABLE: (
        "the source does not answer",
        "Check the source and the network. Also check the replicator's configured URLs and certificates.",
    ),
    ReplicationObstacle.DENIED: (
        "the source refuses the replicator",
        (
            "Run the replicator as a user that has the root role on the source, using either --user and --password "
            "or --cert and --key."
        ),
    ),
    ReplicationObstacle.WRONG_SOURCE: (
        "the standby was not seeded from this source",
        (
            "Check the --from flag or the pass-to setting. If the value is correct, the snapshot came from a "
            f"different cluster. {_SEED}"
        ),
    ),
    ReplicationObstacle.COMPACTED: (
        "the source has compacted revisions that the standby needs",
        f"This can also happen if the source has been restored. {_SEED}",
    ),
    ReplicationObstacle.DIVERGED: (
        "the source has another history than the standby, as after a restore",
        f"If the standby contains writes that the source has lost, save a snapshot of the standby. {_SEED}",
    ),
    ReplicationObstacle.TOO_LARGE: (
        "a revision of the source is too large for one log entry",
        _SEED,
    ),
    ReplicationObstacle.REFUSED: (
        "the standby does not accept the source's changes",
        "Resolve the other problems reported by zetcd status, and replication will resume.",
    ),
}


def explain_obstacle(obstacle: str, detail: str) -> tuple[str, str]:
    """Return a clause that describes an obstacle's cause, along with the recommended next step."""
    cause, step = EXPLANATIONS.get(obstacle, (f"the replicator reports {printable(obstacle)}", ""))
    return (f"{cause} ({printable(detail)})" if detail else cause), step


def _replicators(roster: Roster) -> dict[MemberHealth, ReplicatorReport]:
    return {
        member: standby.replicator
        for member in roster.members
        if member.id in roster.reports
        and (standby := roster.reports[member.id].condition.standby) is not None
    }


def standby_of(roster: Roster) -> Standby | None:
    """Return the standby's state; None if the assessing member does not belong to a standby."""
    own = roster.own.condition.standby
    if own is None:
        return None
    reports = list(_replicators(roster).values()) or [own.replicator]
    working = [each for each in reports if not each.obstacle]
    # A revision is safe once any member has applied it, so use the smallest lag. If no replicator is working, use the
    # largest.
    lag_ms = min(e.lag_ms for e in working) if working else max(e.lag_ms for e in reports)
    running = [each for each in reports if each.obstacle != ReplicationObstacle.ABSENT]
    is_lost = bool(running) and all(each.is_source_lost for each in running)
    return Standby(own.phase, bool(working), lag_ms / 1000, is_lost)


def standby_sentence(standby: Standby) -> str:
    """Describe the standby's role and lag in a sentence."""
    if not standby.is_following:
        return "It is not replicating from its source."
    return f"It is {standby.lag_seconds:,.1f} s behind its source."


def standby_findings(roster: Roster) -> Iterator[Finding]:
    """Yield findings about replication problems, downgraded to warnings if another replicator is still working."""
    standby = standby_of(roster)
    if standby is None:
        return
    reports = _replicators(roster)
    for obstacle in sorted({each.obstacle for each in reports.values()} - {""}):
        members = [member for member, each in reports.items() if each.obstacle == obstacle]
        cause, step = explain_obstacle(obstacle, reports[members[0]].detail)
        text = f"Beside {join_names(members)}, {cause}."
        if standby.is_following:
            severity, text = (
                Severity.WARNING,
                f"{text} Another replicator is still following the source.",
            )
        else:
            severity, text = Severity.CRITICAL, f"Replication has stopped. {text}"
        steps = tuple(
            Step(each)
            for each in (step, "" if obstacle == ReplicationObstacle.ABSENT else _LOG)
            if each
        )
        yield Finding(obstacle, severity, text, steps, tuple(each.id for each in members))
    if standby.is_following and standby.lag_seconds >= BEHIND_SECONDS:
        text = (
            f"Changes on the source have been waiting to be replicated for {standby.lag_seconds:,.0f} s. Losing "
            "the source now would mean losing these changes."
        )
        advice = Step("If the lag does not decrease, check the standby's CPU, disks and network.")
        yield Finding(codes.STANDBY_BEHIND, Severity.WARNING, text, (advice,))
