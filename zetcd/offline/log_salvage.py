"""Finds the intact parts of a damaged log without modifying it.

Only the segment header is needed to verify a batch, so the scan can skip over damage and resume at the next valid
batch. Each run of consecutive batches forms one part, which can be read as if it were a short log.
"""

from __future__ import annotations

import errno
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Final

from zetcd.core.wal.batch import (
    BATCH_ALIGNMENT_BYTES,
    BATCH_MAGIC,
    Batch,
    BatchFlag,
    Cursor,
    Stop,
    decode_batch_header,
    next_batch,
)
from zetcd.core.wal.log_index import Location, LogIndex
from zetcd.core.wal.record import decode_records
from zetcd.core.wal.segment import (
    SEGMENT_HEADER_BYTES,
    SegmentHeader,
    decode_segment_header,
    segment_name,
)
from zetcd.errors import WalCorruption
from zetcd.health.survivor import LogRun, RecoverySource
from zetcd.offline.check.log_check import LogContent, Progress, no_progress
from zetcd.runtime.files.durable import File, FileSystem
from zetcd.runtime.files.log_reader import LogReader, Segment
from zetcd.runtime.files.log_scan import WINDOW_BYTES, open_segment, read_padded, segment_names

#: The page size. A single bad sector makes an entire page unreadable.
_PAGE_BYTES: Final = 4096


def intact_parts(
    filesystem: FileSystem, directory: str, progress: Progress = no_progress
) -> list[LogContent]:
    """Return the intact parts of the log in ``directory``, oldest first. The caller must close them."""
    parts: list[LogContent] = []
    segments: dict[int, Segment] = {}
    end: Cursor | None = None
    for segment, seed, batch in _valid_batches(filesystem, directory, progress):
        header = batch.header
        if end is None or (end.sequence, end.chain) != (header.sequence, header.previous_chain):
            segments = {}
            reader = LogReader(filesystem, directory, segments)
            parts.append(
                LogContent(
                    _index_before(batch, segment), segment.cluster_id, segment.member_id, reader
                )
            )
        end = batch.end
        segments[segment.number] = Segment(segment, seed, end)
        try:
            records = tuple(decode_records(batch.body, header.record_count))
            parts[-1].index.replay(
                records, Location(segment.number, header.offset), ends_at=header.last_index
            )
        except WalCorruption:
            end = None
    return parts


def run_of(log: LogIndex, source: RecoverySource) -> LogRun | None:
    """Summarize a full or partial log for `zetcd.health.survivor`. Return None if it has no entries."""
    indexes = range(log.first_index, log.last_index + 1)
    terms = []
    while indexes:
        term = log.term_of(indexes[0]) or 0
        terms.append((indexes[0], term))
        indexes = indexes[bisect_right(indexes, term, key=lambda each: log.term_of(each) or 0) :]
    if not terms:
        return None
    return LogRun(tuple(terms), log.last_index, log.previous_term, log.hard_state.commit, source)


def _index_before(batch: Batch, segment: SegmentHeader) -> LogIndex:
    """Return an empty log index positioned immediately before ``batch``."""
    header = batch.header
    if header.offset == SEGMENT_HEADER_BYTES:
        return LogIndex(first_index=segment.first_index, previous_term=segment.previous_term)
    return LogIndex(first_index=header.first_index or header.last_index + 1)


def _valid_batches(
    filesystem: FileSystem, directory: str, progress: Progress
) -> Iterator[tuple[SegmentHeader, int, Batch]]:
    """Yield each valid batch along with its segment's header and seed, skipping segments that have no header."""
    names = segment_names(filesystem, directory)
    for count, name in enumerate(names, 1):
        # If the member is running, it may release a segment during the scan.
        with (
            suppress(WalCorruption, FileNotFoundError),
            closing(open_segment(filesystem, directory, name)) as file,
        ):
            segment = decode_segment_header(_read(file, SEGMENT_HEADER_BYTES, 0), name)
            seed = segment.seed
            for batch in _batches_in(file, segment, seed):
                yield segment, seed, batch
                if name == names[-1] and batch.header.flags & BatchFlag.NEXT_IS_PREPARED:
                    names.append(segment_name(segment.number + 1, batch.header.last_index + 1))
        progress("damaged log segments", count, len(names))


def _batches_in(file: File, segment: SegmentHeader, seed: int) -> Iterator[Batch]:
    offset = SEGMENT_HEADER_BYTES
    window = b""
    base = 0
    while offset < segment.segment_bytes:
        if offset + BATCH_ALIGNMENT_BYTES > base + len(window):
            window, base = _read(file, WINDOW_BYTES, offset), offset
        if (header := decode_batch_header(window, offset - base, seed)) is not None:
            cursor = Cursor(offset, header.sequence, header.previous_chain)
            scan = next_batch(window, base, cursor, segment, seed)
            if scan.stop is Stop.MORE:
                window, base = _read(file, max(WINDOW_BYTES, scan.needed_bytes), offset), offset
                continue
            if scan.batch is not None:
                yield scan.batch
                offset += header.length
                continue
        position = window.find(BATCH_MAGIC, offset - base + BATCH_ALIGNMENT_BYTES)
        offset = base + (
            len(window) if position < 0 else position - position % BATCH_ALIGNMENT_BYTES
        )


def _read(file: File, size: int, offset: int) -> bytes:
    """Read ``size`` bytes, substituting zeros for any pages that cannot be read from disk."""
    try:
        return read_padded(file, size, offset)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
    boundaries = range(offset - offset % _PAGE_BYTES + _PAGE_BYTES, offset + size, _PAGE_BYTES)
    if not boundaries:
        return bytes(size)
    middle = boundaries[len(boundaries) // 2]
    return _read(file, middle - offset, offset) + _read(file, offset + size - middle, middle)
