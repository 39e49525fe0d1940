"""Rebuilds a pre-0.5.0 member's typed state from the text fields that it reports for `zetcd status`.

An archiver or replicator may be upgraded before its local member is. This module can be removed once those programs no
longer need to work with 0.4.0 members.
"""

from __future__ import annotations

from collections.abc import Mapping

from zetcd.messages.standby import Phase
from zetcd.messages.state import (
    ActorStates,
    ApplyActorState,
    ArchiveProgress,
    ClusterRole,
    EncryptionProgress,
    RaftActorState,
    WalActorState,
)

_Facts = Mapping[str, str]


def states_of_facts(facts: Mapping[str, _Facts]) -> ActorStates:
    """Build each actor's state from its reported status fields, using defaults for any that are missing."""
    raft, wal, apply = (facts.get(name, {}) for name in ("raft-0", "wal-0", "apply-0"))
    return ActorStates(
        _raft(raft) if "committed" in raft else None,
        _wal(wal) if wal else None,
        _apply(apply) if "applied" in apply else None,
    )


def _numbers(facts: _Facts, *keys: str) -> list[int]:
    return [int(facts.get(key, 0)) for key in keys]


def _raft(facts: _Facts) -> RaftActorState:
    term, committed, last_index = _numbers(facts, "term", "committed", "last_index")
    return RaftActorState(
        term=term,
        leader=int(facts.get("leader", "0"), 16),
        committed=committed,
        last_index=last_index,
        log_counts=facts.get("log") != "new",
        wants_snapshot="wants_snapshot" in facts,
        history=int(facts.get("history", "0"), 16),
    )


def _wal(facts: _Facts) -> WalActorState:
    first, last, marked = _numbers(facts, "first_index", "last_index", "marked_index")
    downgrade, archived, lag = _numbers(
        facts, "downgrade_index", "archived_index", "archive_lag_seconds"
    )
    archive = ArchiveProgress(archived, lag) if "archive_lag_seconds" in facts else None
    return WalActorState(first, last, marked, downgrade, archive)


def _apply(facts: _Facts) -> ApplyActorState:
    applied, revision, others, used = _numbers(
        facts, "applied", "revision", "other_voters", "db_bytes_in_use"
    )
    return ApplyActorState(
        applied=applied,
        revision=revision,
        other_voters=others,
        used_bytes=used,
        encryption=_encryption(facts) if "encryption_key" in facts else None,
        role=_role(facts) if "role" in facts else None,
    )


def _encryption(facts: _Facts) -> EncryptionProgress:
    key = facts["encryption_key"].removeprefix("none")
    return EncryptionProgress(key, int(facts.get("encryption_percent", 100)))


def _role(facts: _Facts) -> ClusterRole:
    phase = Phase[facts["phase"].upper()]
    return ClusterRole(facts["role"] == "standby", phase, int(facts["peer"], 16))
