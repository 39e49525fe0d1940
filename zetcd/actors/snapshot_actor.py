"""Handles checkpoints, snapshots and store comparisons, keeping this bulk work off the request path.

The snapshot actor also runs automatic compaction and forecasts when the store will be full. It has read-only access to
the store; all writes are made by the apply actor. Work is split into short slices, so that messages can be handled in
between. Like the wal actor, it is allowed to block on disk I/O.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from random import Random
from typing import Final

from zetcd.actors.actor import APPLY, RAFT, SUPERVISOR, WAL, Actor, gateway_addresses
from zetcd.actors.parts import Part, Parts, handlers, ignored
from zetcd.actors.repair.divergence_check import DivergenceCheck
from zetcd.actors.repair.scrubber import Scrubber
from zetcd.actors.repair.suspect_log import SuspectLog
from zetcd.actors.run import ActorContext
from zetcd.actors.snapshot import parts
from zetcd.actors.snapshot.checkpointer import PAUSES, Checkpointer, CheckpointPauses
from zetcd.actors.snapshot.client_snapshots import Backups
from zetcd.actors.snapshot.space_watch import SpaceMonitor
from zetcd.actors.snapshot.store_view import OpenedStore, StoreView
from zetcd.actors.snapshot.transfer import SnapshotTransfer, listen_url
from zetcd.common.keys.encryption import read_keys
from zetcd.config import Config
from zetcd.errors import NotCapable
from zetcd.messages.cluster import AlarmRequest
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.damage import CheckpointNeeded, DamageFound
from zetcd.messages.damage import Part as DamagedPart
from zetcd.messages.digest import DigestResult
from zetcd.messages.node import (
    ActorGone,
    HashQuery,
    HashReply,
    Hello,
    LeaderInfo,
    MemberTable,
    ProposeRefused,
    Shutdown,
    SnapshotDrop,
    SnapshotRead,
    StoreReplaced,
)
from zetcd.messages.snapshot import (
    CheckpointMarked,
    FilesReplaced,
    LogSize,
    ReplaceFiles,
    SnapshotFetch,
    SnapshotFrame,
)
from zetcd.messages.state import SnapshotActorState
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.gradual_removal import GradualFileSystem
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.runtime.lmdb.member_store import open_member_store
from zetcd.runtime.lmdb.placement import placement_of
from zetcd.runtime.mailbox import Address
from zetcd.runtime.peers.routes import PeerRoutes
from zetcd.runtime.peers.snapshot_lanes import LaneFetcher, LaneListener, SnapshotLanes
from zetcd.runtime.peers.snapshot_socket import (
    SnapshotFetcher,
    SnapshotListener,
    ZmqSnapshotFetcher,
    ZmqSnapshotListener,
)
from zetcd.runtime.sockets.inlet import Pollable

_Inbox = (
    Hello
    | Shutdown
    | ActorGone
    | LeaderInfo
    | MemberTable
    | HashQuery
    | HashReply
    | DigestResult
    | ProposeRefused
    | LogSize
    | CheckpointNeeded
    | CheckpointMarked
    | ReplaceFiles
    | FilesReplaced
    | SnapshotFetch
    | SnapshotRead
    | SnapshotDrop
    | SnapshotFrame
    | StoreReplaced
    | AlarmRequest
)
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the snapshot actor talks to."""
    return (SUPERVISOR, RAFT, WAL, APPLY, *gateway_addresses(config))


class SnapshotActor(Actor):
    """Runs the jobs in `zetcd.actors.snapshot`, such as checkpoints, transfers, comparisons and scrubbing."""

    def __init__(  # noqa: PLR0913 - one each for what it uses
        self,
        setting: ActorContext,
        rng: Random,
        files: CheckpointFiles,
        *,
        open_store: Callable[[], OpenedStore | None],
        listener: SnapshotListener,
        fetcher: SnapshotFetcher,
        lanes: SnapshotLanes | None = None,
        pauses: CheckpointPauses = PAUSES,
        removals: GradualFileSystem | None = None,
        is_scrubbing: bool = False,
    ) -> None:
        """Initialize the actor without opening the store, since the apply actor may be about to rebuild it.

        Args:
            setting: The actor's configuration and resources.
            rng: Used to add jitter to the store comparison schedule.
            files: The checkpoint files.
            open_store: Opens the store, or returns None if it does not exist yet.
            listener: Receives checkpoint requests from peers.
            fetcher: Fetches checkpoints from peers.
            lanes: The peer port connections used by the listener and the fetcher.
            pauses: The checkpointer's polling and retry intervals.
            removals: The file system used by ``files``, if it frees disk blocks gradually.
            is_scrubbing: Whether to scan the member's files for damage.
        """
        super().__init__(setting.mailbox, setting.clock)
        config = setting.config
        clock = setting.clock
        incarnation = setting.mailbox.incarnation
        to_raft = partial(self.mailbox.send, RAFT)
        self._checkpointer = Checkpointer(
            config,
            files,
            clock=clock,
            send_to_wal=lambda message: self.mailbox.send(WAL, message),
            send_to_raft=to_raft,
            report_damage=self.report_damage,
            pauses=pauses,
        )
        self._transfer = SnapshotTransfer(
            config,
            files,
            clock=clock,
            listener=listener,
            fetcher=fetcher,
            send_to_raft=to_raft,
            on_damaged=self._checkpointer.record_damaged,
        )
        self._backups = Backups(
            files,
            clock=clock,
            first_id=incarnation << 16,
            write_bytes_per_second=config.snapshot.write_bytes_per_second,
            send=self.mailbox.send,
            placement=placement_of(config),
        )
        self._scrubber = Scrubber(
            config, files, clock=clock, report=self._on_scrub_damage, is_on=is_scrubbing
        )
        self._suspect_log = SuspectLog(config, files.filesystem, partial(self.mailbox.send, WAL))
        self._check = self._comparison(setting, rng, files)
        self._space = SpaceMonitor(config, incarnation, clock=clock, send_to_raft=to_raft)
        self.parts = self._list_parts(
            setting, StoreView(open_store), lanes, removals or GradualFileSystem()
        )
        self.is_ready = True

    def _on_scrub_damage(self, damage: DamageFound) -> None:
        if damage.part is DamagedPart.CHECKPOINT:
            self._checkpointer.mark_missing(damage.file)
        self.mailbox.send(WAL if damage.part is DamagedPart.LOG else SUPERVISOR, damage)

    def _comparison(
        self, setting: ActorContext, rng: Random, files: CheckpointFiles
    ) -> DivergenceCheck:
        return DivergenceCheck(
            setting.config,
            self.mailbox.incarnation,
            files,
            clock=self.clock,
            rng=rng,
            send_to_raft=partial(self.mailbox.send, RAFT),
            send_to_apply=partial(self.mailbox.send, APPLY),
            report_damage=self.report_damage,
            on_result=self._suspect_log.record_result,
        )

    def _list_parts(
        self,
        setting: ActorContext,
        store: StoreView,
        lanes: SnapshotLanes | None,
        removals: GradualFileSystem,
    ) -> Parts:
        return Parts(
            parts.comparison_part(self._check, store),
            self._suspect_log.as_part(),
            parts.compaction_part(setting, store),
            parts.quota_part(self._space, store),
            parts.checkpoint_part(self._checkpointer, store),
            parts.old_files_part(setting.config, self.mailbox),
            parts.client_snapshot_part(self._backups, store, self.clock),
            parts.history_hold_part(self.mailbox, self._checkpointer, self._backups),
            parts.transfer_part(self._transfer),
            parts.lanes_part(lanes),
            *parts.disk_parts(Path(setting.config.disk_store_dir()), removals),
            parts.scrubber_part(self._scrubber, store, self.clock),
            # List the store after the parts that read from it, so that it is closed last.
            store.as_part(),
            # These messages can be ignored, because each part retries its own lost proposals.
            Part(handlers(ignored(ActorGone), ignored(ProposeRefused))),
        )

    def wait_seconds(self, now: float) -> float:
        return max(0.0, self.parts.wake_at() - now)

    def state(self) -> SnapshotActorState:
        return SnapshotActorState(
            self._check.passed_time,
            self._scrubber.intact_times(),
            self._space.growth(),
            self._scrubber.store_progress(),
            is_copy=self._check.is_copy,
        )


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Delete any partial files left by a previous process, and build the actor."""
    config = setting.config
    filesystem = GradualFileSystem()
    files = CheckpointFiles(filesystem, config.snapshot_dir(), config.cluster_id())
    files.history_id = lambda: read_history(filesystem, config.wal_dir).id
    files.prepare()
    rng = Random()  # noqa: S311 - spreads comparisons in time, protects no secret
    routes = PeerRoutes.of(config)
    fetcher = ZmqSnapshotFetcher(setting.context, config.snapshot.chunk_bytes, routes)
    lanes = SnapshotLanes(
        setting.context, cluster_id=config.cluster_id(), node_id=config.member_id(), routes=routes
    )
    # With TLS, snapshots always use the peer port.
    url = listen_url(config)
    has_chosen_port = bool(config.snapshot.port) or url.startswith("ipc:")
    listener = ZmqSnapshotListener(setting.context, (url,) if has_chosen_port else (), routes)

    keys = read_keys(config.encryption_key_file)

    def open_store() -> OpenedStore | None:
        map_bytes = config.map_bytes()
        try:
            backend = open_member_store(config, keys, readonly=True)
        except NotCapable:
            return None
        return OpenedStore(backend, LmdbSource(backend, map_bytes=map_bytes), backend.close)

    actor = SnapshotActor(
        setting,
        rng,
        files,
        open_store=open_store,
        listener=LaneListener(lanes, listener),
        fetcher=LaneFetcher(lanes, fetcher),
        lanes=lanes,
        removals=filesystem,
        is_scrubbing=True,
    )
    return actor, (listener, fetcher)
