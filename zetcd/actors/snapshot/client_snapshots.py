"""Creates snapshots requested by clients, and keeps a compressed copy of each while it is being downloaded.

    SnapshotRead ──► export as etcd's buckets, one slice per turn ──► expand and hash a part ──► SnapshotPart ...

This module is part of the snapshot actor. Like the checkpointer, it reads the store with `zetcd.core.mvcc.history`,
which verifies the data. Copies are created one at a time, and a finished copy does not need the store. It is kept until
the client has downloaded all of it, has ended its call or has been idle for too long. The copies stay in memory as far
as their budget allows, so that they do not compete with the log for the disk.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass, field
from typing import Final

import structlog

from zetcd.actors.cpu_pressure import CpuPressure
from zetcd.actors.snapshot.checkpointer import WAITING_SECONDS
from zetcd.actors.snapshot.snapshot_memory import SnapshotMemory
from zetcd.common.scalars import Index
from zetcd.core.checkpoint.checkpoint_format import PARTIAL_SUFFIX
from zetcd.core.etcd_snapshot import Export
from zetcd.core.etcd_snapshot.buckets import DIGEST_BYTES
from zetcd.core.etcd_snapshot.compressed_copy import CompressedCopy
from zetcd.core.mvcc.history import HistoryReader
from zetcd.core.mvcc.state import load_consistent_index, load_state
from zetcd.errors import Compacted
from zetcd.messages.node import SnapshotDrop, SnapshotPart, SnapshotRead
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.checkpoint_tables import CheckpointSource
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.secret_file import SecretFile
from zetcd.runtime.files.spill_file import SpillFile
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.placement import Placement
from zetcd.runtime.mailbox import Address
from zetcd.telemetry.progress import ProgressLog

#: The size of each part of a snapshot download. This is also how much data a gateway buffers for a slow client.
PART_BYTES: Final = 256 * 1024
#: The maximum number of snapshot files that can exist at once. Each copy can be as large as the store.
BACKUPS_MAX: Final = 4
#: A snapshot file is deleted if the client does not read from it for this long.
IDLE_SECONDS_MAX: Final = 60.0
#: How long a request waits for the store to become available. The store file is replaced at startup, during format
#: conversion and during defragmentation.
STORE_SECONDS_MAX: Final = 5.0
#: The number of record bytes processed per step. A step of this size takes about a millisecond.
_STEP_BYTES: Final = 256 * 1024
#: The maximum time by which a pause can overrun, because actors sleep in whole milliseconds. The extra time is deducted
#: from the next pause.
_LATE_SECONDS: Final = 0.001
#: The fractions of a client's timeout that may pass before its file is started, and while the file is written. The rest
#: is left for the download.
_START_SHARE: Final = 0.1
_WRITE_SHARE: Final = 0.5
_GONE: Final = "the requested snapshot is no longer available"


@dataclass(slots=True)
class _Backup:
    """A snapshot file and the client that is downloading it."""

    id: int
    reader: Address
    #: The request that asked for the snapshot, or that resumed its download.
    first: SnapshotRead
    used_at: float
    #: The throttling deadline. If this snapshot is still unfinished at that time, all snapshots run unthrottled until
    #: it completes.
    pause_until: float
    requested_at: float
    #: Whether the file has stopped waiting for the disk, because a client would otherwise time out.
    is_urgent: bool = False
    #: Whether the client's native session has ended. The client may still continue in a new one.
    is_suspended: bool = False
    #: The generator that builds the file, or None while the request is waiting for the store. While waiting,
    #: ``used_at`` is the time at which the wait began.
    steps: Generator[None] | None = None
    stored: SpillFile | None = None
    #: The content of ``stored``, which is encrypted if the store is.
    file: CompressedCopy | None = None
    #: The size of the file including its digest, or 0 until the file is complete.
    total_bytes: int = 0
    #: The digest of the first ``hashed_bytes``, and the last part of those.
    digest: hashlib._Hash = field(default_factory=hashlib.sha256)
    hashed_bytes: int = 0
    hashed_part: bytes = b""
    #: Requests that are waiting for the file to be finished, or to be hashed up to the end of their part.
    waiting: list[SnapshotRead] = field(default_factory=list)
    #: The history reader. Set only while the store is being read.
    history: HistoryReader | None = None
    #: Why the finished file was lost. The client learns this when it requests the next part.
    failure: str | OSError = ""

    @property
    def memory_bytes(self) -> int:
        return 0 if self.stored is None else self.stored.memory_bytes

    def is_late(self, now: float) -> bool:
        """Return whether the file is behind the schedule that the client's timeout sets, until that timeout expires."""
        done, total = self.history.progress if self.history else (int(self.file is not None), 1)
        share = _START_SHARE + _WRITE_SHARE * done / max(1, total)
        return share < (now - self.requested_at) / (self.first.timeout_seconds or float("inf")) < 1

    def is_hashed(self, end: int) -> bool:
        return self.hashed_bytes >= min(end, self.total_bytes - DIGEST_BYTES)

    def hash_part(self) -> None:
        self.hashed_part = self._expand(self.hashed_bytes)
        self.digest.update(self.hashed_part)
        self.hashed_bytes += len(self.hashed_part)

    def part_at(self, offset: int) -> bytes:
        """Return a part of the file, which must be hashed up to the end of that part."""
        is_latest = offset == self.hashed_bytes - len(self.hashed_part)
        blob = self.hashed_part if is_latest else self._expand(offset)
        in_digest = max(0, offset + DIGEST_BYTES - self.total_bytes)
        return blob + self.digest.digest()[in_digest:][: PART_BYTES - len(blob)]

    def _expand(self, offset: int) -> bytes:
        assert self.file is not None, "a finished snapshot must have a copy"
        return self.file.pread(min(PART_BYTES, self.total_bytes - DIGEST_BYTES - offset), offset)


def _index_of(source: CheckpointSource) -> Index:
    with source.read() as transaction:
        return load_consistent_index(transaction)


def _slices(
    history: HistoryReader, source: CheckpointSource
) -> Iterator[list[tuple[bytes, bytes]]]:
    while not history.is_done:
        with source.read() as transaction:
            records = history.step(transaction, _STEP_BYTES)
        yield records


class Backups:
    """Manages the snapshots that clients are downloading from this member."""

    def __init__(
        self,
        files: CheckpointFiles,
        *,
        clock: Clock,
        first_id: int,
        write_bytes_per_second: int,
        send: Callable[[Address, SnapshotPart], bool],
        placement: Placement | None = None,
    ) -> None:
        """The caller must first remove any snapshot files that an earlier process left behind.

        Args:
            files: The checkpoint files. Snapshots that do not fit in memory spill into the same directory.
            clock: Used to time the slices and to measure CPU pressure.
            first_id: The initial snapshot id. Must be greater than any id used by a previous process.
            write_bytes_per_second: The rate at which each file is flushed to disk.
            send: Sends a message to a gateway.
            placement: The placement of the store, which determines how much memory snapshots may use.
        """
        self._files = files
        self._memory = SnapshotMemory(placement)
        self._clock = clock
        self._cpu_pressure = CpuPressure(clock)
        self._next_slice = 0.0
        self._last_id = first_id
        self._write_bytes_per_second = write_bytes_per_second
        self._send = send
        self._backups: dict[int, _Backup] = {}
        self._created_count = 0
        self._progress = ProgressLog(clock.now)
        #: The number of snapshots that were abandoned for lack of disk space, of memory or of a store.
        self.failed_count = 0
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def history(self) -> HistoryReader | None:
        """The active history reader, if any. The revisions that it is reading must not be compacted yet."""
        return next((each.history for each in self._backups.values() if each.history), None)

    # --- requests -----------------------------------------------------------------------------------

    def read(self, sender: Address, request: SnapshotRead, now: float) -> None:
        """Queue a request for a part of a snapshot. The first response is delayed until the copy is complete."""
        if not request.snapshot_id:
            self._begin(sender, request, now)
            return
        backup = self._backups.get(request.snapshot_id)
        # An id is issued with the first part, so nobody can know that of an unfinished file.
        if backup is None or backup.reader != sender or not backup.total_bytes:
            self._refuse(sender, request, _GONE)
            return
        if backup.is_suspended:
            backup.first, backup.is_suspended = request, False
        backup.used_at = now
        backup.waiting.append(request)
        if backup.failure:
            self._remove(backup, backup.failure)
        elif not 0 <= request.offset < backup.total_bytes:
            self._remove(backup, f"offset {request.offset} is beyond the end of the snapshot")

    def _begin(self, sender: Address, request: SnapshotRead, now: float) -> None:
        suspended = [each for each in self._backups.values() if each.is_suspended]
        if len(self._backups) >= BACKUPS_MAX and suspended:
            self._remove(min(suspended, key=lambda each: each.used_at), _GONE)
        if len(self._backups) >= BACKUPS_MAX:
            self._refuse(sender, request, f"{BACKUPS_MAX} snapshots are already being saved")
            return
        if request.unconfirmed_index:
            self._log.warning(
                "this snapshot may lack acknowledged writes: there is no leader to commit the end of the log",
                last_index=request.unconfirmed_index,
                mend="stop the member and use zetcdutl export, which includes the whole log",
            )
        self._last_id += 1
        self._backups[self._last_id] = _Backup(
            self._last_id,
            sender,
            request,
            used_at=now,
            pause_until=now + request.throttle_seconds,
            requested_at=now,
            waiting=[request],
        )

    def forget(self, reader: Address) -> None:
        """Delete the snapshots that a gateway was reading when it exited."""
        for backup in [each for each in self._backups.values() if each.reader == reader]:
            self._remove(backup)

    def drop(self, sender: Address, ended: SnapshotDrop, _now: float) -> None:
        """Delete the snapshots of a call that has ended, except those that a native client can resume."""
        for backup in [each for each in self._backups.values() if each.reader == sender]:
            first = backup.first
            if first.call == ended.call and ended.client_request_id in (0, first.client_request_id):
                backup.is_suspended = ended.can_resume and backup.total_bytes > 0
                if not backup.is_suspended:
                    self._remove(backup, _GONE)

    def store_closed(self, now: float) -> None:
        """Reset any unfinished snapshots, so that they start over once the store is reopened."""
        for backup in self._backups.values():
            if not backup.total_bytes and backup.steps is not None:
                self._reset(backup)
                backup.used_at = now

    # --- event loop ---------------------------------------------------------------------------------

    def advance(self, source: CheckpointSource | None, now: float) -> None:
        """Send the requested parts, and write the next slice of the oldest unfinished copy."""
        for backup in [each for each in self._backups.values() if each.total_bytes]:
            if now >= backup.used_at + IDLE_SECONDS_MAX:
                self._remove(backup, _GONE)
            elif backup.waiting:
                self._serve(backup)
        self._give_back_memory(now)
        making = next((each for each in self._backups.values() if not each.total_bytes), None)
        if making is None or now < self._next_slice:
            return
        # The store may have been replaced after the gateway checked that this member can serve requests.
        needed_index = making.first.needed_index
        if making.steps is None and source is not None and _index_of(source) >= needed_index:
            making.steps = self._write_file(making, source)
        if making.steps is not None:
            self._step(making, making.steps, now)
        elif now >= making.used_at + STORE_SECONDS_MAX:
            self._abort(making, "the store is not ready yet")
        else:
            self._next_slice = now + WAITING_SECONDS

    def _memory_bytes(self) -> int:
        return sum(each.memory_bytes for each in self._backups.values())

    def _give_back_memory(self, now: float) -> None:
        """Move one slice to the disk if the snapshots exceed their memory budget."""
        for backup in list(self._backups.values()):
            if backup.stored is not None and backup.stored.failure:
                self._abort(backup, backup.stored.failure)
        used = self._memory_bytes()
        if used and self._memory.room_bytes(used, now) < 0:
            largest = max(self._backups.values(), key=lambda each: each.memory_bytes)
            assert largest.stored is not None, "only a file uses memory"
            self._memory.next_measure = now
            try:
                largest.stored.spill()
            except OSError as error:
                self._abort(largest, error)

    def _step(self, making: _Backup, steps: Iterator[None], now: float) -> None:
        began = self._clock.cpu_seconds()
        try:
            next(steps)
            if making.stored is not None and making.stored.writes is not None:
                making.is_urgent |= any(each.is_late(now) for each in self._backups.values())
                making.stored.writes.advance(self._clock.now(), is_urgent=making.is_urgent)
        except StopIteration:
            making.used_at = now
        except OSError as error:
            self._abort(making, error)
        else:
            seconds = (self._clock.cpu_seconds() - began) * (1 + self._pause_ratio(making, now))
            if making.history is not None and making.history.is_waiting:
                seconds = WAITING_SECONDS
            self._next_slice = max(self._next_slice, now - _LATE_SECONDS) + seconds

    def _pause_ratio(self, making: _Backup, now: float) -> float:
        """Return how many seconds to pause for each second of work."""
        if any(now >= each.pause_until for each in self._backups.values() if not each.total_bytes):
            return 0.0
        if making.history is not None and making.history.delays_compaction:
            return 0.0
        return self._cpu_pressure.pause_ratio()

    def wake_at(self) -> float:
        times = [
            each.used_at + (0 if each.waiting else IDLE_SECONDS_MAX)
            if each.total_bytes
            else self._next_slice
            for each in self._backups.values()
        ]
        return min([*times, self._memory.next_measure if self._memory_bytes() else float("inf")])

    def _write_file(self, backup: _Backup, source: CheckpointSource) -> Generator[None]:
        """Make the compressed copy, and release the store's history."""
        size = 0
        while not size:
            try:
                size = yield from self._export(backup, source)
            except Compacted:
                self._remove_file(backup)
        backup.history = None
        backup.total_bytes = size + DIGEST_BYTES
        self._created_count += 1
        self._log.info(
            "created a snapshot for a client",
            bytes=backup.total_bytes,
            memory_bytes=backup.memory_bytes,
        )

    def _export(self, backup: _Backup, source: CheckpointSource) -> Generator[None, None, int]:
        """Export the store in etcd's bucket format and return the size. See `HistoryReader.step` for exceptions."""
        name = f"backup-{backup.id}-snapshot{PARTIAL_SUFFIX}"
        stored = backup.stored = SpillFile(
            self._files, name, self._write_bytes_per_second, self._memory.must_discard
        )
        store_bytes = source.size().used_bytes
        self._memory.set_store_bytes(store_bytes)
        self._grant_memory(stored)
        if store_bytes > stored.memory_bytes_max:
            self._files.require_space(store_bytes - stored.memory_bytes_max)
        # If encryption keys are configured, the file is encrypted, although the client receives it unencrypted.
        file = stored if source.keys is None else SecretFile(stored)
        copy = backup.file = CompressedCopy(file.pwrite, file.pread, damage)
        with source.read() as transaction:
            state = load_state(transaction)
            history = backup.history = HistoryReader(state, is_written=True, decompresses=False)
            export = Export(transaction, copy.pwrite, state, _slices(history, source), copy.gaps)
        while (size := export.step()) is None:
            self._progress.record("writing a snapshot", *history.progress)
            yield
            self._grant_memory(stored)
        return size

    def _grant_memory(self, file: SpillFile) -> None:
        room = self._memory.room_bytes(self._memory_bytes(), self._clock.now())
        file.memory_bytes_max = file.memory_bytes + max(0, room)

    # --- responses ----------------------------------------------------------------------------------

    def _serve(self, backup: _Backup) -> None:
        """Take one step toward answering the oldest request. Then prepare the next part while the client is busy."""
        offset = backup.waiting[0].offset
        end = offset + PART_BYTES
        try:
            if not backup.is_hashed(end):
                backup.hash_part()
            if not backup.is_hashed(end):
                return
            blob = backup.part_at(offset)
            request_id = backup.waiting.pop(0).request_id
            self._send(backup.reader, SnapshotPart(request_id, backup.id, backup.total_bytes, blob))
            self._progress.record("sending a snapshot", offset, backup.total_bytes)
            if end >= backup.total_bytes:
                self._remove(backup, _GONE)
            elif not backup.is_hashed(end + PART_BYTES):
                backup.hash_part()
        except OSError as error:
            self._abort(backup, error)

    def _refuse(self, to: Address, request: SnapshotRead, reason: str | OSError) -> None:
        part = SnapshotPart(
            request.request_id,
            request.snapshot_id,
            failure=str(reason),
            is_disk_failure=isinstance(reason, OSError),
        )
        self._send(to, part)

    def _abort(self, backup: _Backup, reason: str | OSError) -> None:
        self.failed_count += 1
        self._log.error("failed to create a snapshot for a client", error=str(reason))
        if backup.waiting:
            self._remove(backup, reason)
        else:
            backup.failure = reason
            self._reset(backup)

    def _remove(self, backup: _Backup, reason: str | OSError = "") -> None:
        for request in backup.waiting if reason else ():
            self._refuse(backup.reader, request, reason)
        del self._backups[backup.id]
        self._reset(backup)

    def _reset(self, backup: _Backup) -> None:
        if backup.steps is not None:
            backup.steps.close()
        backup.steps = backup.history = None
        self._progress.end()
        self._remove_file(backup)

    def _remove_file(self, backup: _Backup) -> None:
        stored = backup.stored
        backup.stored = None
        backup.file = None
        if stored is not None:
            stored.close()
            self._memory.record_use(self._memory_bytes())

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (
            ("backups_made", str(self._created_count)),
            ("backups_open", str(len(self._backups))),
            *self._progress.facts(),
        )

    def close(self) -> None:
        """Remove all snapshot files."""
        for backup in list(self._backups.values()):
            self._remove(backup)
