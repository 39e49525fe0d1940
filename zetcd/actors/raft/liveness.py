"""Checks that the wal and apply actors are alive, and reports the result to the raft core.

The decision logic is in the side-effect-free modules `zetcd.core.raft.liveness` and `zetcd.core.raft.fitness`. This
module sends the probes and queries the kernel. It must never block, because it runs in the loop that sends heartbeats.
"""

from __future__ import annotations

import os

import structlog

from zetcd.actors.actor import APPLY, WAL
from zetcd.config import Config
from zetcd.core.raft.liveness import APPLY_SILENT, Liveness
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.damage import Repairing
from zetcd.messages.storage import LivenessQuery, LivenessResponse
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.processes.activity import Activity, activity_of
from zetcd.runtime.processes.process import is_stopped


class LivenessCheck:
    """Probes the wal and apply actors, and records their responses."""

    def __init__(self, mailbox: Mailbox, config: Config) -> None:
        """Initialize the check as if the wal and apply actors had both just responded."""
        self._mailbox = mailbox
        self._log = structlog.get_logger()
        self._liveness = Liveness(
            idle_ticks_max=config.election_ticks(),
            unstable_ticks_max=config.unstable_ticks_max(),
        )
        #: Trackers for the time since the last message from each actor. Every message from the wal and apply actors
        #: must be recorded here.
        self.wal = self._liveness.wal
        self.apply = self._liveness.apply
        #: The pid of the wal actor, or 0 until it is known.
        self.wal_pid = 0
        self._apply_pid = 0
        self._was_fit = True
        self._repair = ""
        #: The kind of stall for which this member should hand over its leadership, or an empty string if there is none.
        self.stall = ""
        #: Whether the apply actor was told to restart from a snapshot, and has not answered a probe since.
        self._is_loading = False

    def set_repairing(self, repairing: Repairing) -> None:
        """Record the repair status reported by the supervisor."""
        self._repair = f"it repairs its {repairing.part}" if repairing.part else ""

    @property
    def is_repairing(self) -> bool:
        """Whether the supervisor has reported that a repair is in progress."""
        return bool(self._repair)

    def load_requested(self) -> None:
        """Expect the apply actor to be silent, because it was told to load a snapshot."""
        self._is_loading = True

    def apply_started(self) -> None:
        """Probe a newly started apply process to get its pid.

        Regular probes are sent only to actors that have gone quiet, so a busy actor would otherwise never report its
        pid.
        """
        self.apply.record_contact()
        self._mailbox.send(APPLY, LivenessQuery())

    def record_response(self, sender: Address, response: LivenessResponse) -> None:
        """Record a probe response from the wal or apply actor."""
        if sender == WAL:
            self.wal_pid = response.pid
            self.wal.record_contact()
        else:
            self._apply_pid = response.pid
            self._is_loading = False
            self.apply.record_contact()

    def tick(self, core: RawNode) -> None:
        """Probe any actors that have gone quiet, and tell the core whether this node is healthy enough to lead."""
        queries = self._liveness.tick()
        if queries.wal:
            self._mailbox.send(WAL, LivenessQuery())
        if queries.apply:
            self._mailbox.send(APPLY, LivenessQuery())
        reason = self._repair or self._liveness.unfit_reason(
            self._is_wal_stopped, self._is_apply_busy
        )
        reason = reason or self.stall
        core.set_fit(is_fit=not reason)
        if preferred := core.take_preferred():
            self._log.info("handing over to a higher leader-priority", to=f"{preferred:016x}")
        if core.is_fit == self._was_fit:
            return
        self._was_fit = core.is_fit
        if self._was_fit:
            self._log.info("eligible for leadership again")
        elif self._is_loading and reason == APPLY_SILENT:
            self._log.info("ineligible for leadership", reason="it is loading a snapshot")
        else:
            # Every new member starts with a new log.
            write = self._log.info if not reason and core.recovery_status() else self._log.warning
            write("ineligible for leadership", reason=reason or core.unfit_reason())

    def _is_wal_stopped(self) -> bool:
        return self.wal_pid != 0 and is_stopped(self.wal_pid)

    def apply_activity(self) -> Activity | None:
        """Return a sample of the apply process's activity from the kernel, or None if it is unavailable."""
        # The simulator runs all actors in one process, so the kernel would report the raft actor's own activity.
        return None if self._apply_pid in (0, os.getpid()) else activity_of(self._apply_pid)

    def _is_apply_busy(self) -> bool:
        seen = self.apply_activity()
        return seen is not None and (seen.is_runnable or seen.waits_for_disk)
