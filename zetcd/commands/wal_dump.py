"""The ``zetcd wal dump`` command, which prints and verifies a write-ahead log without modifying it.

The command can read the log of a stopped or running member, or a copy of a log. On a running member, the last batch may
appear torn because it is still being written. Client data is never printed, only sizes and counts.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import click
lazy import msgspec

from zetcd.commands.json_option import json_option
from zetcd.common.presence import is_dir
from zetcd.errors import ExitCode, WalCorruption
lazy from zetcd.common.keys.encryption import key_name, key_of
lazy from zetcd.core.wal.log_index import Location, LogIndex
lazy from zetcd.core.wal.record import (
    CheckpointRecord,
    EntriesRecord,
    HardStateRecord,
    LogIdRecord,
    Record,
)
lazy from zetcd.core.wal.segment import SegmentHeader
lazy from zetcd.messages.codec import DECODE_ERRORS, decoder_of
lazy from zetcd.messages.node import RawProposalBatch
lazy from zetcd.messages.raft import ConfChange, EntryType, LogEntry
lazy from zetcd.offline.check.log_check import synced_offset
lazy from zetcd.runtime.files.durable import OSFileSystem
lazy from zetcd.runtime.files.log_recovery import refuse_lost_end
lazy from zetcd.runtime.files.log_scan import BatchFound, Gap, LogScan, SegmentBegin, SegmentEnd

_COLUMNS: Final = "{offset:>10} {batch:>8}  {kind:<10} {what}"


@dataclass(frozen=True, slots=True)
class Row:
    """A single item in a log dump."""

    kind: str
    #: Byte offset of the item's batch within its segment.
    offset: int = 0
    #: Sequence number of the item's batch, or 0 if it is not in a batch.
    batch: int = 0
    #: The item's remaining fields, keyed by name. Numeric values are kept as integers.
    facts: dict[str, int | str] = field(default_factory=dict)

    def text(self) -> str:
        """Format the row as a human-readable line."""
        what = "  ".join(f"{name}={value}" for name, value in self.facts.items())
        if not self.batch:
            return f"{self.kind}: {what}"
        return _COLUMNS.format(offset=self.offset, batch=self.batch, kind=self.kind, what=what)

    def json(self) -> str:
        """Format the row as a JSON object."""
        place = {"offset": self.offset, "batch": self.batch} if self.batch else {}
        return msgspec.json.encode({"kind": self.kind, **place, **self.facts}).decode()


@click.group(name="wal")
def wal_group() -> None:
    """Print and verify the write-ahead log."""


@wal_group.command(name="dump")
@click.argument("directory", type=click.Path(exists=True, file_okay=False))
@json_option("Print one JSON object per line.")
@click.option(
    "--entries", "with_entries", is_flag=True, help="Also print one line for each log entry."
)
@click.pass_context
def dump_command(
    context: click.Context, directory: str, *, is_json: bool, with_entries: bool
) -> None:
    """Print and verify a member's write-ahead log.

    DIRECTORY is either a data directory or its wal subdirectory. The exit code is 4 if the log is corrupt or has lost
    writes that the member had synced, and 1 if there is no log. A torn write at the end of the log is not considered
    corruption, and is discarded the next time the member starts. In a copy, a lost end cannot be detected.
    """
    try:
        for row in dump_rows(log_directory(directory), with_entries=with_entries):
            click.echo(row.json() if is_json else row.text())
    except WalCorruption as error:
        click.echo(f"corrupt: {error.detail}", err=True)
        context.exit(ExitCode.CORRUPTION)
    except BrokenPipeError:
        raise  # The log is not at fault, and click exits quietly with code 1.
    except OSError as error:
        click.echo(f"cannot read the log: {error}", err=True)
        context.exit(ExitCode.FAILED)


def log_directory(directory: str) -> str:
    """Return the ``wal`` subdirectory of ``directory`` if it exists, or ``directory`` itself otherwise."""
    below = Path(directory) / "wal"
    return str(below if is_dir(below) else Path(directory))


def dump_rows(directory: str, *, with_entries: bool) -> Iterator[Row]:
    """Yield a row for each item in the log, followed by a summary row.

    Raises:
        WalCorruption: the log is corrupt. All rows up to the point of corruption are yielded first.
        OSError: the log cannot be read, or does not exist.
    """
    scan = LogScan(OSFileSystem(), directory, may_grow=True)
    replay = _Replay(scan)
    for event in scan.events():
        if isinstance(event, SegmentBegin):
            replay.begin(event.header)
            yield _segment_row(event.header)
        elif isinstance(event, SegmentEnd):
            replay.finish(event)
        elif not isinstance(event, Gap):
            replay.take(event)
            header = event.batch.header
            for record in event.records:
                yield from _record_rows(record, header.offset, header.sequence, with_entries)
    yield replay.summary()


class _Replay:
    """Verifies and summarizes the log by replaying it in the same way as recovery."""

    def __init__(self, scan: LogScan) -> None:
        self._scan = scan
        self._index: LogIndex | None = None
        self._segment = 0
        self._segments_count = self._batches_count = self._entries_count = 0
        self._synced_offset = 0
        self._end: SegmentEnd | None = None

    def begin(self, header: SegmentHeader) -> None:
        """Start replaying the next segment."""
        # Read the offset before the batches, because a running member may still be appending to the segment.
        self._synced_offset = synced_offset(self._scan, header)
        if self._index is None:
            self._index = LogIndex(
                first_index=header.first_index, previous_term=header.previous_term
            )
        self._segment = header.number
        self._segments_count += 1

    def take(self, found: BatchFound) -> None:
        """Replay a batch."""
        assert self._index is not None, "a batch must belong to a segment"
        header = found.batch.header
        location = Location(self._segment, header.offset)
        try:
            self._entries_count += self._index.replay(
                found.records, location, ends_at=header.last_index
            )
        except WalCorruption as error:
            raise self._scan.error(error.detail) from None
        self._batches_count += 1

    def finish(self, end: SegmentEnd) -> None:
        """Verify that the segment still has everything that the member had synced."""
        refuse_lost_end(self._scan, end, self._synced_offset)
        self._end = end

    def summary(self) -> Row:
        """Verify the log as a whole, and return the summary row."""
        index, end = self._index, self._end
        if index is None or end is None:
            raise FileNotFoundError(
                f"{self._scan.directory} has no segments: specify the member's data-dir or wal-dir"
            )
        try:
            index.check_recovered()
        except WalCorruption as error:
            raise self._scan.error(error.detail) from None
        verdict = end.verdict
        verified = "ok"
        if verdict.dirty_bytes:
            verified = (
                f"ok, but the last batch is torn and would be discarded during recovery: {verdict.reason} "
                f"({verdict.dirty_bytes} bytes from offset {end.cursor.offset})"
            )
        return Row(
            "summary",
            facts={
                "segments": self._segments_count,
                "batches": self._batches_count,
                "entries": self._entries_count,
                "first_index": index.first_index,
                "last_index": index.last_index,
                "term": index.hard_state.term,
                "vote": f"{index.hard_state.vote:x}",
                "commit": index.hard_state.commit,
                "verified": verified,
            },
        )


def _segment_row(header: SegmentHeader) -> Row:
    return Row(
        "segment",
        facts={
            "name": header.name,
            "cluster": f"{header.cluster_id:x}",
            "member": f"{header.member_id:x}",
            "bytes": header.segment_bytes,
            "first_index": header.first_index,
            "previous_term": header.previous_term,
            "first_batch": header.first_sequence,
            "chain": f"{header.chain:08x}",
        },
    )


def _record_rows(record: Record, offset: int, batch: int, with_entries: bool) -> Iterator[Row]:
    facts: dict[str, int | str]
    if isinstance(record, EntriesRecord):
        facts = {
            "index": record.first_index,
            "last_index": record.first_index + record.entries_count - 1,
            "term": record.term,
            "count": record.entries_count,
            "bytes": len(record.payload),
        }
        yield Row("entries", offset, batch, facts)
        if with_entries:
            for entry in record.entries():
                yield Row("entry", offset, batch, _entry_facts(entry))
    elif isinstance(record, HardStateRecord):
        state = record.hard_state
        facts = {"term": state.term, "vote": f"{state.vote:x}", "commit": state.commit}
        yield Row("hard-state", offset, batch, facts)
    elif isinstance(record, CheckpointRecord):
        mark = record.snapshot
        facts = {
            "index": mark.index,
            "term": mark.term,
            "voters": ",".join(f"{each:x}" for each in mark.conf_state.voters),
            "learners": ",".join(f"{each:x}" for each in mark.conf_state.learners),
        }
        yield Row("checkpoint", offset, batch, facts)
    elif isinstance(record, LogIdRecord):
        identity = record.log_identity
        founders = ",".join(f"{member:x}={each:x}" for member, each in identity.founders)
        facts = {
            "id": f"{identity.id:x}",
            "mute": "yes" if identity.is_recovering else "no",
            "founders": founders,
        }
        yield Row("life", offset, batch, facts)
    else:
        facts = {"next_segment": record.next_number, "next_index": record.next_index}
        yield Row("trailer", offset, batch, facts)


def _entry_facts(entry: LogEntry) -> dict[str, int | str]:
    """Return a log entry's metadata, without exposing any client data."""
    facts: dict[str, int | str] = {
        "index": entry.index,
        "term": entry.term,
        "type": entry.type.name.lower(),
        "bytes": len(entry.data),
    }
    try:
        if entry.type is EntryType.CONF_CHANGE:
            change = decoder_of(ConfChange).decode(entry.data)
            facts["change"] = change.type.name.lower()
            facts["node"] = f"{change.node_id:x}"
        elif key := key_of(entry.data):
            facts["encryption_key"] = key_name(key)
        elif entry.data:
            facts["requests"] = len(decoder_of(RawProposalBatch).decode(entry.data).requests)
        else:
            facts["requests"] = 0
    except DECODE_ERRORS:
        facts["requests"] = "unknown"
    return facts
