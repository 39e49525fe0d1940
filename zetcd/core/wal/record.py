"""Encodes and decodes the records of a batch, independently of their position in a file.

A record consists of an 8-byte header (the type, three zero bytes and the body length), followed by the body and zero
padding to a multiple of 8 bytes. Records do not have their own checksums, because each batch is verified as a whole.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from enum import IntEnum
from itertools import pairwise
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, Term
from zetcd.errors import InvariantViolation, WalCorruption
from zetcd.messages.codec import INVALID_INPUT, decode_stored, decoder_of, encode
from zetcd.messages.raft import ConfState, HardState, LogEntry, LogIdentity, SnapshotMetadata
from zetcd.messages.storage import StorageAppend

#: Records are aligned to this many bytes.
RECORD_ALIGNMENT_BYTES: Final = 8

_HEAD: Final = struct.Struct(">B3xI")
_ENTRIES: Final = struct.Struct(">QQII")
_HARD_STATE: Final = struct.Struct(">QQQ")
_CHECKPOINT: Final = struct.Struct(">QQ")
_TRAILER: Final = struct.Struct(">QQ")
_PADDING: Final = tuple(bytes(count) for count in range(RECORD_ALIGNMENT_BYTES))

_decode_entries: Final = decoder_of(tuple[LogEntry, ...]).decode
_decode_conf_state: Final = decoder_of(ConfState).decode
_decode_log_id: Final = decoder_of(LogIdentity).decode


class RecordType(IntEnum):
    """The record type, stored in the first byte. Type 0 is unused so that zeros are never mistaken for a record."""

    ENTRIES = 1
    HARD_STATE = 2
    CHECKPOINT = 3
    TRAILER = 4
    #: Added in format version 2.
    LOG_ID = 5


class EntriesRecord(NamedTuple):
    """Consecutive log entries from a single term, which replace any entries from ``first_index`` onward."""

    first_index: Index
    term: Term
    #: Number of entries, at least 1.
    entries_count: int
    #: The entries, as a MessagePack-encoded ``tuple[LogEntry, ...]``.
    payload: bytes

    def entries(self) -> tuple[LogEntry, ...]:
        """Return the decoded entries.

        Raises:
            WalCorruption: the payload does not match the record header.
        """
        try:
            entries = decode_stored(_decode_entries, self.payload)
        except INVALID_INPUT as error:
            raise WalCorruption(
                f"cannot decode the entries starting at index {self.first_index}: {error}"
            ) from None
        if len(entries) != self.entries_count or any(
            entry.index != self.first_index + position or entry.term != self.term
            for position, entry in enumerate(entries)
        ):
            raise WalCorruption(
                f"the entries starting at index {self.first_index} do not match their record header"
            )
        return entries


class HardStateRecord(NamedTuple):
    """Stores the Raft hard state. Each such record supersedes the previous one."""

    hard_state: HardState


class CheckpointRecord(NamedTuple):
    """Records that a snapshot of the state machine at a given log index has been persisted."""

    snapshot: SnapshotMetadata


class TrailerRecord(NamedTuple):
    """The last record in a full segment."""

    #: The number of the next segment.
    next_number: int
    #: The `SegmentHeader.first_index` of the next segment.
    next_index: Index


class LogIdRecord(NamedTuple):
    """Stores the log id and whether the log counts toward the quorum. The latest such record takes precedence."""

    log_identity: LogIdentity


Record = EntriesRecord | HardStateRecord | CheckpointRecord | TrailerRecord | LogIdRecord


def _frame(kind: RecordType, body: bytes) -> bytes:
    padding = _PADDING[-len(body) % RECORD_ALIGNMENT_BYTES]
    return b"".join((_HEAD.pack(kind, len(body)), body, padding))


def record_parts(record: Record) -> list[bytes]:
    """Return the parts that make up the serialized record, without copying its entries."""
    if type(record) is not EntriesRecord:
        return [encode_record(record)]
    first_index, term, count, payload = record
    length = _ENTRIES.size + len(payload)
    head = _HEAD.pack(RecordType.ENTRIES, length) + _ENTRIES.pack(first_index, term, count, 0)
    return [head, payload, _PADDING[-length % RECORD_ALIGNMENT_BYTES]]


def encode_record(record: Record) -> bytes:
    """Serialize a record and pad it to a multiple of `RECORD_ALIGNMENT_BYTES`."""
    if type(record) is EntriesRecord:
        return b"".join(record_parts(record))
    if type(record) is HardStateRecord:
        state = record.hard_state
        body = _HARD_STATE.pack(state.term, state.vote, state.commit)
        return _frame(RecordType.HARD_STATE, body)
    if type(record) is CheckpointRecord:
        snapshot = record.snapshot
        body = _CHECKPOINT.pack(snapshot.index, snapshot.term) + encode(snapshot.conf_state)
        return _frame(RecordType.CHECKPOINT, body)
    if type(record) is TrailerRecord:
        return _frame(RecordType.TRAILER, _TRAILER.pack(record.next_number, record.next_index))
    if type(record) is LogIdRecord:
        return _frame(RecordType.LOG_ID, encode(record.log_identity))
    raise InvariantViolation(f"{type(record).__name__} is not a record")


def decode_records(body: bytes, count: int) -> Iterator[Record]:
    """Decode and yield the first ``count`` records from a verified batch ``body``.

    Raises:
        WalCorruption: a record is malformed even though the batch checksum is valid.
    """
    position = 0
    for _ in range(count):
        if position + _HEAD.size > len(body):
            raise WalCorruption(f"record at +{position} is outside its batch")
        kind, length = _HEAD.unpack_from(body, position)
        start = position + _HEAD.size
        if start + length > len(body):
            raise WalCorruption(
                f"record at +{position} is {length} bytes long and extends past the end of its batch"
            )
        try:
            yield _decode_record(kind, body[start : start + length])
        except (struct.error, *INVALID_INPUT) as error:
            raise WalCorruption(f"record at +{position} cannot be decoded: {error}") from None
        position = start + length + -length % RECORD_ALIGNMENT_BYTES


def _decode_record(kind: int, body: bytes) -> Record:
    if kind == RecordType.ENTRIES:
        first_index, term, count, _ = _ENTRIES.unpack_from(body)
        return EntriesRecord(first_index, term, count, body[_ENTRIES.size :])
    if kind == RecordType.HARD_STATE:
        return HardStateRecord(HardState(*_HARD_STATE.unpack(body)))
    if kind == RecordType.CHECKPOINT:
        index, term = _CHECKPOINT.unpack_from(body)
        conf_state = decode_stored(_decode_conf_state, body[_CHECKPOINT.size :])
        return CheckpointRecord(SnapshotMetadata(index, term, conf_state))
    if kind == RecordType.TRAILER:
        return TrailerRecord(*_TRAILER.unpack(body))
    if kind == RecordType.LOG_ID:
        return LogIdRecord(decode_stored(_decode_log_id, body))
    raise WalCorruption(
        f"record type {kind} is unknown; a newer version of zetcd may have written it"
    )


def entries_records(entries: Sequence[LogEntry]) -> list[EntriesRecord]:
    """Return one record for each run of ``entries`` with the same term."""
    if entries[0].term == entries[-1].term:
        # Fast path for the common case. Terms never decrease, so if the first and last entries have the same term, all
        # of them do.
        return [EntriesRecord(entries[0].index, entries[0].term, len(entries), encode(entries))]
    starts = [0, *(at for at in range(1, len(entries)) if entries[at].term != entries[at - 1].term)]
    runs = [entries[start:end] for start, end in pairwise([*starts, len(entries)])]
    return [EntriesRecord(run[0].index, run[0].term, len(run), encode(run)) for run in runs]


def append_records(appends: Sequence[StorageAppend], hard_state: HardState | None) -> list[Record]:
    """Return the records for ``appends`` in replay order, followed by one for ``hard_state`` if it is given."""
    records: list[Record] = []
    for append in appends:
        if append.snapshot is not None:
            records.append(CheckpointRecord(append.snapshot))
        if append.entries:
            records.extend(entries_records(append.entries))
        if append.log_identity is not None:
            records.append(LogIdRecord(append.log_identity))
    if hard_state is not None:
        records.append(HardStateRecord(hard_state))
    return records
