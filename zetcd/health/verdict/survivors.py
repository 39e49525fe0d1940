"""Chooses the best survivor from the members' reports after a loss of quorum, using `zetcd.health.survivor`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.health.survivor import rank_survivors
from zetcd.health.verdict import MemberHealth, MemberState, Step
from zetcd.health.verdict.service import RECOVER
from zetcd.health.words import join_names, label

#: The only advice of the findings that require a choice between the members' data.
PLAN_STEP: Final = Step(
    "Keep the members running, and run this on one machine. It changes nothing: it compares the members' data "
    "with the archive, and prints a plan:",
    RECOVER,
)


def survivors_of(members: Sequence[MemberHealth]) -> list[MemberHealth]:
    """Return the members that are known to have recoverable data, from best to worst."""
    return rank_survivors(
        {each: each.recoverable for each in members if each.recoverable is not None}
    )


def survivor_step(members: Sequence[MemberHealth]) -> Step:
    """Return the last-resort recovery step. It names the best survivor if all reachable members have reported."""
    text = ""
    unknown = [e for e in members if e.recoverable is None and e.state is not MemberState.UNSTARTED]
    best = next(iter(survivors_of(members)), None)
    if best is not None and best.recoverable is not None and not any(e.answers for e in unknown):
        text += (
            f"Of the reachable members, {label(best)} has the newest entries, up to "
            f"index {best.recoverable.index}. "
        )
        if unknown:
            text += f"{join_names(unknown)} may have newer entries. "
    return Step(
        f"{text}If quorum is permanently lost, run `{RECOVER}` before you stop any member. It only prints a plan. "
        'See "Lost quorum" in `zetcd manual troubleshooting`.'
    )
