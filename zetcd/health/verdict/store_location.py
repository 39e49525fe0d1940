"""Reports stores that did not fit in memory, and names the setting that would make them fit."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.health.verdict.roster import Roster
from zetcd.health.words import join_names, label
from zetcd.messages.health import Shortage

_REMEDIES: Final = {
    Shortage.CONTAINER_TMPFS: (
        "Enlarge /dev/shm for {} to at least 256 MiB and three times the size of the store. "
        "With Docker Compose, set shm_size. "
        'With kubeadm, apply the patch from "Keep the store in memory" in `zetcd manual kubeadm`.'
    ),
    Shortage.TMPFS: (
        "Give {} a tmpfs with room for at least 256 MiB and three times the size of the store. "
        "With Docker Compose, set shm_size. "
        "To use a different tmpfs, set store-location."
    ),
    Shortage.LIMIT: "Raise the memory limit of {}.",
    Shortage.MACHINE: "Add or free up machine memory for {}.",
}
_MANUAL: Final = Step(
    'A store returns to memory automatically once it fits. See "The budget" in `zetcd manual operations`.'
)


def store_findings(roster: Roster, slow_fsync_ms: int) -> Iterator[Finding]:
    """Report the stores that are on disk. The finding is a warning if one of those disks is slow."""
    conditions = {
        each: report.condition
        for each in roster.members
        if (report := roster.reports.get(each.id))
        and report.condition.space.memory_budget_bytes is not None
    }
    if not conditions:
        return
    slow = [each for each, found in conditions.items() if found.fsync_ms > slow_fsync_ms]
    effect = (
        f"is delaying calls to {join_names(slow)}" if slow else "will delay calls to that member"
    )
    budgets = ", ".join(
        f"{label(each)} {(found.space.memory_budget_bytes or 0) >> 20} MiB"
        for each, found in conditions.items()
    )
    text = (
        f"A member's store did not fit in memory and is on disk instead, so a slow disk {effect}. "
        f"Memory budget: {budgets}."
    )
    steps = []
    for shortage, remedy in _REMEDIES.items():
        members = [e for e, found in conditions.items() if shortage in found.space.shortages]
        if members:
            steps.append(Step(remedy.format(join_names(members))))
    severity = Severity.WARNING if slow else Severity.NOTE
    ids = tuple(each.id for each in conditions)
    yield Finding(codes.STORE_ON_DISK, severity, text, (*steps, _MANUAL), ids)
