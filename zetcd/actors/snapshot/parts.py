"""Connects each job in the snapshot actor to the store and to the messages that the job handles."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Final

from zetcd.actors.actor import APPLY, RAFT, WAL
from zetcd.actors.parts import Part, handlers, ignored, on, on_timed, on_timed_from
from zetcd.actors.repair.divergence_check import DivergenceCheck
from zetcd.actors.repair.scrubber import Scrubber
from zetcd.actors.run import ActorContext
from zetcd.actors.snapshot.auto_compaction import AutoCompaction
from zetcd.actors.snapshot.checkpointer import Checkpointer
from zetcd.actors.snapshot.client_snapshots import Backups
from zetcd.actors.snapshot.replaced_stores import ReplacedStores
from zetcd.actors.snapshot.space_watch import SpaceMonitor
from zetcd.actors.snapshot.store_view import StoreView
from zetcd.actors.snapshot.transfer import SnapshotTransfer
from zetcd.common.presence import matching
from zetcd.common.scalars import Revision
from zetcd.config import Config
from zetcd.core.checkpoint.checkpoint_format import INCOMING_PREFIX
from zetcd.messages.cluster import AlarmRequest
from zetcd.messages.damage import CheckpointNeeded
from zetcd.messages.digest import DigestResult
from zetcd.messages.node import (
    HashQuery,
    HashReply,
    LeaderInfo,
    MemberTable,
    SnapshotDrop,
    SnapshotRead,
    StoreReplaced,
)
from zetcd.messages.snapshot import (
    CheckpointMarked,
    FilesReplaced,
    HistoryHold,
    LogSize,
    ReplaceFiles,
    SnapshotFetch,
    SnapshotFrame,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.damaged_files import set_aside_in
from zetcd.runtime.files.gradual_removal import GradualFileSystem
from zetcd.runtime.files.write_behind import Sweep
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.peers.snapshot_lanes import SnapshotLanes
from zetcd.telemetry.metrics import histogram_sample, sample

_ABORTED_METRIC: Final = "zetcd_copies_given_up_total"


def comparison_part(check: DivergenceCheck, store: StoreView) -> Part:
    """Return the actor part that compares this member's store with those of the other members."""

    def on_members(sender: Address, _table: MemberTable, now: float) -> None:
        if sender != RAFT:
            check.members_changed(now)

    return Part(
        handlers(
            on_timed(LeaderInfo, check.leader_info),
            on_timed(HashQuery, check.query),
            on_timed(HashReply, check.handle_response),
            on(DigestResult, check.result),
            on_timed_from(MemberTable, on_members),
        ),
        advance=lambda now: check.advance(store.backend, now),
        wake_at=check.wake_at,
        metrics=check.metrics,
        facts=check.facts,
    )


def compaction_part(setting: ActorContext, store: StoreView) -> Part:
    """Return the actor part that proposes automatic compactions."""
    mailbox = setting.mailbox
    compaction = AutoCompaction(
        setting.config,
        mailbox.incarnation,
        now=setting.clock.now(),
        send_to_raft=partial(mailbox.send, RAFT),
    )
    return Part(
        handlers(on(LeaderInfo, compaction.leader_info)),
        advance=lambda now: compaction.advance(store.backend, now),
        wake_at=compaction.wake_at,
        facts=compaction.facts,
    )


def quota_part(space: SpaceMonitor, store: StoreView) -> Part:
    """Return the actor part that forecasts when the store will be full and clears the NOSPACE alarm."""
    return Part(
        handlers(on(AlarmRequest, space.disarm)),
        advance=lambda now: space.advance(store.backend, now),
        wake_at=space.wake_at,
        metrics=space.metrics,
    )


def checkpoint_part(checkpointer: Checkpointer, store: StoreView) -> Part:
    """Return the actor part that creates checkpoints and asks the wal actor to mark them in the log."""

    def on_wanted(wanted: CheckpointNeeded) -> None:
        if wanted.is_optional:
            checkpointer.follow_advice(wanted.index)
        else:
            checkpointer.peer_needed_index = wanted.index

    def started(neighbour: Address) -> None:
        if neighbour == WAL:
            checkpointer.wal_started()
        elif neighbour == RAFT:
            checkpointer.raft_started()

    store.before_close.append(checkpointer.before_store_close)
    return Part(
        handlers(
            on(LogSize, checkpointer.log_size),
            on(CheckpointMarked, checkpointer.marked),
            on(CheckpointNeeded, on_wanted),
        ),
        neighbour_started=started,
        advance=lambda now: checkpointer.advance(store.source, now),
        wake_at=checkpointer.wake_at,
        metrics=lambda: (
            histogram_sample(
                "etcd_debugging_snap_save_total_duration_seconds", checkpointer.seconds
            ),
            sample(_ABORTED_METRIC, checkpointer.failed_count, "checkpoint"),
        ),
        facts=checkpointer.facts,
        close=checkpointer.close,
    )


def old_files_part(config: Config, mailbox: Mailbox) -> Part:
    """Return the actor part that relays `ReplaceFiles`, and adds the files that nothing replaces to the answer."""

    def on_replaced(replaced: FilesReplaced) -> None:
        paths = set[Path]()
        for directory, find in (
            (config.data_dir, set_aside_in),
            (config.wal_dir, set_aside_in),
            (config.snapshot_dir(), partial(matching, pattern=f"{INCOMING_PREFIX}*")),
        ):
            try:
                paths.update(find(Path(directory)))
            except OSError as error:
                # A directory that cannot be listed may hold such files too.
                paths.add(Path(error.filename or directory))
        mailbox.send(APPLY, FilesReplaced(replaced.index, tuple(sorted(map(str, paths)))))

    return Part(
        handlers(on(ReplaceFiles, partial(mailbox.send, WAL)), on(FilesReplaced, on_replaced))
    )


def client_snapshot_part(snapshots: Backups, store: StoreView, clock: Clock) -> Part:
    """Return the actor part that creates snapshots for clients."""
    store.before_close.append(lambda: snapshots.store_closed(clock.now()))
    return Part(
        handlers(
            on_timed_from(SnapshotRead, snapshots.read), on_timed_from(SnapshotDrop, snapshots.drop)
        ),
        neighbour_started=snapshots.forget,
        advance=lambda now: snapshots.advance(store.source, now),
        wake_at=snapshots.wake_at,
        metrics=lambda: (sample(_ABORTED_METRIC, snapshots.failed_count, "client snapshot"),),
        facts=snapshots.facts,
        close=snapshots.close,
    )


def history_hold_part(mailbox: Mailbox, *readers: Checkpointer | Backups) -> Part:
    """Return the actor part that tells the apply actor not to compact revisions that are still being read."""
    held: Revision | None = None

    def started(neighbour: Address) -> None:
        nonlocal held
        if neighbour == APPLY:
            held = None

    def advance(_now: float) -> None:
        nonlocal held
        histories = [each.history for each in readers]
        revision = min((each.state.compact_revision for each in histories if each), default=None)
        if revision != held and mailbox.send(APPLY, HistoryHold(revision)):
            held = revision

    return Part(neighbour_started=started, advance=advance)


def transfer_part(transfer: SnapshotTransfer) -> Part:
    """Return the actor part that sends checkpoints to peers and fetches them from the leader."""
    return Part(
        handlers(on_timed(SnapshotFetch, lambda fetch, now: transfer.fetch(fetch.offer, now))),
        neighbour_started=lambda each: transfer.raft_started() if each == RAFT else None,
        advance=transfer.advance,
        wake_at=transfer.wake_at,
        metrics=lambda: (sample(_ABORTED_METRIC, transfer.failed_count, "received snapshot"),),
        facts=transfer.facts,
        close=transfer.close,
    )


def lanes_part(lanes: SnapshotLanes | None) -> Part:
    """Return the actor part that routes snapshot transfers through the peer port."""
    if lanes is None:
        return Part(handlers(ignored(SnapshotFrame)))

    def on_members(sender: Address, table: MemberTable, _now: float) -> None:
        if sender == RAFT:
            lanes.set_members(table)

    return Part(
        handlers(on(SnapshotFrame, lanes.enqueue), on_timed_from(MemberTable, on_members)),
        close=lanes.close,
    )


def disk_parts(directory: Path, removals: GradualFileSystem) -> list[Part]:
    """Return the actor parts that delete old stores, reclaim disk space and flush the store's dirty pages."""
    replaced, sweep = ReplacedStores(directory, removals), Sweep(directory / TABLES_NAME)
    pause_seconds = 0.0

    def on_log_size(size: LogSize) -> None:
        nonlocal pause_seconds
        pause_seconds = size.pause_seconds

    return [
        Part(
            handlers(on_timed(StoreReplaced, lambda _message, now: replaced.store_replaced(now))),
            advance=replaced.advance,
            wake_at=replaced.wake_at,
        ),
        Part(
            handlers(on(LogSize, on_log_size)),
            advance=lambda now: removals.advance(now, pause_seconds),
            wake_at=removals.wake_at,
        ),
        Part(advance=sweep.advance, wake_at=sweep.wake_at),
    ]


def scrubber_part(scrubber: Scrubber, store: StoreView, clock: Clock) -> Part:
    """Return the actor part that scans the store, the checkpoints and the log for damage."""

    def started(neighbour: Address) -> None:
        if neighbour == WAL:
            scrubber.log_size(None, clock.now())

    def advance(now: float) -> None:
        scrubber.set_store(store.backend, now)
        scrubber.advance(now)

    return Part(
        handlers(on_timed(LogSize, scrubber.log_size)),
        neighbour_started=started,
        advance=advance,
        wake_at=scrubber.wake_at,
        metrics=scrubber.metrics,
        close=scrubber.close,
    )
