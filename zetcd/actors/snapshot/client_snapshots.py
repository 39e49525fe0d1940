"""Creates snapshots requested by clients, and keeps each one available while it is being downloaded.

    SnapshotRead ──► records, still compressed ──► spool file ──► etcd's format, as it is read ──► SnapshotPart ...

This module is part of the snapshot actor. Like the checkpointer, it reads the store with `zetcd.core.mvcc.history`,
which verifies the data. The records are spooled to a file so that a slow client does not delay compaction. Spool files
are written one at a time, and each is kept until the client has downloaded its snapshot or has been idle for too long.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count, takewhile
from typing import Final

import structlog

from zetcd.actors.cpu_pressure import CpuPressure
from zetcd.actors.snapshot.checkpointer import WAITING_SECONDS
from zetcd.common.keys.encryption import NO_KEYS
from zetcd.common.scalars import Index
from zetcd.core.checkpoint.blocks import BlockWriter, decode_blocks
from zetcd.core.checkpoint.checkpoint_format import PARTIAL_SUFFIX
from zetcd.core.etcd_snapshot import ExportStream
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.history import HistoryReader
from zetcd.core.mvcc.state import load_consistent_index, load_state
from zetcd.errors import Compacted, CorruptCheckpoint, CorruptSnapshot
from zetcd.messages.node import SnapshotPart, SnapshotRead
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.checkpoint_tables import CheckpointSource
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import File
from zetcd.runtime.files.secret_file import SecretFile
from zetcd.runtime.files.write_behind import WriteBehind
from zetcd.runtime.mailbox import Address

#: The size of each part of a snapshot download. This is also how much data a gateway buffers for a slow client.
PART_BYTES: Final = 256 * 1024
#: How far a snapshot is produced beyond the start of the part that was last requested.
_AHEAD_BYTES: Final = 3 * PART_BYTES
#: The maximum number of snapshots that can exist at once. Each has a spool file that is about as large as the store.
BACKUPS_MAX: Final = 4
#: A snapshot is deleted if the client does not read from it for this long.
IDLE_SECONDS_MAX: Final = 60.0
#: How long a request waits for the store to become available. The store file is replaced at startup, during format
#: conversion and during defragmentation.
STORE_SECONDS_MAX: Final = 5.0
#: The number of record bytes processed per step. A step of this size takes about half a millisecond.
_STEP_BYTES: Final = 64 * 1024
#: The maximum time by which a pause can overrun, because actors sleep in whole milliseconds. The extra time is deducted
#: from the next pause.
_LATE_SECONDS: Final = 0.001
_GONE: Final = "the requested snapshot is no longer available"


class _Download:
    """A window into a snapshot that is produced as it is read.

    Clients read in order. An offset before the window also works, but the snapshot is then produced again.
    """

    def __init__(self, produce: Callable[[], Iterator[bytes]], total_bytes: int) -> None:
        self._produce = produce
        self._chunks = produce()
        self.total_bytes = total_bytes
        self._window = bytearray()
        self._end = self._wanted = 0

    @property
    def has_step(self) -> bool:
        """Whether more data should be produced."""
        return self._end < min(self.total_bytes, self._wanted + _AHEAD_BYTES)

    def step(self) -> None:
        chunk = next(self._chunks)
        self._window += chunk
        self._end += len(chunk)
        del self._window[: max(0, len(self._window) - (self._end - self._wanted))]

    def part(self, offset: int) -> bytes | None:
        """Move the window to ``offset``. Return the part that starts there, or None if it needs more steps."""
        if offset < self._end - len(self._window):
            self._chunks, self._window, self._end = self._produce(), bytearray(), 0
        self._wanted = offset
        if self._end < min(self.total_bytes, offset + PART_BYTES):
            return None
        at = len(self._window) - (self._end - offset)
        return bytes(memoryview(self._window)[at : at + PART_BYTES])


@dataclass(slots=True)
class _Backup:
    """A snapshot and the client that is downloading it."""

    id: int
    reader: Address
    #: The snapshot is not started until the store has applied this index.
    needed_index: Index
    used_at: float
    #: The throttling deadline. If this snapshot is still unfinished at that time, all snapshots run unthrottled until
    #: it completes.
    rest_until: float
    #: The generator that writes the spool file, or None while the request is waiting for the store. While waiting,
    #: ``used_at`` is the time at which the wait began.
    steps: Generator[None, None, None] | None = None
    file: File | SecretFile | None = None
    #: None until the spool file is complete.
    download: _Download | None = None
    #: Requests that are waiting for their parts, oldest first.
    waiting: list[SnapshotRead] = field(default_factory=list)
    writes: WriteBehind | None = None
    #: The history reader. Set only while the store is being read.
    history: HistoryReader | None = None


def _index_of(source: CheckpointSource) -> Index:
    with source.read() as transaction:
        return load_consistent_index(transaction)


def _spooled(
    history: HistoryReader, source: CheckpointSource, file: File | SecretFile
) -> Iterator[list[tuple[bytes, bytes]]]:
    """Yield the store's records in slices, and append each slice to ``file``."""
    blocks, offset = BlockWriter(0, NO_KEYS), 0
    while not history.is_done:
        with source.read() as transaction:
            records = history.step(transaction, _STEP_BYTES)
        if records:
            block = blocks.encode((int(Table.REV), records))
            file.pwrite(block, offset)
            offset += len(block)
        yield records


def _unspooled(file: File | SecretFile) -> Iterator[list[tuple[bytes, bytes]]]:
    """Yield the slices that `_spooled` wrote. Raise `CorruptCheckpoint` if the file is damaged."""
    chunks = takewhile(bool, (file.pread(PART_BYTES, at) for at in count(0, PART_BYTES)))
    return (records for _, records in decode_blocks(chunks, 0, NO_KEYS))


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
    ) -> None:
        """The caller must first remove any snapshot files that an earlier process left behind.

        Args:
            files: The checkpoint files. Snapshots are created in the same directory.
            clock: Used to time the slices and to measure CPU pressure.
            first_id: The initial snapshot id. Must be greater than any id used by a previous process.
            write_bytes_per_second: The rate at which each file is flushed to disk.
            send: Sends a message to a gateway.
        """
        self._files = files
        self._filesystem = files.filesystem
        self._directory = files.directory
        self._clock = clock
        self._cpu_pressure = CpuPressure(clock)
        self._next_slice = 0.0
        self._last_id = first_id
        self._write_bytes_per_second = write_bytes_per_second
        self._send = send
        self._backups: dict[int, _Backup] = {}
        self._made_count = 0
        #: The number of snapshots that were abandoned because the disk was full or the store was replaced.
        self.failed_count = 0
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def history(self) -> HistoryReader | None:
        """The active history reader, if any. The revisions that it is reading must not be compacted yet."""
        return next((each.history for each in self._backups.values() if each.history), None)

    # --- requests -----------------------------------------------------------------------------------

    def read(self, sender: Address, request: SnapshotRead, now: float) -> None:
        """Respond with the requested part of a snapshot. The first response waits until the store has been read."""
        if not request.snapshot_id:
            self._begin(sender, request, now)
            return
        backup = self._backups.get(request.snapshot_id)
        if backup is None or backup.reader != sender:
            self._refuse(sender, request, _GONE)
            return
        backup.used_at = now
        backup.waiting.append(request)
        self._answer(backup)

    def _begin(self, sender: Address, request: SnapshotRead, now: float) -> None:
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
        rest_until = now + request.rest_seconds
        self._backups[self._last_id] = _Backup(
            self._last_id, sender, request.needed_index, now, rest_until, waiting=[request]
        )

    def forget(self, reader: Address) -> None:
        """Delete the snapshots that a gateway was reading when it exited."""
        for backup in [each for each in self._backups.values() if each.reader == reader]:
            backup.waiting.clear()
            self._remove(backup)

    def store_closed(self, now: float) -> None:
        """Reset any unfinished snapshots, so that they start over once the store is reopened."""
        for backup in self._backups.values():
            if backup.download is None and backup.steps is not None:
                self._reset(backup)
                backup.used_at = now

    # --- event loop ---------------------------------------------------------------------------------

    def advance(self, source: CheckpointSource | None, now: float) -> None:
        """Produce the next chunk of each download, and write the next slice of the oldest unfinished spool file."""
        for backup in list(self._backups.values()):
            if backup.download is not None:
                self._advance_download(backup, backup.download, now)
        making = next((each for each in self._backups.values() if each.download is None), None)
        if making is None or now < self._next_slice:
            return
        # The store may have been replaced after the gateway checked that this member can serve requests.
        if making.steps is None and source is not None and _index_of(source) >= making.needed_index:
            making.steps = self._make(making, source)
        if making.steps is not None:
            self._step(making, making.steps, now)
        elif now >= making.used_at + STORE_SECONDS_MAX:
            self._give_up(making, "the store is not ready yet")
        else:
            self._next_slice = now + WAITING_SECONDS

    def _advance_download(self, backup: _Backup, download: _Download, now: float) -> None:
        if download.has_step:
            try:
                download.step()
            except (CorruptCheckpoint, CorruptSnapshot, OSError) as error:
                self._give_up(backup, f"cannot read the spool file: {error}")
            else:
                backup.used_at = now
                self._answer(backup)
        elif now >= backup.used_at + IDLE_SECONDS_MAX:
            self._remove(backup)

    def _step(self, making: _Backup, steps: Iterator[None], now: float) -> None:
        began = self._clock.worked()
        try:
            next(steps)
            if making.writes is not None:
                making.writes.advance(self._clock.now())
        except StopIteration:
            making.used_at = now
            self._answer(making)
        except OSError as error:
            self._give_up(making, str(error))
        else:
            seconds = (self._clock.worked() - began) * (1 + self._rest(making, now))
            if making.history is not None and making.history.is_waiting:
                seconds = WAITING_SECONDS
            self._next_slice = max(self._next_slice, now - _LATE_SECONDS) + seconds

    def _rest(self, making: _Backup, now: float) -> float:
        """Return how many seconds to pause for each second of work."""
        if any(now >= each.rest_until for each in self._backups.values() if not each.download):
            return 0.0
        if making.history is not None and making.history.delays_compaction:
            return 0.0
        return self._cpu_pressure.pause_ratio()

    def wake_at(self) -> float:
        return min(map(self._due_at, self._backups.values()), default=float("inf"))

    def _due_at(self, backup: _Backup) -> float:
        if backup.download is None:
            return self._next_slice
        return 0.0 if backup.download.has_step else backup.used_at + IDLE_SECONDS_MAX

    def _make(self, backup: _Backup, source: CheckpointSource) -> Generator[None, None, None]:
        """Write the spool file, starting over if a compaction removes its records."""
        while backup.download is None:
            try:
                yield from self._spool(backup, source)
            except Compacted:
                self._remove_file(backup)
        backup.history = None
        self._made_count += 1
        self._log.info("snapshot made for a client", bytes=backup.download.total_bytes)

    def _spool(self, backup: _Backup, source: CheckpointSource) -> Generator[None, None, None]:
        """Copy the records and lay out the snapshot. See `HistoryReader.step` for exceptions."""
        self._files.require_room(source.size().used_bytes)
        plain = self._filesystem.open(self._path(backup), is_new=True)
        backup.writes = WriteBehind(plain, self._write_bytes_per_second, self._clock.now())
        # If encryption keys are configured, the file is encrypted on disk, although the client receives it unencrypted.
        file = backup.file = plain if source.keys is None else SecretFile(plain)
        with source.read() as transaction:
            history = backup.history = HistoryReader(
                load_state(transaction), is_written=True, decompresses=False
            )
            stream = ExportStream(transaction, history.state)
        sizes = stream.measure(_spooled(history, source, file))
        while (size := next(sizes)) is None:
            self._files.require_room()
            yield
        backup.download = _Download(lambda: stream.chunks(_unspooled(file)), size)

    # --- responses ----------------------------------------------------------------------------------

    def _answer(self, backup: _Backup) -> None:
        """Respond to the waiting requests in order, as far as their parts have been produced."""
        while backup.download is not None and backup.waiting:
            request, total_bytes = backup.waiting[0], backup.download.total_bytes
            if not 0 <= request.offset < total_bytes:
                failure = f"offset {request.offset} is beyond the end of the snapshot"
                self._refuse(backup.reader, backup.waiting.pop(0), failure)
                continue
            blob = backup.download.part(request.offset)
            if blob is None:
                return
            del backup.waiting[0]
            self._send(
                backup.reader, SnapshotPart(request.request_id, backup.id, total_bytes, blob)
            )
            if request.offset + len(blob) == total_bytes:
                self._remove(backup)

    def _refuse(self, to: Address, request: SnapshotRead, failure: str) -> None:
        self._send(to, SnapshotPart(request.request_id, request.snapshot_id, failure=failure))

    def _give_up(self, backup: _Backup, reason: str) -> None:
        self.failed_count += 1
        self._log.error("no snapshot could be made for a client", error=reason)
        self._remove(backup, reason)

    def _remove(self, backup: _Backup, reason: str = _GONE) -> None:
        for request in backup.waiting:
            self._refuse(backup.reader, request, reason)
        del self._backups[backup.id]
        self._reset(backup)

    def _reset(self, backup: _Backup) -> None:
        if backup.steps is not None:
            backup.steps.close()
        backup.steps = backup.history = backup.download = None
        self._remove_file(backup)

    def _remove_file(self, backup: _Backup) -> None:
        if backup.file is not None:
            backup.file.close()
            backup.file = backup.writes = None
            with suppress(FileNotFoundError):
                self._filesystem.unlink(self._path(backup))

    def _path(self, backup: _Backup) -> str:
        return f"{self._directory}/backup-{backup.id}-snapshot{PARTIAL_SUFFIX}"

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (
            ("backups_made", str(self._made_count)),
            ("backups_open", str(len(self._backups))),
        )

    def close(self) -> None:
        """Remove all snapshot files."""
        for backup in list(self._backups.values()):
            backup.waiting.clear()
            self._remove(backup)
