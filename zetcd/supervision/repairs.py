"""Feeds actor reports to `RepairPolicy`, applies its decisions to the member's files and logs each step.

All file access happens in background jobs that run one at a time, so a stalled disk can delay a repair but cannot block
the supervisor. Repairs are recorded in a ledger at ``<data-dir>/damaged/repairs.json``. Deleting this file resets the
member's repair history.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from zetcd.config import Config
from zetcd.core.raft.quorum import majority
from zetcd.core.repair.policy import DamageReport, Move, ObservedState, RepairPolicy
from zetcd.health.aside import can_take_clients
from zetcd.messages.damage import DamageFound, Part, PeerActive, Repairing
from zetcd.messages.health import ClusterView
from zetcd.messages.node import ActorReport, ActorRole, MetricSample
from zetcd.messages.state import ActorStates, RaftActorState, WalActorState
from zetcd.runtime.files.background import in_background
from zetcd.runtime.files.damaged_files import prune_damaged
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.log_files import PatientFileSystem
from zetcd.runtime.files.lost_log import lost_log_advice
from zetcd.supervision.repair_files import RepairFiles
from zetcd.telemetry import log as telemetry
from zetcd.telemetry.metrics import sample

_RECOVERY_HINT: Final = 'See "Damaged data" in `zetcd manual troubleshooting`'
_CLEANUP_SECONDS: Final = 60.0
_CHECK_SECONDS: Final = 1.0
#: The delay before a failed move is retried.
_RETRY_SECONDS: Final = 10.0
#: How long an `PeerActive` message stays valid.
_CONTACT_SECONDS: Final = 1.0


class SystemCalls(NamedTuple):
    """The operating system functions that repairs use."""

    files: FileSystem = PatientFileSystem()
    #: Returns the current Unix time in seconds.
    time: Callable[[], float] = time.time
    start_job: Callable[[Callable[[], object]], Future[object]] = in_background
    prune_damaged: Callable[[Path, float], list[Path]] = prune_damaged


_THIS_MACHINE: Final = SystemCalls()


def observation_of(states: ActorStates, view: ClusterView | None) -> ObservedState:
    """Build a `ObservedState` object from the running actors' states and the raft actor's cluster view."""
    apply = states.apply
    raft = states.raft or RaftActorState()
    snapshot = states.snapshot
    seen = ObservedState(
        None if apply is None else apply.applied,
        None if apply is None else apply.other_voters,
        log_counts=raft.log_counts,
        wants_snapshot=raft.wants_snapshot,
        has_log=states.wal is not None,
        log_damage=None if states.wal is None else states.wal.damage,
        last_index=0 if states.wal is None else states.wal.last_index,
        is_scrubbed=snapshot is not None and bool(snapshot.scrubbed_times.get(Part.STORE)),
        is_copy=snapshot is not None and snapshot.is_copy,
    )
    if view is None:
        return seen
    voters = [each.id for each in view.members if not each.is_learner]
    serving = [each for each in view.reports if each.id in voters and can_take_clients(each)]
    reliable = [each for each in serving if not each.condition.repair.is_at_limit]
    return seen._replace(
        serves_from=view.own.serves_from,
        has_peer_source=bool(serving),
        has_spare_quorum=bool(voters) and len(reliable) >= majority(len(voters)),
    )


class Repairs:
    """Manages repairs for a member. All ``now`` arguments are monotonic times in seconds."""

    def __init__(self, config: Config, machine: SystemCalls = _THIS_MACHINE) -> None:
        self._config = config
        self._machine = machine
        self._files = files = RepairFiles(config, machine.files)
        self._log = telemetry.get_logger()
        is_joined = config.initial_cluster_state == "existing"
        guess = max(len(config.initial_members()) - 1, int(is_joined))
        self._recorded_voters = files.read_other_voters(guess)
        self.policy = RepairPolicy(files.read_ledger(), guess, self._recorded_voters)
        self._stored = msgspec.json.encode(self.policy.ledger)
        self._counts: Counter[Part] = Counter()
        #: The running background job, and the callback for its result.
        self._job: tuple[Future[object], Callable[[object], None]] | None = None
        self._next_cleanup = self._next_check = self._next_move = 0.0
        self._is_checkpoint_missing = True
        #: The time of the last message from a leader (under the key True) and from a candidate (under the key False).
        self._last_contact_at = dict.fromkeys((True, False), float("-inf"))

    @property
    def is_busy(self) -> bool:
        """Whether a background job is running, in which case `advance` should be called again soon."""
        return self._job is not None

    @property
    def repairing(self) -> Repairing:
        """The repair state to send to the raft actor and the gateways."""
        return Repairing(self.policy.part if self.policy.other_voters else None)

    def take(self, message: DamageFound | PeerActive | ActorReport, now: float) -> None:
        if isinstance(message, PeerActive):
            self._last_contact_at[message.is_leader] = now
        elif isinstance(message, DamageFound):
            self.report(DamageReport(message))
        elif isinstance(message.state, WalActorState):
            damage = message.state.damage
            if damage is not None and not damage.may_pass:
                self.report(DamageReport(DamageFound(Part.LOG, damage.reason)))

    def report(self, found: DamageReport) -> None:
        """Record confirmed or suspected damage."""
        damage = found.damage
        if self.policy.record_damage(found, self._machine.time()):
            self._log.error("damage found", part=damage.part.value, reason=damage.reason)
            self._counts[damage.part] += 1

    def advance(self, seen: ObservedState, running: frozenset[ActorRole], now: float) -> str:
        """Run the repair steps that are due. If the member must stop, return the reason.

        Raises:
            OSError: the log could not be moved, or no file descriptor became available.
        """
        policy, wall = self.policy, self._machine.time()
        is_idle = self._finish_job()
        seen = seen._replace(
            is_checkpoint_missing=self._is_checkpoint_missing,
            has_active_leader=now < self._last_contact_at[True] + _CONTACT_SECONDS,
            has_active_candidate=now < self._last_contact_at[False] + _CONTACT_SECONDS,
        )
        for repair in policy.observe(seen, wall):
            seconds = round(wall - repair.began, 1)
            self._log.info("damage repaired", part=repair.part.value, seconds=seconds)
            self._next_cleanup = now
        # Save the ledger first. This also detects whether an administrator has deleted the ledger file.
        if not is_idle or self._store_ledger():
            return ""
        if reason := policy.stop_reason(wall):
            if policy.ledger.gave_up:
                reason += f". To retry on this machine, delete {self._files.ledger_path}. {_RECOVERY_HINT}"
            else:
                reason += f". {_RECOVERY_HINT}. {lost_log_advice(self._config)}"
            return "" if self._store_ledger() else reason
        self._start_next_job(running, now)
        return ""

    def close(self) -> None:
        """Finish any file move in progress and save the ledger, so the repair can resume on the next start."""
        while self.policy.held_actors() and (self._job is not None or self._store_ledger()):
            assert self._job is not None
            wait([self._job[0]])
            self._finish_job()

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the repair samples for /metrics."""
        repaired = self.policy.condition(self._machine.time()).repaired
        return (
            *(sample("zetcd_damage_found_total", self._counts[each], each.value) for each in Part),
            *(sample("zetcd_repairing", each is self.policy.part, each.value) for each in Part),
            sample("zetcd_repairs_last_day", len(repaired)),
        )

    # --- jobs -----------------------------------------------------------------------------------

    def _start(
        self, job: Callable[[], object], then: Callable[[object], None] = lambda _: None
    ) -> None:
        self._job = (self._machine.start_job(job), then)

    def _finish_job(self) -> bool:
        """Collect the background job's result if it has finished. Return True if no job is left running."""
        if self._job is not None and self._job[0].done():
            (future, then), self._job = self._job, None
            then(future.result())
        return self._job is None

    def _store_ledger(self) -> bool:
        """Start saving the ledger if it has changed. Return True if a save was started."""
        content = msgspec.json.encode(self.policy.ledger)
        if content == self._stored:
            return False
        self._stored = content
        self._start(partial(self._files.write_ledger, content), self._ledger_stored)
        return True

    def _ledger_stored(self, was_removed: object) -> None:
        if was_removed:
            self.policy.forget_finished()

    def _start_next_job(self, running: frozenset[ActorRole], now: float) -> None:
        policy, files = self.policy, self._files
        if now >= self._next_move and (move := policy.next_move(running)) is not None:
            job = partial(files.move, move, self._machine.time())
            self._start(job, partial(self._on_moved, move, now + _RETRY_SECONDS))
        elif policy.confirmed_voters != self._recorded_voters:
            self._recorded_voters = policy.confirmed_voters
            self._start(partial(files.write_other_voters, self._recorded_voters))
        elif now >= self._next_check and policy.is_open(Part.CHECKPOINT):
            self._next_check = now + _CHECK_SECONDS
            self._start(files.is_checkpoint_missing, self._on_checked)
        elif now >= self._next_cleanup and not policy.needs_damaged_files:
            self._next_cleanup = now + _CLEANUP_SECONDS
            self._start(self._clean_up)

    def _on_moved(self, move: Move, retry_at: float, is_done: object) -> None:
        self._is_checkpoint_missing = True
        if is_done:
            self.policy.record_moved(move)
        else:
            self._next_move = retry_at

    def _on_checked(self, lacks_checkpoint: object) -> None:
        self._is_checkpoint_missing = bool(lacks_checkpoint)

    def _clean_up(self) -> None:
        for parent in sorted({self._config.data_dir, self._config.wal_dir}):
            with suppress(OSError):
                for each in self._machine.prune_damaged(Path(parent), self._machine.time()):
                    self._log.info("removed damaged files", directory=str(each))
