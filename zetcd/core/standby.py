"""The state machine that switches a cluster between standby and primary. This module performs no I/O.

    standby   open ── HOLD ──► held ── all CONFIRM, PROMOTE ──► primary, open
                ▲                └── ABANDON ──► abandoned ─┐
                └───────────────── RESUME ──────────────────┘          FORCE: from any phase to primary

    primary   open ── HOLD ──► held ── DEMOTE ──► standby, open
                ▲── RESUME ─────┘

Invariants
    - Each cutover attempt can put a cluster on hold only once, because HOLD requires a higher attempt number than any
      used before.
    - An abandoned attempt can never promote the standby. The source may therefore resume accepting writes after
      ABANDON, but not before.

    >>> record = StandbyRecord(is_standby=True, peer=7)
    >>> record, _ = switch(record, SwitchRequest(SwitchAction.HOLD, 1, 7), (1, 2), 40)
    >>> switch(record, SwitchRequest(SwitchAction.PROMOTE, 1, 7, 40), (1, 2), 40)[1]
    'members 1, 2 have not confirmed the hold'
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Final

from msgspec.structs import replace

from zetcd.common.revisions import DEFAULT_BUMP
from zetcd.common.scalars import NodeID, Revision
from zetcd.messages.standby import Phase, StandbyRecord, SwitchAction, SwitchRequest

#: Number of revisions that applying FORCE skips, in every release. A bump in the same entry adds the rest.
FORCED_REVISIONS: Final = DEFAULT_BUMP
#: More cutover attempts than ever follow a claim, but only a tenth of a second of the clock's floor.
_LATER_ATTEMPTS_MAX: Final = 10_000

#: The phase that a standby or primary must be in for each action. FORCE is allowed in any phase.
_REQUIRED_PHASE: Final = {
    (SwitchAction.HOLD, True): Phase.OPEN,
    (SwitchAction.HOLD, False): Phase.OPEN,
    (SwitchAction.CONFIRM, True): Phase.HELD,
    (SwitchAction.CONFIRM, False): Phase.HELD,
    (SwitchAction.ABANDON, True): Phase.HELD,
    (SwitchAction.RESUME, True): Phase.ABANDONED,
    (SwitchAction.RESUME, False): Phase.HELD,
    (SwitchAction.PROMOTE, True): Phase.HELD,
    (SwitchAction.DEMOTE, False): Phase.HELD,
}


class ClientMode(Enum):
    """How a standby handles connections to the addresses that it has taken over from its source."""

    WAITING = "waiting"
    PASSED = "passed"
    SERVED = "served"


def switch(
    record: StandbyRecord, request: SwitchRequest, members: Sequence[NodeID], revision: Revision
) -> tuple[StandbyRecord, str]:
    """Apply a switch request, and return the resulting record and a rejection reason (empty on success).

    Args:
        record: the standby record before the request is applied.
        request: the request from the log entry.
        members: all members of this cluster, including learners.
        revision: the current store revision.
    """
    action = request.action
    if action is SwitchAction.GET:
        return record, ""
    if action is SwitchAction.RESUME and _is_before_hold(record, request):
        # Mark the attempt number as used, so that a HOLD request that is still in flight will be rejected.
        return replace(record, attempt=request.attempt), ""
    refusal = _refusal(record, request) or _not_ready_reason(record, request, members, revision)
    return (record, refusal) if refusal else (_next_record(record, request, revision), "")


def has_claim(record: StandbyRecord) -> bool:
    """Return whether a force-promoted cluster has recorded that it replaces its source (`standby.two_primaries`)."""
    return record.is_forced and record.attempt >= record.revision + FORCED_REVISIONS


def raised_revision(record: StandbyRecord) -> Revision:
    """Return a revision that a forced promotion is known to have reached. Only a claim tells how far it went."""
    return max(record.revision + FORCED_REVISIONS, record.attempt - _LATER_ATTEMPTS_MAX)


def unconfirmed(record: StandbyRecord, members: Sequence[NodeID]) -> list[NodeID]:
    """Return the members that have not yet confirmed that they are on hold for the cutover."""
    is_held = record.phase is Phase.HELD
    return [each for each in members if is_held and each not in record.confirmed]


def client_mode(record: StandbyRecord, *, is_current: bool) -> ClientMode:
    """Decide whether a member configured with ``pass-to`` forwards clients, serves them or makes them wait.

    ``is_current`` indicates that the member has caught up to a read index since it started. Until then, its store may
    be missing a hold that the member previously confirmed. A cluster that has never been a standby must not serve
    clients on the source's addresses.
    """
    if not passes_through(record):
        return ClientMode.SERVED if record.revision else ClientMode.WAITING
    return ClientMode.PASSED if is_current and record.phase is Phase.OPEN else ClientMode.WAITING


def passes_through(record: StandbyRecord) -> bool:
    """Return whether clients are forwarded to the source at ``pass-to``.

    Forwarding stops permanently after the first promotion.
    """
    return record.is_standby and not record.revision


def _is_before_hold(record: StandbyRecord, request: SwitchRequest) -> bool:
    is_serving = not record.is_standby and record.phase is Phase.OPEN
    return is_serving and request.attempt >= record.attempt


def _refusal(record: StandbyRecord, request: SwitchRequest) -> str:
    """Check a request against the cluster's role, peer, phase and attempt, and return an error message or ""."""
    action, role = request.action, "standby" if record.is_standby else "primary"
    is_forced = action is SwitchAction.FORCE and record.is_standby
    needed = record.phase if is_forced else _REQUIRED_PHASE.get((action, record.is_standby))
    if needed is None:
        return f"this cluster is a {role}"
    has_peer = record.is_standby or record.phase is not Phase.OPEN
    if has_peer and request.peer != record.peer:
        relation = "follows" if record.is_standby else "is held by"
        return f"this {role} {relation} cluster {record.peer:x}, not {request.peer:x}"
    if record.phase is not needed:
        return f"this {role} is in the {record.phase.name.lower()} phase (cutover attempt {record.attempt})"
    is_hold = action is SwitchAction.HOLD
    if request.attempt <= record.attempt if is_hold else request.attempt != record.attempt:
        return f"the cutover attempt number is {request.attempt}, but must be {'above ' * is_hold}{record.attempt}"
    return ""


def _not_ready_reason(
    record: StandbyRecord, request: SwitchRequest, members: Sequence[NodeID], revision: Revision
) -> str:
    """Return the reason why the cluster cannot change its role yet, or "" if it can."""
    if request.action not in (SwitchAction.PROMOTE, SwitchAction.DEMOTE):
        return ""
    if request.revision != revision:
        return f"the store is at revision {revision}, not at {request.revision}"
    missing = unconfirmed(record, members)
    if missing and request.action is SwitchAction.PROMOTE:
        return f"members {', '.join([f'{each:x}' for each in missing])} have not confirmed the hold"
    return ""


def _next_record(
    record: StandbyRecord, request: SwitchRequest, revision: Revision
) -> StandbyRecord:
    action = request.action
    if action is SwitchAction.HOLD:
        return replace(record, peer=request.peer, attempt=request.attempt, phase=Phase.HELD)
    if action is SwitchAction.CONFIRM:
        return replace(record, confirmed=tuple(sorted({*record.confirmed, request.member_id})))
    if action is SwitchAction.ABANDON:
        return replace(record, phase=Phase.ABANDONED, confirmed=())
    if action is SwitchAction.RESUME:
        return replace(record, phase=Phase.OPEN, confirmed=())
    return StandbyRecord(
        is_standby=action is SwitchAction.DEMOTE,
        peer=record.peer,
        attempt=record.attempt,
        revision=revision,
        is_forced=action is SwitchAction.FORCE,
    )
