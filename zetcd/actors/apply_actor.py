"""Applies committed entries to the state machine, and sends the results to the waiting actors.

The apply actor is the only process that writes to LMDB. It applies the committed entries that it has received in a
single transaction. After the commit, it sends events to the watch actor, then results to the gateways, then the applied
index to the raft actor, and finally responses to any actors waiting for an index. LMDB runs with syncing disabled
because this actor must never block on disk I/O.

A long-running entry is applied in slices within a single transaction. Between slices, the actor pauses (see `_pause`)
to report to the supervisor, respond to the raft actor and renew leases. All other messages are deferred until the
transaction finishes.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import lmdb
import structlog

from zetcd.actors.actor import (
    RAFT,
    SNAPSHOT,
    SUPERVISOR,
    WATCH,
    Actor,
    gateway_addresses,
    wait_and_run_once,
)
from zetcd.actors.apply.background_work import Store
from zetcd.actors.apply.entry_mark import EntryMark
from zetcd.actors.apply.leader_tasks import LeaderTasks
from zetcd.actors.apply.log_lines import AlarmLog, log_auth_changes
from zetcd.actors.apply.long_entry import Interrupted, LongEntry
from zetcd.actors.apply.members import Members
from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.actors.apply.parts import (
    leases_part,
    members_part,
    old_files_part,
    responses_part,
    standby_part,
)
from zetcd.actors.apply.pending_responses import PendingResponses
from zetcd.actors.apply.proposer import Proposer
from zetcd.actors.apply.standby import StandbyTasks
from zetcd.actors.apply.store_encryption import encryption_of
from zetcd.actors.apply.store_moves import reported_budget
from zetcd.actors.apply.store_opening import DamagedFiles, open_store
from zetcd.actors.apply.store_upkeep import StoreMaintenance
from zetcd.actors.parts import Part, Parts, handlers, on
from zetcd.actors.run import ActorContext
from zetcd.actors.slow_request_log import log_slow_apply
from zetcd.actors.state_text import facts_of
from zetcd.common.keys.encryption import EncryptionKeys, read_keys
from zetcd.common.scalars import Index
from zetcd.config import Config
from zetcd.core.apply import Applier, ApplierOptions, ApplyOutput, Identity, initialise
from zetcd.core.apply.encrypted_entries import decrypt_entries
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.core.mvcc.backend import Backend
from zetcd.core.repair.scrub import check_newest
from zetcd.errors import ExitCode, MemberRemoved
from zetcd.health.aside import CATCHING_UP
from zetcd.messages.aside import StepAside
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import (
    ActorGone,
    ApplyBusy,
    ApplyWait,
    AuthChanged,
    Defragment,
    Hello,
    LeaderInfo,
    LeaderQuery,
    MetricSample,
    ProposeRefused,
    RunningVersions,
    Shutdown,
    WatchInterest,
)
from zetcd.messages.raft import LogEntry, SnapshotMetadata
from zetcd.messages.snapshot import FilesReplaced, HistoryHold, SnapshotLoad
from zetcd.messages.standby import HoldConfirmed, ReplicatorPresent
from zetcd.messages.state import ApplyActorState
from zetcd.messages.storage import (
    Applied,
    ApplyState,
    LivenessQuery,
    LivenessResponse,
    StorageApply,
)
from zetcd.runtime.files.durable import FileSystem, OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.placement import placement_of
from zetcd.runtime.lmdb.places import active_dir_of
from zetcd.runtime.mailbox import Address
from zetcd.runtime.sockets.inlet import Pollable, Waiter
from zetcd.telemetry import log as telemetry
from zetcd.telemetry.metrics import sample
from zetcd.telemetry.progress import ProgressLog

_Inbox = (
    Hello
    | Shutdown
    | ActorGone
    | StorageApply
    | SnapshotLoad
    | StepAside
    | HistoryHold
    | FilesReplaced
    | LivenessQuery
    | LeaderInfo
    | LeaderQuery
    | ApplyWait
    | Defragment
    | ProposeRefused
    | WatchInterest
    | RunningVersions
    | DigestQuery
    | HoldConfirmed
    | ReplicatorPresent
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)

#: How long a removed member keeps running, in election timeouts. The other members may still need its vote until they
#: learn of the removal. The member stops sooner if they confirm the removal.
_REMOVED_ELECTIONS: Final = 3
#: The applied index is sent to the raft actor whenever it has advanced by this many entries. Each update wakes up the
#: raft actor, which only needs an approximate value because its limits are in the thousands of entries.
_APPLIED_ENTRIES_MAX: Final = 64
#: How long to wait before sending the applied index if it has advanced by only a few entries.
_APPLIED_INTERVAL_SECONDS: Final = 0.02
#: The maximum number of messages to defer during a long-running entry. Any further messages remain in the inbox.
_DEFERRED_MAX: Final = 16_384
#: Messages from the raft actor that can be handled while a transaction is paused, because they do not touch the store.
_HANDLED_IN_PAUSE: Final = (StorageApply, LivenessQuery, LeaderQuery, LeaderInfo)
#: The delay between store size measurements, as a multiple of the CPU time that the previous measurement took.
#: Measuring walks the free page list, which can delay a batch by several milliseconds after a long-running copy.
_SIZE_PAUSE: Final = 500
#: The maximum age of the cached store size, which is reported to users and used in the health verdict.
_SIZE_SECONDS_MAX: Final = 5.0
#: If a catch-up lasts longer than this, its slow batches are logged, because they may be why it does not end.
_CATCH_UP_SECONDS: Final = 60.0
_OS_FILES: Final = OSFileSystem()


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the apply actor communicates with."""
    return (SUPERVISOR, RAFT, WATCH, SNAPSHOT, *gateway_addresses(config))


def build(setting: ActorContext, *, preloads: bool = True) -> tuple[Actor, Sequence[Pollable]]:
    """Build the actor and open its store. An untrusted store is first rebuilt from a checkpoint."""
    config = setting.config
    keys = read_keys(config.encryption_key_file, is_required=config.encryption_required)
    damaged_files = DamagedFiles()
    opened = open_store(config, keys, damaged_files)
    # Old store files are normally deleted by the snapshot actor, but a file that might contain unencrypted data is
    # deleted immediately.
    removes_old = bool(config.encryption_key_file)
    backend = DefragmentableStore(
        opened,
        Path(config.store_dir()),
        config.map_bytes(),
        removes_old=removes_old,
        placement=placement_of(config),
        preloads=preloads,
    )
    backend.reader_check()
    applier = open_applier(config, backend)
    if applier.is_removed:
        backend.close()
        raise MemberRemoved(
            f"its data directory {config.data_dir} cannot be reused. To rejoin the cluster, run zetcdctl member "
            "add, then start the member with an empty data directory"
        )
    structlog.get_logger().info("store ready", applied=applier.state.consistent_index)
    actor = ApplyActor(setting, backend, applier, keys=keys)
    actor.damaged_files = damaged_files
    return actor, ()


def open_applier(config: Config, backend: Backend) -> Applier:
    """Return an applier for an open store. An empty store is first initialized with the member's identity."""
    initialise(backend, Identity(config.cluster_id(), config.member_id()), ())
    with backend.read() as transaction:
        check_newest(transaction)
    lessor = Lessor(
        LessorOptions(
            # The minimum TTL is enforced by the gateways, because the result of applying an entry must not depend on a
            # member's settings.
            ttl_seconds_min=1,
            checkpoint_interval_seconds=config.apply.lease_checkpoint_interval,
            expirations_per_second_max=config.apply.lease_revokes_per_second_max,
        )
    )
    options = ApplierOptions(
        config.member_id(), config.start_id, config.gateway.write_response_bytes_max
    )
    return Applier(backend, lessor, options)


class ApplyActor(Actor):
    """Drives the node's `Applier` and lessor."""

    def __init__(
        self,
        setting: ActorContext,
        backend: Store,
        applier: Applier,
        files: FileSystem = _OS_FILES,
        *,
        keys: EncryptionKeys | None = None,
    ) -> None:
        """Take ownership of an open store. ``files`` is its file system, and ``keys`` are its encryption keys."""
        super().__init__(setting.mailbox, setting.clock)
        config = setting.config
        self._config = config
        self._backend = backend
        self._files = files
        self.damaged_files = DamagedFiles()
        self._applier = applier
        #: The committed entries that have not been applied yet, in log order.
        self._entries: deque[LogEntry] = deque()
        self._committed: Index = 0
        #: The time until which a catch-up excuses slow batches.
        self._excused_until = 0.0
        self._keys = keys
        self._encryption = encryption_of(config, backend, keys, self.clock.now)
        proposer = Proposer(config, self.mailbox, self._encryption)
        self._responses = PendingResponses(config, self.mailbox, applier)
        self._leader_tasks = LeaderTasks(config, self.mailbox, applier, backend, proposer)
        self._members = Members(
            config, self.mailbox, applier, proposer, encryption=self._encryption, keys=keys
        )
        self._standby = StandbyTasks(
            config,
            self.mailbox,
            applier,
            backend=backend,
            proposer=proposer,
            leader_tasks=self._leader_tasks,
        )
        self._context = setting.context
        #: The time at which the process will exit if this member has been removed.
        self._removed_end = float("inf")
        #: The applied index that was last sent to the raft actor.
        self._reported_index: Index = 0
        #: The time at which the applied index should next be sent to the raft actor.
        self._next_applied_report = 0.0
        self._metrics = ApplyMetrics()
        self._maintenance = StoreMaintenance(
            setting,
            backend,
            applier,
            responses=self._responses,
            metrics=self._metrics,
            encryption=self._encryption,
        )
        self._background = self._maintenance.background
        self._long_entry = LongEntry(
            applier,
            EntryMark(config.memory_dir or config.runtime_dir),
            keys,
            config.request_timeout_seconds(),
        )
        #: Messages that arrived during a long-running entry and are deferred until its transaction finishes.
        self._deferred: list[tuple[Address, Message]] = []
        self._defers_raft = False
        self._alarm_log = AlarmLog(config, backend, applier.alarms.list_alarms())
        backend.observe_commits(self._metrics.commit_seconds.observe)
        self._size = backend.size()
        self._next_size = 0.0
        self._replay = ProgressLog(self.clock.now)
        self._opened_index = applier.state.consistent_index
        self.parts = self._list_parts(proposer)

    def _list_parts(self, proposer: Proposer) -> Parts:
        return Parts(
            Part(
                handlers(
                    on(LeaderInfo, lambda info: telemetry.set_term(info.term)),
                    on(
                        LivenessQuery,
                        lambda _: self.mailbox.send(RAFT, LivenessResponse(os.getpid())),
                    ),
                    on(SnapshotLoad, lambda load: self._load(load.snapshot)),
                    on(ActorGone, lambda _: self._handle_dead_reader()),
                    on(StepAside, self._record_catch_up),
                )
            ),
            standby_part(self._standby, self._leader_tasks),
            responses_part(self._responses, self._applier, self.mailbox),
            leases_part(self._leader_tasks),
            members_part(self._members, self._applier, self._leader_tasks),
            self._maintenance.as_part(),
            old_files_part(self._encryption, self._applier, proposer, self.mailbox),
        )

    def _record_catch_up(self, aside: StepAside) -> None:
        is_catching_up = aside.reason == CATCHING_UP
        self._excused_until = self.clock.now() + _CATCH_UP_SECONDS if is_catching_up else 0.0

    # --- event loop -------------------------------------------------------------------------------

    def run(self, sources: Sequence[Pollable]) -> None:
        """Run until the actor stops, and also poll the standby's local socket once it is open."""
        waiter = Waiter(sources)
        while self.is_running and not self._standby.is_active:
            wait_and_run_once(self, waiter)
        if self.is_running:
            self._standby.bind(self._context)
            super().run([*sources, self._standby])

    def neighbour_started(self, neighbour: Address) -> None:
        """Send the store's current state to an actor that has just started, so that it can resynchronize."""
        self.parts.neighbour_started(neighbour)
        state = self._applier.state
        if neighbour == RAFT:
            # After a restart, the raft actor resends all entries that have not been applied to the store.
            self._entries.clear()
            self._excused_until = 0.0
            self.mailbox.send(
                RAFT,
                ApplyState(
                    state.consistent_index,
                    state.applied_term,
                    self._applier.conf_state,
                    self.damaged_files.missing_index,
                    self.damaged_files.had_read_error,
                    suspect_index=self.damaged_files.suspect_index,
                ),
            )
            self._reported_index = state.consistent_index
        elif neighbour == SUPERVISOR:
            # While this process was starting, the supervisor had no way to notify it of readers that died.
            self._backend.reader_check()
            for damage in self.damaged_files.damaged:
                self.report_damage(damage)
        if neighbour not in (SUPERVISOR, WATCH):
            self.mailbox.send(neighbour, self._members.table())

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Queue committed entries, and delegate all other messages to the actor's parts."""
        if type(message) is StorageApply:
            self._entries.extend(message.entries)
            self._committed = message.committed
        else:
            self.parts.handle(sender, message, now)

    def advance(self, now: float) -> None:
        """Apply committed entries, respond to waiting actors, and run any scheduled work that is due."""
        if not self.is_running:
            # The store has been marked as clean, so it must not be modified again.
            return
        if self._entries and not self._background.blocks_writes:
            now = self._apply(now)
            if self.is_draining or self.exit_code is not ExitCode.OK:
                # The actor was stopped by a message that arrived during the transaction.
                return
        if self._responses.waits:
            self._responses.notify_waiters()
        self.parts.advance(now)
        if now >= self._next_applied_report:
            self._report_applied(now)
        if self._applier.is_removed:
            self._stop_removed_member(now)
        if not self.is_ready and self._may_serve():
            self.become_ready()
            self._members.log_published()
            if self._encryption is not None:
                self._members.changed(is_caught_up=self.is_ready)
                self._members.send_table()

    def wait_seconds(self, now: float) -> float:
        """Return the number of seconds until the next timer fires, or 0 if there are entries to apply."""
        if self._entries:
            return 0.0
        due = min(self.parts.wake_at(), self._removed_end)
        if self._reported_index != self._applier.state.consistent_index:
            due = min(due, self._next_applied_report)
        return max(0.0, due - now)

    def _may_serve(self) -> bool:
        """Return whether the store has caught up with the log and this member has published its name."""
        is_current = self._applier.state.consistent_index >= self._committed
        return (
            self._leader_tasks.info.leader != 0 and is_current and self._members.publication.is_done
        )

    def _stop_removed_member(self, now: float) -> None:
        """Shut down this removed member once the other members have had time to learn of its removal."""
        if self._removed_end == float("inf"):
            structlog.get_logger().error(
                MemberRemoved.text, reason="the removal is recorded in this member's log"
            )
            self._removed_end = now + _REMOVED_ELECTIONS * self._config.election_timeout / 1000
        elif now >= self._removed_end:
            self.exit_code = ExitCode.REMOVED
            self.is_running = False

    def _load(self, snapshot: SnapshotMetadata) -> None:
        """Restart from the newly fetched checkpoint that ``snapshot`` identifies.

        The current process exits. The new process rebuilds the store just as it would after an operating system crash,
        and the other actors treat the result as a new store.
        """
        applied = self._applier.state.consistent_index
        if not self.is_running or snapshot.index <= applied:
            return
        structlog.get_logger().info(
            "restarting from a snapshot", applied=applied, snapshot=snapshot.index
        )
        directory = active_dir_of(self._config)
        lmdb_trust.require_checkpoint(directory, snapshot.index, self._files)
        self._exit_for_restart()

    def _handle_dead_reader(self) -> None:
        """Free the pages pinned by a dead reader, or rebuild the store if the reader crashed on damaged data."""
        if lmdb_trust.is_distrusted(active_dir_of(self._config), self._files):
            self._exit_for_restart()
        else:
            self._backend.reader_check()

    def _exit_for_restart(self) -> None:
        """Exit so that the store is rebuilt when the actor restarts."""
        self._entries.clear()
        self.exit_code = ExitCode.RESTORE
        self.is_running = False

    # --- applying entries ---------------------------------------------------------------------------

    def _apply(self, now: float) -> float:
        """Execute one transaction, handle the messages deferred during it, and return the current time."""
        try:
            self._execute(now)
        except Interrupted:
            # The applier's state is now ahead of the store, so it must not apply any more entries.
            self._entries.clear()
            self._deferred = [each for each in self._deferred if type(each[1]) is Shutdown]
        except Exception as error:
            self._long_entry.failed(error)
            raise
        if self._long_entry.is_long:
            self._responses.notify_gateways(ApplyBusy(is_busy=False))
        if self._long_entry.pauses:
            now = self.clock.now()
        self._long_entry.ended()
        if self._deferred:
            deferred = self._deferred
            self._deferred = []
            self._defers_raft = False
            for sender, message in deferred:
                self.dispatch(sender, message, now)
        return now

    def _pause(self) -> float:
        """Handle urgent work between slices of a long-running entry, and return the current time.

        Raises:
            Interrupted: the member is shutting down.
        """
        now = self.clock.now()
        if self._long_entry.paused(now):
            self._responses.notify_gateways(ApplyBusy(is_busy=True))
        if len(self._deferred) < _DEFERRED_MAX:
            for sender, _, message in self.mailbox.receive(self.messages_per_iteration_max):
                self._handle_in_pause(sender, message, now)
        if self.is_draining and self._long_entry.is_long:
            raise Interrupted
        if len(self._leader_tasks.queries):
            self._leader_tasks.respond(now, self._long_entry.backlog(self._entries))
        self.mailbox.flush()
        if now >= self._next_report:
            self.report(now)
        return now

    def _handle_in_pause(self, sender: Address, message: Message, now: float) -> None:
        if type(message) in _HANDLED_IN_PAUSE and not self._defers_raft:
            self.handle(sender, message, now)
        else:
            self._deferred.append((sender, message))
            self.is_draining = self.is_draining or type(message) is Shutdown
            # These messages reset the stream of entries, so later messages from the raft actor must not overtake them.
            if sender == RAFT and type(message) in (Hello, SnapshotLoad):
                self._defers_raft = True

    def _execute(self, now: float) -> None:
        """Apply a bounded number of entries in a single transaction, then notify the other actors."""
        entries: list[LogEntry] = []
        size, size_max = 0, self._config.raft.apply_bytes_max
        while self._entries and len(entries) < self._config.apply.batch_entries_max:
            entries.append(self._entries.popleft())
            size += len(entries[-1].data)
            if size >= size_max:
                break
        began = self.clock.now()
        wanted = decrypt_entries(entries, self._keys)
        if self._encryption is not None:
            self._encryption.prepare_for(entries)
        self._long_entry.entries = wanted
        output = self._applier.apply_entries(wanted, now, self._pause)
        done = output.counts.entries_skipped + output.counts.entries
        if done < len(entries):
            self._entries.extendleft(entries[done:][::-1])
            wanted = wanted[:done]
        seconds, expected = self.clock.now() - began, self._config.warning_apply_duration
        self._metrics.applied(output.counts, seconds, is_slow=seconds > expected)
        # A replay and a catch-up use large transactions on purpose, and have log lines of their own.
        is_replay = not self.is_ready and self._applier.state.consistent_index < self._committed
        if seconds > expected and not (is_replay or began < self._excused_until):
            log_slow_apply(wanted, output, seconds, expected)
        if self._long_entry.is_large and not self.is_draining:
            # Free the memory first, because a large response is copied when it is sent to the gateway.
            self._backend.release_memory()
        self._background.record_batch(output.counts, size)
        if output.has_new_role:
            self._standby.role_changed(now)
        if self._standby.is_active:
            self._standby.committed(output)
        if self._responses.committed(output):
            self._background.compaction_pace.stop_pausing_at(now)
        self._report_changes(output)
        for change in output.pending_member_changes:
            self._responses.send_to_origin(change.origin, change.changed)
        unreported = self._applier.state.consistent_index - self._reported_index
        if unreported >= _APPLIED_ENTRIES_MAX or output.has_new_members:
            self._report_applied(now)

    def _report_applied(self, now: float) -> None:
        """Send the applied index to the raft actor, which only needs occasional updates to enforce its limits."""
        self._next_applied_report = now + _APPLIED_INTERVAL_SECONDS
        applied = self._applier.state.consistent_index
        if applied != self._reported_index and self.mailbox.send(RAFT, Applied(applied)):
            self._reported_index = applied

    def _report_changes(self, output: ApplyOutput) -> None:
        """Log changes to alarms and users, and notify the other actors of membership and permission changes."""
        self._alarm_log.log_changes(self._applier.alarms.list_alarms())
        if output.has_new_members:
            self._members.changed(is_caught_up=self.is_ready)
            for request in output.publications:
                self._members.publication.published(request)
            self._members.send_table()
        if output.auth_changes or output.has_replayed_users:
            log_auth_changes(output.auth_changes)
            self._responses.notify_gateways(AuthChanged(self._applier.permissions.revision))

    # --- shutdown -----------------------------------------------------------------------------------

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Apply the queued entries, mark the store as clean so that it is trusted at the next startup, and stop."""
        self.is_draining = True
        if not self.is_running:
            # The actor is already exiting so that it can restart from a checkpoint.
            return
        while self._entries:
            self._apply(now)
        directory = active_dir_of(self._config)
        try:
            self._backend.sync()
        except lmdb.Error:
            # The kernel may have marked the unwritten pages as clean, in which case the next sync would wrongly report
            # success.
            lmdb_trust.distrust(directory, self._files)
            raise
        lmdb_trust.mark_clean(directory, self._files)
        self.stop()

    def close(self) -> None:
        self.parts.close()
        self._backend.close()

    def report(self, now: float) -> None:
        if now >= self._next_size and not self._long_entry.pauses:
            began = self.clock.cpu_seconds()
            self._size = self._backend.size()
            pause = _SIZE_PAUSE * (self.clock.cpu_seconds() - began)
            self._next_size = now + min(pause, _SIZE_SECONDS_MAX)
        applied, first = self._applier.state.consistent_index, self._opened_index
        if self.is_ready or applied >= self._committed:
            self._replay.end()
        else:
            self._replay.record("replaying the log", applied - first, self._committed - first)
        super().report(now)

    def metrics(self) -> tuple[MetricSample, ...]:
        open_reads = self._backend.open_reads()
        samples = self._metrics.samples(self._applier, self._size, open_reads=open_reads)
        long_entry = sample("zetcd_apply_long_entry_seconds", self._long_entry.seconds)
        return (*samples, long_entry, *self.parts.metrics())

    def state(self) -> ApplyActorState:
        applier = self._applier
        return ApplyActorState(
            applied=applier.state.consistent_index,
            applied_term=applier.state.applied_term,
            revision=applier.state.current_revision,
            other_voters=len(set(applier.conf_state.voters) - {self._config.member_id()}),
            used_bytes=self._size.used_bytes,
            is_in_memory=self._maintenance.moves is not None
            and self._maintenance.moves.is_in_memory,
            memory_budget_bytes=reported_budget(self._maintenance.moves),
            long_entry_seconds=self._long_entry.seconds,
            alarms=tuple(applier.alarms.list_alarms()),
            cluster_version=applier.version.current,
            encryption=None if self._encryption is None else self._encryption.progress(),
            role=self._standby.role() if self._standby.is_active else None,
            shortages=() if self._maintenance.moves is None else self._maintenance.moves.shortages,
        )

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the store's current indexes, revisions and sizes."""
        state, size = self._applier.state, self._size
        return facts_of(
            self.state(),
            *self.parts.facts(),
            *self._replay.facts(),
            ("compact_revision", str(state.compact_revision)),
            ("db_bytes", str(size.file_bytes)),
            ("leases", str(len(self._applier.lessor.leases))),
            ("requests", str(self._metrics.requests)),
            ("transactions", str(self._metrics.batches)),
        )
