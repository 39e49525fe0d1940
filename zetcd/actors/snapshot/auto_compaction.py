"""Proposes the automatic compactions scheduled by `zetcd.core.mvcc.compactor`.

This module is part of the snapshot actor. Every member samples its current revision, but only the leader proposes
compactions.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.config.auto_compaction import REVISION, parse_retention
from zetcd.core.apply.standby_record import load_record
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.compactor import (
    Compactor,
    CompactorInput,
    PeriodicCompactor,
    RevisionCompactor,
)
from zetcd.core.mvcc.state import load_state
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest
from zetcd.messages.node import ActorRole, LeaderInfo, Origin, ProposalBatch, Propose, Role

#: How often to retry opening the store while the apply actor is creating or replacing it.
_STORE_RETRY_SECONDS: Final = 0.5


class AutoCompaction:
    """Compacts history according to ``auto-compaction-mode`` and ``auto-compaction-retention``.

    The owning actor passes in `LeaderInfo` messages, and calls `advance` once per event loop iteration.
    """

    def __init__(
        self,
        config: Config,
        incarnation: int,
        *,
        now: float,
        send_to_raft: Callable[[Message], bool],
    ) -> None:
        """Start sampling the revision, unless automatic compaction is disabled."""
        self._origin = Origin(
            config.member_id(), ActorRole.SNAPSHOT, 0, incarnation, config.start_id
        )
        self._send = send_to_raft
        self._compactor = _compactor_of(config, now)
        self._next_at = float("inf") if self._compactor is None else self._compactor.next_at
        self._is_leading = False
        #: The snapshot actor's proposals never get a response, so batch ids do not have to be unique across its
        #: components.
        self._last_batch_id = 0
        self._proposed_count = 0

    def leader_info(self, info: LeaderInfo) -> None:
        self._is_leading = info.role is Role.LEADER

    def advance(self, backend: Backend | None, now: float) -> None:
        """Sample the revision if it is time to do so, and propose a compaction if one is needed."""
        if self._compactor is None or now < self._next_at:
            return
        if backend is None:
            self._next_at = now + _STORE_RETRY_SECONDS
            return
        with backend.read() as transaction:
            state = load_state(transaction)
            # A standby does not compact on its own, but replicates the source cluster's compactions.
            decides = self._is_leading and not load_record(transaction).is_standby
        serving_state = CompactorInput(state.current_revision, state.compact_revision, decides)
        revision = self._compactor.poll(serving_state, now)
        self._next_at = self._compactor.next_at
        if revision is None:
            return
        self._last_batch_id += 1
        self._proposed_count += 1
        requests = (CompactionRequest(revision),)
        batch = ProposalBatch(self._origin, self._last_batch_id, requests, is_internal=True)
        structlog.get_logger().info("automatic compaction", revision=revision)
        # If the proposal is lost, it is retried on the next poll.
        self._send(Propose(self._last_batch_id, encode(batch)))

    def wake_at(self) -> float:
        return self._next_at

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (("auto_compactions", str(self._proposed_count)),)


def _compactor_of(config: Config, now: float) -> Compactor | None:
    mode = config.auto_compaction_mode
    retention = parse_retention(mode, config.auto_compaction_retention)
    if not retention:
        return None
    if mode == REVISION:
        return RevisionCompactor(int(retention), now)
    return PeriodicCompactor(retention, now)
