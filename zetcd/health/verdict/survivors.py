"""Chooses the best survivor from the members' reports after a loss of quorum, using `zetcd.health.survivor`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.health.survivor import rank_survivors
from zetcd.health.verdict import MemberHealth, MemberState, Step
from zetcd.health.words import join_names, label

_LOST_QUORUM: Final = '"Lost quorum" in `zetcd manual troubleshooting`'


def survivors_of(members: Sequence[MemberHealth]) -> list[MemberHealth]:
    """Return the members that are known to have recoverable data, from best to worst."""
    return rank_survivors(
        {each: each.recoverable for each in members if each.recoverable is not None}
    )


def survivor_step(members: Sequence[MemberHealth]) -> Step:
    """Return the last-resort recovery step. It names the best survivor if all reachable members have reported."""
    text = f"Follow {_LOST_QUORUM} only if quorum is permanently lost. In that case, do so before you stop any member."
    unknown = [e for e in members if e.recoverable is None and e.state is not MemberState.UNSTARTED]
    best = next(iter(survivors_of(members)), None)
    if best is not None and best.recoverable is not None and not any(e.answers for e in unknown):
        text += (
            f" Of the reachable members, {label(best)} is the best one to recover from. It has entries up to "
            f"index {best.recoverable.index}."
        )
        if unknown:
            text += f" {join_names(unknown)} may have newer entries."
    return Step(text)
