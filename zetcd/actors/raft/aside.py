"""Tells the gateways when this member should step aside, and when its health probes should report a stall.

The rules for stepping aside are defined in `zetcd.health.aside`.

This code must never block, because it runs in the loop that sends heartbeats.
"""

from __future__ import annotations

from typing import Final

import structlog

from zetcd.actors.actor import APPLY, gateway_addresses
from zetcd.actors.raft.health import HealthExchange
from zetcd.actors.raft.liveness import LivenessCheck
from zetcd.config import Config
from zetcd.core.raft.inflights import UNSYNCED_WINDOWS
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.status import CoreStatus
from zetcd.health.aside import CATCHING_UP, STALLED, MemberProgress, StepAsidePolicy
from zetcd.health.serving import sync_stall
from zetcd.messages.aside import StepAside, SyncStall
from zetcd.runtime.mailbox import Address, Mailbox

_INTERVAL_SECONDS: Final = 0.05
#: The maximum elapsed time counted between two observations. A longer gap means that this process was paused.
_STEP_SECONDS_MAX: Final = 0.2
#: A member tolerates lag for one election timeout or this many seconds, whichever is longer.
_LAG_TOLERANCE_SECONDS_MIN: Final = 1.0
#: A backlog is considered nearly full once it reaches this fraction of its limit.
_NEARLY_FULL: Final = 15 / 16


class AsideCheck:
    """Connects an `StepAsidePolicy` to the core, the other members' reports and the gateways."""

    def __init__(
        self, mailbox: Mailbox, config: Config, health: HealthExchange, liveness: LivenessCheck
    ) -> None:
        self._mailbox = mailbox
        self._gateways = gateway_addresses(config)
        self._health = health
        self._liveness = liveness
        self._rule = StepAsidePolicy(
            max(_LAG_TOLERANCE_SECONDS_MIN, config.election_timeout / 1000)
        )
        self._observed_at = 0.0
        self._tick_seconds = config.raft_tick_seconds()
        self._sync_stall = ""
        self._nearly_full_bytes = _NEARLY_FULL * UNSYNCED_WINDOWS * config.raft.inflight_bytes_max

    def neighbour_started(self, neighbour: Address) -> None:
        if neighbour == APPLY:
            self._rule.apply_restarted()
        if self._rule.reason and neighbour in (*self._gateways, APPLY):
            self._mailbox.send(neighbour, StepAside(self._rule.reason))
        if self._sync_stall and neighbour in self._gateways:
            self._mailbox.send(neighbour, SyncStall(self._sync_stall))

    def check(self, core: RawNode, now: float, *, has_store: bool) -> None:
        """Run the check if it is due. ``has_store`` is true once the apply actor has opened its store."""
        rule, seconds = self._rule, now - self._observed_at
        if seconds < _INTERVAL_SECONDS:
            return
        self._observed_at = now
        before = rule.reason
        status = core.status()
        self._check_syncs(status, now)
        progress = self._observe(core, status, now, has_store=has_store)
        rule.advance(progress, min(seconds, _STEP_SECONDS_MAX))
        self._health.set_lagging(is_lagging=bool(rule.lag))
        # A stalled member is not healthy enough to lead, since all lease renewals depend on the leader's apply actor.
        self._liveness.stall = STALLED if rule.should_transfer_leadership else ""
        if rule.reason != before:
            self._announce(rule.reason)

    def _check_syncs(self, status: CoreStatus, now: float) -> None:
        own_seconds = status.unstable_ticks * self._tick_seconds
        stall = sync_stall(own_seconds, self._health.commit_wait_seconds(status, now))
        if stall != self._sync_stall:
            self._sync_stall = stall
            for gateway in self._gateways:
                self._mailbox.send(gateway, SyncStall(stall))

    def _observe(
        self, core: RawNode, status: CoreStatus, now: float, *, has_store: bool
    ) -> MemberProgress:
        apply = self._liveness.apply_activity() if self._rule.behind_seconds else None
        # Exclude uncommitted entries, which may be waiting for the other members' disks.
        backlog_bytes = status.unstable_bytes - status.uncommitted_bytes
        return MemberProgress(
            status.applied if has_store else 0,
            status.committed,
            self._health.max_peer_applied(core, now),
            is_computing=apply is not None and apply.is_runnable,
            waits_for_disk=status.is_storage_stalled
            or (apply is not None and apply.waits_for_disk),
            is_contradicted=core.history.divergence is not None,
            is_backlog_nearly_full=status.is_storage_stalled
            and backlog_bytes > self._nearly_full_bytes,
        )

    def _announce(self, reason: str) -> None:
        for actor in (*self._gateways, APPLY):
            self._mailbox.send(actor, StepAside(reason))
        log = structlog.get_logger()
        if reason:
            write = log.info if reason == CATCHING_UP else log.warning
            write("sending clients to other members", reason=reason)
        else:
            log.info("taking clients again")
