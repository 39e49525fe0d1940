"""Writes the raft actor's entries to disk using group commit, then sends the responses attached to them.

The wal actor blocks while fdatasync flushes the log. All writes that arrive in the meantime form the next batch, which
is written with one pwrite and one fdatasync. Responses for other members are then sent to them directly, while
responses for the raft actor are combined into one message. The wal actor must never interpret entries or responses, and
must never retry a failed write. If it fails, the raft actor is stopped too, so that it does not continue with entries
that might not be durable.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import structlog

from zetcd.actors.actor import RAFT, SNAPSHOT, SUPERVISOR, Actor
from zetcd.actors.commit_delay import CommitDelay
from zetcd.actors.disk_pressure import DiskPressure
from zetcd.actors.log_release import DEFAULT_RELEASE, LogReleaser, ReleaseOptions
from zetcd.actors.log_replacement import LogReplacement
from zetcd.actors.parts import Part, Parts, handlers, ignored, on
from zetcd.actors.repair.log_repair import LogRepair
from zetcd.actors.repair.unusable_log import UnusableLog, open_usable_log
from zetcd.actors.run import ActorContext
from zetcd.actors.state_text import facts_of
from zetcd.common.scalars import Index, NodeID
from zetcd.common.version import LOG_VERSION_CLUSTER
from zetcd.config import Config, WalConfig
from zetcd.config.rules import duration_text
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.errors import ExitCode, WalCorruption
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersion, Member
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.damage import CheckpointVerified, DamageFound
from zetcd.messages.node import ActorGone, Hello, LeaderInfo, MemberTable, MetricSample, Shutdown
from zetcd.messages.raft import HardState, PeerMessage, SnapshotMetadata
from zetcd.messages.snapshot import (
    CheckpointMark,
    CheckpointMarked,
    CheckpointsKept,
    FilesReplaced,
    LogRelease,
    LogSize,
    ReplaceFiles,
)
from zetcd.messages.state import WalActorState
from zetcd.messages.storage import (
    Appended,
    LivenessQuery,
    LivenessResponse,
    LogRead,
    LogReadResp,
    StorageAppend,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.background import keep_threads
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.files.log_background import LogBackground
from zetcd.runtime.files.log_files import PatientFileSystem
from zetcd.runtime.files.log_options import TAIL_BYTES, LogOptions
from zetcd.runtime.files.log_storage import LOCK_NAME, ZEROED_BYTES, LogStorage
from zetcd.runtime.listener_check import descriptor_problem
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.peers.links import PeerSender, ZmqPeerSender
from zetcd.runtime.peers.routes import PeerRoutes
from zetcd.runtime.processes.shortage import log_shortage
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry.metrics import Histogram, histogram_sample, sample

_Inbox = (
    StorageAppend
    | LogRead
    | LivenessQuery
    | CheckpointMark
    | CheckpointsKept
    | CheckpointVerified
    | DamageFound
    | LogRelease
    | ReplaceFiles
    | LeaderInfo
    | MemberTable
    | ClusterVersion
    | Hello
    | Shutdown
    | ActorGone
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)

#: The maximum number of bytes that an entry occupies in addition to its data.
_ENTRY_OVERHEAD_BYTES: Final = 32
#: The maximum number of batches for which acknowledgments can be delayed. On a follower, the raft actor does not wait
#: for these acknowledgments.
_BUFFERED_BATCHES_MAX: Final = 64
#: The maximum time by which a write acknowledgment is delayed.
_BUFFERED_SECONDS: Final = 0.04
#: A sync can take seconds. All writes that arrive in the meantime must fit in the next batch, or the log would never
#: catch up. This limit therefore exceeds the raft actor's maximum number of pending writes.
_MESSAGES_PER_ITERATION_MAX: Final = 32_768
#: How often the actor does its upkeep and reports the log size to the snapshot actor.
_UPKEEP_SECONDS: Final = 1.0
#: The background jobs prepare a segment, sync its name, delete old segments and write the history's hints.
_THREADS: Final = 4
#: Each segment is closed at a random offset within the last 1/16 of the configured segment size.
_STAGGER_SHARE: Final = 16
#: The number of recent fdatasync durations kept for the statistics in `zetcd status`.
_SAMPLES_MAX: Final = 1_024
#: As in etcd, an fdatasync that takes longer than this is logged as a warning.
_SLOW_SYNC_SECONDS: Final = 1.0


def neighbours(_config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the wal actor talks to."""
    return (SUPERVISOR, RAFT, SNAPSHOT)


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Recover the log, or create it when bootstrapping a new cluster, and build the actor."""
    config = setting.config
    log = structlog.get_logger()
    if config.unsafe_no_fsync:
        log.warning("unsafe-no-fsync is on: a power loss loses acknowledged writes")
    started = setting.clock.now()
    storage = open_usable_log(setting, PatientFileSystem(), _log_options(config))
    if isinstance(storage, UnusableLog):
        return storage, ()
    if not config.unsafe_no_fsync:
        keep_threads(_THREADS)
        storage.background = LogBackground(config.wal_dir, config.wal.segment_bytes)
    if storage.is_pristine and config.initial_cluster_state == "new" and config.identity is None:
        storage.append([bootstrap_append(config)])
    log.info(
        "log recovered",
        term=storage.hard_state.term,
        commit=storage.hard_state.commit,
        last_index=storage.last_index,
        segments=storage.segments_count,
        torn_bytes_cut=storage.cut_bytes,
        seconds=round(setting.clock.now() - started, 3),
    )
    sender = ZmqPeerSender(
        setting.context,
        cluster_id=config.cluster_id(),
        node_id=config.member_id(),
        routes=PeerRoutes.of(config),
    )
    return WalActor(
        setting.mailbox,
        setting.clock,
        storage,
        config.wal,
        node_id=config.member_id(),
        sender=sender,
        release=ReleaseOptions.of(config).with_archive_path(config.wal_dir),
    ), ()


def _log_options(config: Config) -> LogOptions:
    return LogOptions(
        cluster_id=config.cluster_id(),
        member_id=config.member_id(),
        segment_bytes=config.wal.segment_bytes,
        tail_bytes=min(config.raft.log_tail_bytes_max, TAIL_BYTES),
        unsafe_no_fsync=config.unsafe_no_fsync,
        zeroed_bytes=0 if config.unsafe_no_fsync else ZEROED_BYTES,
        stagger_bytes=config.wal.segment_bytes // _STAGGER_SHARE,
        skips_damage=True,
    ).identified_by(Path(config.wal_dir, LOCK_NAME))


def bootstrap_append(config: Config) -> StorageAppend:
    """Return the initial log entries of a new cluster, each of which adds one founding member.

    All founding members write identical entries, so the entries are treated as committed from the start, as in etcd.
    """
    founders = config.initial_members()
    entries = bootstrap_entries([Member(each.id, each.name, each.peer_urls) for each in founders])
    return StorageAppend(entries, HardState(term=1, vote=0, commit=len(entries)))


class WalActor(Actor):
    """Writes and reads the log for the raft actor, and marks checkpoints for the snapshot actor.

    Invariants:
        - Responses are sent in the same order as the `StorageAppend` messages that carried them, and only after all
          preceding writes are durable.
        - A segment is deleted only if it is covered by a durable checkpoint mark and is not needed by any retained
          checkpoint, snapshot receiver or archive (`log_release`). Damaged segments are deleted sooner
          (`zetcd.actors.repair.log_repair`).
    """

    def __init__(  # noqa: PLR0913 - one each for what it serves
        self,
        mailbox: Mailbox,
        clock: Clock,
        storage: LogStorage,
        config: WalConfig,
        *,
        node_id: NodeID,
        sender: PeerSender,
        release: ReleaseOptions = DEFAULT_RELEASE,
    ) -> None:
        """Take ownership of the recovered log and of the sender used to respond to peers.

        Args:
            mailbox: This actor's mailbox.
            clock: Used for metrics and timers.
            storage: The recovered log.
            config: The write-ahead log limits.
            node_id: This member's id.
            sender: Sends responses to other members.
            release: Controls how much of the log is retained.
        """
        super().__init__(mailbox, clock)
        self._node_id = node_id
        self._sender = sender
        self._peer_urls: dict[NodeID, tuple[str, ...]] = {}
        #: The leaders and candidates that this actor has responded to. It connects only to these members.
        self._response_peers: set[NodeID] = set()
        #: The responses that have not been sent to the raft actor yet.
        self._buffered: list[PeerMessage] = []
        #: The number of batches covered by the buffered responses.
        self._buffered_batches = 0
        self._buffered_entries = 0
        #: The deadline for sending the buffered responses.
        self._notify_at = 0.0
        self._storage = storage
        self._releaser = LogReleaser(storage, release)
        self._releaser.poll_archive(clock.now())
        self._replacement = LogReplacement(storage, self._releaser)
        self._repair = LogRepair(storage, self._releaser, clock.now())
        #: A checkpoint that will be marked as soon as the log reaches its index.
        self._mark: SnapshotMetadata | None = None
        #: The index of the latest checkpoint mark reported to the raft and snapshot actors. The mark is reported again
        #: after a restart.
        self._reported_mark: Index = 0
        self._next_upkeep = 0.0
        self._config = config
        self.messages_per_iteration_max = _MESSAGES_PER_ITERATION_MAX
        self._slow_from = clock.now() + config.test_fdatasync_delay_after
        #: The requests that have not been handled yet, in order of arrival.
        self._pending: deque[StorageAppend | LogRead] = deque()
        self._pressure = DiskPressure()
        self._delay = CommitDelay(config.batch_bytes_max)
        self._fsync_us_last = 0
        self._fsync_us: deque[int] = deque(maxlen=_SAMPLES_MAX)
        self._batch_entries: deque[int] = deque(maxlen=_SAMPLES_MAX)
        self._fsync_seconds = Histogram.of("etcd_disk_wal_fsync_duration_seconds")
        self._write_seconds = Histogram.of("etcd_disk_wal_write_duration_seconds")
        self._entries_of_batches = Histogram.of("zetcd_wal_batch_entries")
        self._sent_bytes: dict[NodeID, int] = {}
        self.parts = Parts(self._own_part(), self._repair.as_part())
        self.is_ready = True

    def neighbour_started(self, neighbour: Address) -> None:
        """Send the log state to a restarted raft actor.

        Pending writes from the previous raft actor can be dropped, because they were never acknowledged.
        """
        if neighbour == RAFT:
            self._pending.clear()
            self._releaser.raft_started()
            self._buffered.clear()
            self._buffered_batches = self._buffered_entries = 0
            try:
                self.mailbox.send(RAFT, self._storage.state())
            except WalCorruption, ReadFailed:
                self._restart_for_recovery()
        elif neighbour == SNAPSHOT:
            self._mark = None
            self._next_upkeep = 0.0

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Handle a request from the raft actor or the snapshot actor."""
        if type(message) is StorageAppend or type(message) is LogRead:
            self._pending.append(message)
        else:
            self.parts.handle(sender, message, now)

    def _own_part(self) -> Part:
        return Part(
            handlers(
                on(LivenessQuery, lambda _: self._reply(LivenessResponse(os.getpid()))),
                on(CheckpointMark, self._on_mark),
                on(CheckpointsKept, lambda kept: self._releaser.set_kept_index(kept.index)),
                on(LogRelease, lambda release: self._releaser.set_raft_index(release.index)),
                on(ReplaceFiles, self._on_replace),
                on(MemberTable, self._on_members),
                on(ClusterVersion, self._follow_version),
                ignored(LeaderInfo),
                ignored(ActorGone),
            )
        )

    def _on_mark(self, mark: CheckpointMark) -> None:
        self._mark = mark.snapshot

    def _on_replace(self, request: ReplaceFiles) -> None:
        # A new segment needs a file descriptor, and the request is repeated.
        if not descriptor_problem() and self._replacement.step(request):
            self.mailbox.send(SNAPSHOT, FilesReplaced(request.index))

    def _on_members(self, table: MemberTable) -> None:
        self._peer_urls = {member.id: member.peer_urls for member in table.members}
        self._connect()

    def advance(self, now: float) -> None:
        """Persist one batch, send its responses, and then serve the reads that were queued with it."""
        if self._is_delaying(now):
            return
        group, reads = self._take_group()
        if self._mark is not None:
            # Write the mark first, so that it depends only on entries that are already durable.
            group = [*self._take_mark(self._mark), *group]
        if group:
            self._commit(group)
        for read in reads:
            self._serve_read(read, now)
        if self._buffered_batches and now >= self._notify_at:
            self._notify_raft()
        if self._storage.snapshot.index > self._reported_mark:
            self._report_mark()
        if self._releaser.is_due and self._releaser.step():
            # Notify the raft actor, so that it does not try to send deleted entries.
            self.mailbox.send(RAFT, self._marked_message())
        if now >= self._next_upkeep:
            self._do_upkeep(now)
            self._report_log_size()
            self._sender.read_events()

    def wait_seconds(self, now: float) -> float:
        """Return how long the loop may sleep, which is 0 while any work is due."""
        if self._is_delaying(now):
            return self._delay.until - now
        if self._pending or self._releaser.is_due:
            return 0.0
        due = (
            min(self._notify_at, self._next_upkeep) if self._buffered_batches else self._next_upkeep
        )
        return min(max(0.0, due - now), super().wait_seconds(now))

    def _is_delaying(self, now: float) -> bool:
        """Return whether the next batch is waiting for the clients that the previous one answered."""
        return (
            now < self._delay.until and not self.is_draining and self._delay.can_wait(self._pending)
        )

    def _take_group(self) -> tuple[list[StorageAppend], list[LogRead]]:
        """Dequeue a batch of appends and any reads interleaved with them. The first append is always included.

        Reads are served after all appends in the batch, so a read may see later writes but never misses earlier ones.
        """
        group: list[StorageAppend] = []
        reads: list[LogRead] = []
        size = 0
        while self._pending:
            message = self._pending[0]
            if type(message) is LogRead:
                reads.append(message)
            elif type(message) is StorageAppend:
                size += sum(len(entry.data) + _ENTRY_OVERHEAD_BYTES for entry in message.entries)
                if group and size > self._config.batch_bytes_max:
                    break
                group.append(message)
            self._pending.popleft()
        return group, reads

    def _commit(self, group: Sequence[StorageAppend]) -> None:
        """Persist ``group`` with one pwrite and one fdatasync, then send its responses."""
        fsync_us = 0
        entries_count = sum(len(append.entries) for append in group)
        began = self.clock.now()
        if self._storage.write(group):
            started = self.clock.now()
            self._write_seconds.observe(started - began)
            delay_seconds = self._test_delay_seconds(started)
            if delay_seconds:
                time.sleep(delay_seconds)
            self._storage.sync()
            ended = self.clock.now()
            fsync_us = int((ended - started) * 1_000_000)
            self._delay.record_sync(group, ended - began, ended)
            self._storage.record_duration(started - began + fsync_us / 1_000_000 - delay_seconds)
            if fsync_us > _SLOW_SYNC_SECONDS * 1_000_000:
                structlog.get_logger().warning(
                    "slow fdatasync",
                    took=duration_text(fsync_us / 1_000_000),
                    expected_duration=duration_text(_SLOW_SYNC_SECONDS),
                )
            self._pressure.record_sync(fsync_us / 1_000_000)
            self._fsync_us.append(fsync_us)
            self._fsync_seconds.observe(fsync_us / 1_000_000)
            self._batch_entries.append(entries_count)
            self._entries_of_batches.observe(entries_count)
        self._fsync_us_last = fsync_us
        self._buffered_entries += entries_count
        if self._release(group):
            self._notify_raft()

    def _test_delay_seconds(self, now: float) -> float:
        """Return the artificial delay to add to this fdatasync. It is nonzero only when testing slow disks."""
        config, delay_ms = self._config, 0
        if now >= self._slow_from:
            delay_ms = config.test_fdatasync_delay_ms
        if config.test_fdatasync_delay_file:
            with contextlib.suppress(FileNotFoundError):
                delay_ms += int(Path(config.test_fdatasync_delay_file).read_text() or "0")
        return delay_ms / 1000

    # --- checkpoints -----------------------------------------------------------------------------

    def _take_mark(self, snapshot: SnapshotMetadata) -> list[StorageAppend]:
        """Return an append that writes the checkpoint mark, provided the log has reached the checkpoint's index.

        The apply actor can be ahead of the log on disk, and the on-disk entry at the checkpoint's index might yet be
        overwritten. In that case, the mark must wait, because writing it allows all earlier entries to be deleted.
        """
        if snapshot.index <= self._storage.snapshot.index:
            self._mark = None
            return []
        if self._storage.term_of(snapshot.index) != snapshot.term:
            return []
        self._mark = None
        return [StorageAppend(snapshot=snapshot)]

    def _report_mark(self) -> None:
        """Report a durable checkpoint mark to the raft and snapshot actors.

        The raft and snapshot actors each reply with the index up to which the log can be deleted.
        """
        self._reported_mark = self._storage.snapshot.index
        self._next_upkeep = 0.0
        for each in (RAFT, SNAPSHOT):
            self.mailbox.send(each, self._marked_message())

    def _marked_message(self) -> CheckpointMarked:
        first_index = max(self._storage.start_index, self._repair.readable_index)
        return CheckpointMarked(self._storage.snapshot, first_index)

    def _step_repair(self, now: float) -> None:
        repair = self._repair
        if repair.step(now):
            self.mailbox.send(RAFT, self._marked_message())
            self._next_report = now
        elif repair.damage is not None:
            self._next_report = now
        if repair.has_lost_entries:
            self._restart_for_recovery()
        for read in repair.waiting_reads():
            self._serve_read(read, now)

    def _restart_for_recovery(self) -> None:
        """Restart this actor and the raft actor, so that recovery can determine how much of the log is valid."""
        self.exit_code = ExitCode.RESTORE
        self.is_running = False

    def _do_upkeep(self, now: float) -> None:
        """Poll the archiver's progress, advance any repair, and pace the background work."""
        self._next_upkeep = now + _UPKEEP_SECONDS
        if problem := descriptor_problem():
            log_shortage("checking the log's files", problem)
            return
        self._releaser.poll_archive(now)
        storage = self._storage
        self._step_repair(now)
        self._pressure.end_period()
        if storage.background is not None:
            storage.background.pause_seconds = self._pressure.pause_seconds
            storage.background.check_reserve()

    def _follow_version(self, version: ClusterVersion) -> None:
        if version.log_version >= LOG_VERSION_CLUSTER:
            self._storage.upgrade()

    def _report_log_size(self) -> None:
        storage = self._storage
        size = LogSize(
            last_index=storage.last_index,
            marked_index=storage.snapshot.index,
            bytes_since_mark=storage.bytes_since_mark,
            checkpoint_floor=self._replacement.checkpoint_floor,
            segments=storage.segment_ends(),
            pause_seconds=self._pressure.pause_seconds,
            repair_index=self._repair.needed_index,
            first_index=storage.first_index,
        )
        self.mailbox.send(SNAPSHOT, size)

    # --- responses -------------------------------------------------------------------------------

    def _release(self, group: Sequence[StorageAppend]) -> bool:
        """Send the responses addressed to peers, and buffer those addressed to the raft actor.

        Return whether the buffered responses must be sent immediately.

        If a write carries a response for a peer, this member is a follower, and its raft actor only needs the
        acknowledgment for bookkeeping. All other writes are urgent, because a leader or candidate cannot count itself
        toward the quorum until its own write is acknowledged.
        """
        is_urgent = False
        # Checkpoint marks are not acknowledged here, because the raft actor may not have started yet.
        requested = [append for append in group if append.responses]
        if not requested:
            return False
        if not self._buffered_batches:
            self._notify_at = self.clock.now() + _BUFFERED_SECONDS
        for append in requested:
            is_sent = False
            for response in append.responses:
                if response.to != self._node_id and self._send_to_peer(response):
                    is_sent = True
                else:
                    self._buffered.append(response)
            is_urgent = is_urgent or not is_sent
        self._buffered_batches += 1
        return is_urgent or self._buffered_batches >= _BUFFERED_BATCHES_MAX

    def _connect(self) -> None:
        self._response_peers &= set(self._peer_urls)
        self._sender.set_peers(
            {each: self._peer_urls[each] for each in sorted(self._response_peers)}
        )

    def _send_to_peer(self, response: PeerMessage) -> bool:
        """Send a response to a peer.

        Return False if there is no connection, in which case the raft actor must send the response.
        """
        if response.to not in self._response_peers:
            self._response_peers.add(response.to)
            self._connect()
        body = encode(response)
        is_sent = self._sender.send(response.to, body)
        if is_sent:
            self._sent_bytes[response.to] = self._sent_bytes.get(response.to, 0) + len(body)
        return is_sent

    def _notify_raft(self) -> None:
        """Send the buffered responses to the raft actor."""
        self._reply(Appended(tuple(self._buffered), self._fsync_us_last, self._buffered_entries))
        self._buffered = []
        self._buffered_batches = self._buffered_entries = 0

    def _serve_read(self, read: LogRead, now: float) -> None:
        response = self._repair.read(read, min(read.bytes_max, self._config.read_bytes_max), now)
        if response is not None:
            if read.low < self._repair.readable_index:
                self.mailbox.send(RAFT, self._marked_message())
            self._reply(response)

    def _reply(self, message: Appended | LogReadResp | LivenessResponse) -> None:
        sent = self.mailbox.send(RAFT, message)
        assert sent, "failed to send a response to the raft actor"

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Finish the pending writes, then stop."""
        self.is_draining = True
        while self._pending:
            self.advance(now)
        if self._buffered_batches:
            self._notify_raft()
        self.stop()

    def close(self) -> None:
        """Close the log without writing to it, since this method is also called after a failure."""
        self._storage.close()
        self._sender.close()

    def metrics(self) -> tuple[MetricSample, ...]:
        lag = self._releaser.archive_lag
        return (
            *(() if lag is None else (sample("zetcd_archive_lag_seconds", lag),)),
            histogram_sample("etcd_disk_wal_fsync_duration_seconds", self._fsync_seconds),
            histogram_sample("etcd_disk_wal_write_duration_seconds", self._write_seconds),
            histogram_sample("zetcd_wal_batch_entries", self._entries_of_batches),
            sample("etcd_disk_wal_write_bytes_total", self._storage.written_bytes),
            *(
                sample("etcd_network_peer_sent_bytes_total", count, f"{node_id:x}")
                for node_id, count in self._sent_bytes.items()
            ),
        )

    def state(self) -> WalActorState:
        return WalActorState(
            first_index=self._storage.first_index,
            last_index=self._storage.last_index,
            marked_index=self._storage.snapshot.index,
            archive=self._releaser.archive_progress(),
            damage=self._repair.damage,
            fsync_count=sum(self._fsync_seconds.counts),
            fsync_seconds=self._fsync_seconds.sum,
        )

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the log size and statistics on recent fdatasync calls."""
        storage = self._storage
        times = sorted(self._fsync_us) or [0]
        sizes = self._batch_entries or [0]
        return facts_of(
            self.state(),
            ("batch_entries_mean", f"{sum(sizes) / len(sizes):.1f}"),
            ("fsync_us_max", str(times[-1])),
            ("fsync_us_p50", str(times[len(times) // 2])),
            ("fsync_us_p99", str(times[len(times) * 99 // 100])),
            ("log_bytes", str(storage.log_bytes)),
            ("pending", str(len(self._pending))),
            ("release_index", str(self._releaser.index)),
            ("segments", str(storage.segments_count)),
        )
