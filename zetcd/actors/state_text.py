"""Converts an actor's typed state into the key-value pairs that `zetcd status` prints.

The keys and values must remain stable, because they are read by scripts and by archivers and replicators from earlier
releases.
"""

from __future__ import annotations

from collections.abc import Iterator

from zetcd.health.verdict.evidence import CAUSE_FACT, DETAIL_FACT
from zetcd.messages.state import (
    ActorState,
    ApplyActorState,
    ClusterRole,
    GatewayActorState,
    RaftActorState,
    WalActorState,
)

_Facts = Iterator[tuple[str, object]]


def facts_of(state: ActorState | None, *statistics: tuple[str, str]) -> tuple[tuple[str, str], ...]:
    """Return ``state`` as sorted key-value pairs, merged with the display-only ``statistics``."""
    facts = dict(statistics) | {key: str(value) for key, value in _facts(state)}
    return tuple(sorted(facts.items()))


def role_facts(role: ClusterRole) -> dict[str, str]:
    """Return the status fields that describe a cluster's role."""
    return {
        "peer": f"{role.peer:x}",
        "phase": role.phase.name.lower(),
        "role": "standby" if role.is_standby else "primary",
    }


def _facts(state: ActorState | None) -> _Facts:
    if isinstance(state, RaftActorState):
        yield from _raft(state)
    elif isinstance(state, WalActorState):
        yield from _wal(state)
    elif isinstance(state, ApplyActorState):
        yield from _apply(state)
    elif isinstance(state, GatewayActorState):
        yield from _gateway(state)


def _raft(state: RaftActorState) -> _Facts:
    yield "committed", state.committed
    yield "history", f"{state.history:016x}"
    yield "last_index", state.last_index
    yield "leader", f"{state.leader:016x}"
    yield "log", "counts" if state.log_counts else "new"
    yield "term", state.term
    if state.wants_snapshot:
        yield "wants_snapshot", "true"


def _wal(state: WalActorState) -> _Facts:
    yield "first_index", state.first_index
    yield "last_index", state.last_index
    yield "marked_index", state.marked_index
    if state.archive is not None:
        yield "archive_lag_seconds", f"{state.archive.lag_seconds:.0f}"
        yield "archived_index", state.archive.index


def _apply(state: ApplyActorState) -> _Facts:
    yield "applied", state.applied
    yield "db_bytes_in_use", state.used_bytes
    yield "other_voters", state.other_voters
    yield "revision", state.revision
    yield "store", "memory" if state.is_in_memory else "disk"
    if (encryption := state.encryption) is not None:
        yield "encryption_key", encryption.key or "none"
        yield "encryption_percent", encryption.percent
        if encryption.waits_for:
            yield "encryption_waits_for", ", ".join(encryption.waits_for)
        if encryption.set_aside:
            yield "encryption_files_to_delete", ", ".join(encryption.set_aside)
    if state.role is not None:
        yield from role_facts(state.role).items()


def _gateway(state: GatewayActorState) -> _Facts:
    yield "pending", state.pending
    if state.write_failure is not None:
        yield CAUSE_FACT, state.write_failure.cause
        yield DETAIL_FACT, state.write_failure.detail
