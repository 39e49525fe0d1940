"""Decides which cutover steps to run while clients are paused, and how to clean up after each attempt.

This module performs no I/O.

    HOLD ──► CONFIRM ──► FENCE ──► DRAIN ──► RECONCILE ──► VERIFY ──► PROMOTE ──► END
      └─────────┴──────────┴─────────┴───────────┴───────────┴─── a failure ───────┘

An attempt can end with an unknown outcome, because its PROMOTE request may still be in flight. `settle` resolves the
ambiguity by trying to abandon the attempt. The replicators also call `settle`, so it is safe for the cutover command to
crash at any point.

Invariants
    - A fence is lifted only once the standby's log shows that the corresponding cutover attempt can no longer succeed.
    - A cutover attempt that promotes the standby always fences the source first, and only then reads the source's final
      revision.

``tests/search/cutover.py`` explores every interleaving of the cutover steps.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.standby import unconfirmed
from zetcd.messages.standby import (
    Outcome,
    Phase,
    StandbyRecord,
    StandbyStatus,
    SwitchAction,
    SwitchRequest,
)

#: An attempt is abandoned if it has not promoted the standby within this time. As a result, clients are paused for less
#: than 2 s whether or not the attempt succeeds.
PAUSE_SECONDS_MAX: Final = 1.6
#: If clients have been paused for this long, the cutover command is assumed to have died.
HOLD_SECONDS_MAX: Final = 3.0


class CutoverStep(Enum):
    """A step in a cutover attempt.

    Steps that run on the standby produce a `StandbyStatus`, and steps that run on the source produce a `SourceState`.
    """

    HOLD = "holding the clients"
    #: Poll the standby until all of its members have confirmed that they are holding client requests.
    CONFIRM = "waiting for the members to confirm that clients are paused"
    FENCE = "fencing the source"
    #: Poll the standby until it has replicated the source's final revision.
    DRAIN = "waiting for the last revisions"
    #: Copy the source's leases, and compare its users with the standby's.
    RECONCILE = "copying the leases"
    #: Poll the source until all of its members have seen the fence.
    VERIFY = "checking the fence"
    PROMOTE = "promoting the standby"
    END = "ended"


@dataclass(frozen=True, slots=True)
class SourceState:
    """The state of a source, read through its Raft log."""

    revision: Revision
    #: The attempt number of each fence that this standby currently has on the source.
    fences: tuple[int, ...] = ()
    #: Messages describing any other reasons why the source cannot serve clients. The source may have an active alarm,
    #: be on hold for another standby, or be a standby itself.
    obstacles: tuple[str, ...] = ()
    #: The latest cutover attempt number, if the source is zetcd. `unconfirmed` lists the source members that have not
    #: confirmed the hold yet.
    attempt: int = 0
    unconfirmed: tuple[str, ...] = ()
    is_standby: bool = False

    def has_stopped_at(self, revision: Revision) -> bool:
        """Return whether the source is rejecting writes and has accepted none since the cutover at ``revision``."""
        return self.is_standby or (bool(self.fences) and self.revision == revision)


@dataclass(frozen=True, slots=True)
class Attempt:
    """The state of one cutover attempt."""

    number: int
    #: The source's cluster id.
    source: int
    step: CutoverStep = CutoverStep.HOLD
    #: The source's final revision. It is set once the attempt reaches `CutoverStep.DRAIN`.
    last: Revision = 0
    #: A description of what the current step is waiting for. At `CutoverStep.END`, it gives the reason for the failure,
    #: if any.
    reason: str = ""
    #: Whether clients were paused by another cutover command. If so, this command must not release them.
    is_second: bool = False

    def switch(self) -> SwitchRequest:
        """Return the request to send for `CutoverStep.HOLD` or `CutoverStep.PROMOTE`."""
        action = SwitchAction.HOLD if self.step is CutoverStep.HOLD else SwitchAction.PROMOTE
        return SwitchRequest(action, self.number, self.source, self.last)

    def failed(self, reason: str) -> Attempt:
        """Return the attempt's new state after the current step fails or times out."""
        return replace(self, step=CutoverStep.END, reason=f"{self.step.value}: {reason}")

    def after(self, response: StandbyStatus | SourceState) -> Attempt:
        """Return the attempt's new state after a response. If the step has not advanced, the caller repeats it."""
        if isinstance(response, SourceState):
            return self._after_source(response)
        record = response.record
        if response.outcome is not Outcome.DONE:
            is_second = self.step is CutoverStep.HOLD and response.outcome is Outcome.REFUSED
            return replace(self.failed(response.reason), is_second=is_second)
        if self.step is CutoverStep.PROMOTE:
            return self._next()
        if (record.attempt, record.phase) != (self.number, Phase.HELD):
            return self.failed("this attempt was aborted by a replicator or another command")
        if self.step is CutoverStep.CONFIRM:
            missing = unconfirmed(record, [each.id for each in response.members])
            names = [each.name or f"{each.id:x}" for each in response.members if each.id in missing]
            return self._next(_without(names))
        if self.step is CutoverStep.DRAIN and response.revision < self.last:
            return self._next(
                f"the standby is at revision {response.revision} and needs to reach {self.last}"
            )
        return self._next()

    def _after_source(self, state: SourceState) -> Attempt:
        if state.obstacles:
            return self.failed("; ".join(state.obstacles))
        if self.number not in state.fences:
            return self.failed("this attempt's write fence is not in place on the source")
        if self.step is CutoverStep.FENCE:
            return replace(self._next(), last=state.revision)
        if state.revision != self.last:
            return self.failed(
                f"the source's revision changed from {self.last} to {state.revision}"
            )
        return self._next(_without(list(state.unconfirmed)))

    def _next(self, awaited: str = "") -> Attempt:
        steps = list(CutoverStep)
        step = self.step if awaited else steps[steps.index(self.step) + 1]
        return replace(self, step=step, reason=awaited)


def _without(names: list[str]) -> str:
    return f"no confirmation from {', '.join(names)}" if names else ""


def begin(record: StandbyRecord, source: SourceState) -> Attempt | None:
    """Create an attempt with a number that neither cluster has used.

    Return None if another attempt is already in progress.

    An attempt must not start while another attempt's fence is in place. The new attempt could get a higher number than
    the attempt that promotes the standby. It would then put the new primary on hold.
    """
    if not record.is_standby or record.phase is not Phase.OPEN or source.fences or source.obstacles:
        return None
    return Attempt(max(record.attempt, source.attempt) + 1, record.peer)


@dataclass(frozen=True, slots=True)
class LiftFence:
    """An action that removes a cutover attempt's fence from the source."""

    attempt: int


@dataclass(frozen=True, slots=True)
class Demote:
    """An action that turns a zetcd source into a standby of the cluster that replaced it."""

    attempt: int
    revision: Revision


def settle(
    record: StandbyRecord, fences: tuple[int, ...] = (), overdue: int = 0
) -> tuple[SwitchRequest | LiftFence | Demote, ...]:
    """Return the next cleanup actions, if any.

    The caller runs the actions in order, stopping at the first failure, and then calls this function again.

    Args:
        record: the standby's role record, which may be stale.
        fences: `SourceState.fences`, which may be stale.
        overdue: the number of an overdue attempt. The attempt is abandoned if it is still holding client requests.
    """
    attempt = record.attempt
    if not record.is_standby:
        is_decided = attempt in fences and record.phase is Phase.OPEN and not record.is_forced
        return (Demote(attempt, record.revision),) if is_decided else ()
    if record.phase is Phase.ABANDONED:
        return LiftFence(attempt), SwitchRequest(SwitchAction.RESUME, attempt, record.peer)
    if record.phase is Phase.HELD:
        abandon = SwitchRequest(SwitchAction.ABANDON, attempt, record.peer)
        return (abandon,) if overdue == attempt else ()
    return tuple(LiftFence(each) for each in fences if each <= attempt)


def zetcd_request(order: int | LiftFence | Demote, standby: int) -> SwitchRequest:
    """Return the request that ``standby`` sends to a zetcd source.

    If ``order`` is an attempt number, the request fences the source for that attempt.
    """
    if isinstance(order, LiftFence):
        return SwitchRequest(SwitchAction.RESUME, order.attempt, standby)
    if isinstance(order, Demote):
        return SwitchRequest(SwitchAction.DEMOTE, order.attempt, standby, order.revision)
    return SwitchRequest(SwitchAction.HOLD, order, standby)
