"""Tracks the state of the log after replay, and where each entry is stored on disk.

The log index must never store the entries themselves. Its memory usage grows only with the number of terms, plus one
position per 64 KiB of log data.

Invariants
    - ``first_index <= last_index + 1``; an empty log has ``first_index == last_index + 1``.
    - Term runs are in ascending order by both index and term.
    - Positions are in ascending order by both index and disk location. Reading forward from the position found for an
      index always reaches the current entry at that index, meaning the one whose term matches the log.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Iterable
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, Term
from zetcd.core.wal.record import (
    CheckpointRecord,
    EntriesRecord,
    HardStateRecord,
    LogIdRecord,
    Record,
)
from zetcd.errors import InvariantViolation, WalCorruption
from zetcd.messages.raft import BOOTSTRAP_TERM, ConfState, HardState, LogIdentity, SnapshotMetadata
from zetcd.messages.storage import TermRun

#: Distance in bytes between two indexed positions in the log. A read scans at most this far to find its entry.
POSITION_SPACING_BYTES: Final = 64 * 1024

EMPTY_SNAPSHOT: Final = SnapshotMetadata(0, 0, ConfState())


class Location(NamedTuple):
    """The on-disk location of a batch."""

    #: Segment number.
    segment: int
    #: Byte offset in the segment.
    offset: int


class LogIndex:
    """Tracks the log's metadata, but not its entries. Every batch read or written is passed to `replay`.

    `check` asserts the invariants listed in the module docstring.
    """

    __slots__ = (
        "_position_indexes",
        "_position_offsets",
        "_position_segments",
        "_run_indexes",
        "_run_terms",
        "first_index",
        "hard_state",
        "last_index",
        "log_identity",
        "previous_term",
        "snapshot",
    )

    def __init__(self, *, first_index: Index = 1, previous_term: Term = 0) -> None:
        """Initialize an empty log whose next entry will have the index ``first_index``."""
        #: The lowest log index that is stored on disk.
        self.first_index = first_index
        #: The highest index in the log.
        self.last_index = first_index - 1
        #: The term of the entry before ``first_index``, or 0 if the term is unknown or there is no such entry.
        self.previous_term = previous_term
        self.hard_state = HardState()
        self.log_identity = LogIdentity()
        #: The latest checkpoint recorded in the log (the checkpoint *mark*). Its index is 0 if there is no checkpoint.
        self.snapshot = EMPTY_SNAPSHOT
        self._run_indexes: array[int] = array("Q")
        self._run_terms: array[int] = array("Q")
        self._position_indexes: array[int] = array("Q")
        self._position_segments: array[int] = array("Q")
        self._position_offsets: array[int] = array("Q")

    # --- replay --------------------------------------------------------------------------------

    def replay(
        self, records: Iterable[Record], location: Location, *, ends_at: Index | None = None
    ) -> int:
        """Replay the records in the batch at ``location``, and return the number of entries they contain.

        Args:
            records: the batch's records.
            location: where the batch starts.
            ends_at: the last log index recorded when the batch was written, or None if the batch is being written now.

        Raises:
            WalCorruption: the records are not a valid continuation of the log.
        """
        count, mark = 0, None
        for record in records:
            if type(record) is EntriesRecord:
                self._append(record, location)
                count += record.entries_count
            elif type(record) is HardStateRecord:
                self._set_hard_state(record.hard_state)
            elif type(record) is LogIdRecord:
                self.log_identity = record.log_identity
            elif type(record) is CheckpointRecord:
                mark = record.snapshot
                self._mark(mark)
                if ends_at is not None and self._is_bootstrap_mark(mark):
                    self._replace(mark)
        if ends_at is not None and ends_at != self.last_index:
            if mark is None or mark.index != ends_at or mark.index >= self.first_index:
                raise WalCorruption(
                    f"the log should end at index {ends_at}, but ends at {self.last_index}"
                )
            # When this checkpoint was written, it replaced the log because of a conflicting entry. The segment with
            # that entry has since been deleted, but replay must still discard the entries after the checkpoint.
            self._replace(mark)
        return count

    def _append(self, record: EntriesRecord, location: Location) -> None:
        first, term, count, _ = record
        if first == 0 or first > self.last_index + 1 or count == 0:
            raise WalCorruption(
                f"cannot append {count} entries at index {first} to a log that ends at index {self.last_index}"
            )
        if first <= self.hard_state.commit:
            raise WalCorruption(
                f"entries starting at index {first} would replace committed entries (the commit index is "
                f"{self.hard_state.commit})"
            )
        if first <= self.last_index:
            self._truncate(first)
        if term < self.last_term:
            raise WalCorruption(
                f"entries from index {first} have term {term} after term {self.last_term}"
            )
        if not self._run_terms or self._run_terms[-1] != term:
            self._run_indexes.append(first)
            self._run_terms.append(term)
        if self._is_position_due(location):
            self._position_indexes.append(first)
            self._position_segments.append(location.segment)
            self._position_offsets.append(location.offset)
        self.last_index = first + count - 1

    def _truncate(self, first: Index) -> None:
        """Discard the terms and positions of all entries from ``first`` onward."""
        while self._run_indexes and self._run_indexes[-1] >= first:
            self._run_indexes.pop()
            self._run_terms.pop()
        while self._position_indexes and self._position_indexes[-1] >= first:
            self._drop_last_position()
        if first < self.first_index:
            # The overwritten entries started in an earlier segment that has since been deleted.
            self.first_index = first
            self.previous_term = 0
        self.last_index = first - 1

    def _drop_last_position(self) -> None:
        self._position_indexes.pop()
        self._position_segments.pop()
        self._position_offsets.pop()

    def _is_position_due(self, location: Location) -> bool:
        if not self._position_indexes or self._position_segments[-1] != location.segment:
            return True
        return location.offset - self._position_offsets[-1] >= POSITION_SPACING_BYTES

    def _set_hard_state(self, state: HardState) -> None:
        if state.term < self.hard_state.term:
            raise WalCorruption(
                f"the hard state's term decreased from {self.hard_state.term} to {state.term}"
            )
        self.hard_state = state

    def _mark(self, snapshot: SnapshotMetadata) -> None:
        """Replay a checkpoint mark. If its entry is not in the log, the checkpoint replaces the log (Raft §7)."""
        if snapshot.index < self.snapshot.index:
            raise WalCorruption(
                f"the checkpoint mark moved backward from index {self.snapshot.index} to {snapshot.index}"
            )
        known_term = self.term_of(snapshot.index)
        self.snapshot = snapshot
        if snapshot.index > self.last_index or known_term not in {None, snapshot.term}:
            self._replace(snapshot)
        elif snapshot.index == self.first_index - 1:
            self.previous_term = snapshot.term

    def _is_bootstrap_mark(self, snapshot: SnapshotMetadata) -> bool:
        """Return whether a checkpoint was recorded before the first election, at the end of the bootstrap entries.

        When version 0.1.0 restores a snapshot file, it records a checkpoint at the end of the bootstrap entries.
        Replaying those entries does not reproduce the checkpoint's data, so a member that received the entries instead
        of the checkpoint would be missing that data.
        """
        return snapshot.index == self.last_index and self.hard_state.term == BOOTSTRAP_TERM

    def _replace(self, snapshot: SnapshotMetadata) -> None:
        """Reset to an empty log that starts after ``snapshot``."""
        del self._run_indexes[:], self._run_terms[:]
        del self._position_indexes[:], self._position_segments[:], self._position_offsets[:]
        self.first_index = snapshot.index + 1
        self.last_index = snapshot.index
        self.previous_term = snapshot.term

    # --- reading -------------------------------------------------------------------------------

    @property
    def last_term(self) -> Term:
        """The term of the last entry, or ``previous_term`` if the log is empty."""
        return self._run_terms[-1] if self._run_terms else self.previous_term

    def term_of(self, index: Index) -> Term | None:
        """Return the term of the entry at ``index``, or None if it is unknown."""
        if index == self.snapshot.index:
            return self.snapshot.term
        if not self.first_index <= index <= self.last_index:
            return None
        return self._run_terms[bisect_right(self._run_indexes, index) - 1]

    def term_runs(self) -> tuple[TermRun, ...]:
        """Return the log's term runs from `start` onward."""
        start, _ = self.start()
        if start > self.last_index:
            return ()
        begin = bisect_right(self._run_indexes, start) - 1
        return tuple(
            TermRun(max(start, self._run_indexes[at]), self._run_terms[at])
            for at in range(begin, len(self._run_indexes))
        )

    def start(self) -> tuple[Index, Term]:
        """Return the first readable index for which the previous entry's term is known, along with that term.

        The entry before ``first_index`` has been deleted. If its term is unknown, the log is treated as starting one
        entry later.
        """
        first = self.first_index
        if first == 1:
            return 1, 0
        if self.snapshot.index == first - 1:
            return first, self.snapshot.term
        if self.previous_term or first > self.last_index:
            return first, self.previous_term
        return first + 1, self.term_of(first) or 0

    def locate(self, index: Index) -> Location:
        """Return the disk location at which to start scanning for the entry at ``index``."""
        at = bisect_right(self._position_indexes, index) - 1
        if at < 0 or index > self.last_index:
            raise InvariantViolation(f"no disk position is recorded for index {index}")
        return Location(self._position_segments[at], self._position_offsets[at])

    def position_above(self, index: Index) -> Location | None:
        """Return the location of the first indexed batch whose entries all follow ``index``, or None."""
        at = bisect_right(self._position_indexes, index)
        if at == len(self._position_indexes):
            return None
        return Location(self._position_segments[at], self._position_offsets[at])

    def tail_index(self, bytes_max: int, ends: dict[int, int]) -> Index:
        """Return the log index of the first recorded position in the last ``bytes_max`` bytes of the log.

        Args:
            bytes_max: the maximum distance from the end of the log, in bytes.
            ends: the end offset of the last batch in each segment, keyed by segment number.
        """
        assert self._position_indexes, "the log has no entries"
        last = len(self._position_indexes) - 1
        distance = 0
        segment = max(ends)
        for at in range(last, -1, -1):
            while segment > self._position_segments[at]:
                distance += ends[segment]
                segment -= 1
            if distance + ends[segment] - self._position_offsets[at] > bytes_max:
                return self._position_indexes[min(at + 1, last)]
        return self._position_indexes[0]

    # --- release -------------------------------------------------------------------------------

    def last_index_through(self, segment: int) -> Index:
        """Return the last index that would be lost by deleting all segments up to and including ``segment``."""
        at = bisect_right(self._position_segments, segment)
        is_last = at == len(self._position_indexes)
        return self.last_index if is_last else self._position_indexes[at] - 1

    def release(self, segment: int) -> None:
        """Discard the positions in all segments before ``segment``, because those segments are being deleted."""
        keep = 0
        while keep < len(self._position_segments) and self._position_segments[keep] < segment:
            keep += 1
        del self._position_indexes[:keep], self._position_segments[:keep]
        del self._position_offsets[:keep]
        first = self._position_indexes[0] if self._position_indexes else self.last_index + 1
        self.previous_term = self.term_of(first - 1) or self.previous_term
        self.first_index = first

    # --- invariants ----------------------------------------------------------------------------

    def check(self) -> None:
        """Assert the invariants listed in the module docstring."""
        assert self.first_index <= self.last_index + 1
        assert list(self._run_indexes) == sorted(set(self._run_indexes))
        assert list(self._run_terms) == sorted(set(self._run_terms))
        assert list(self._position_indexes) == sorted(set(self._position_indexes))
        places = list(zip(self._position_segments, self._position_offsets, strict=True))
        assert places == sorted(places)
        if self.last_index >= self.first_index:
            assert self._position_indexes[0] <= self.first_index
            assert self._run_indexes[0] <= self.first_index

    def check_recovered(self, *, allows_gap: bool = False) -> None:
        """Check the log after recovery has replayed it.

        If ``allows_gap`` is set, entries may be missing between the latest checkpoint and the start of the log.

        Raises:
            WalCorruption: committed entries are missing.
        """
        if self.hard_state.commit > self.last_index:
            raise WalCorruption(
                f"the log ends at index {self.last_index} but index "
                f"{self.hard_state.commit} was committed"
            )
        if self.first_index > self.snapshot.index + 1 and not allows_gap:
            raise WalCorruption(
                f"the log begins at index {self.first_index} but the newest checkpoint is at "
                f"{self.snapshot.index}, so the segments in between are missing"
            )
        if self.hard_state.term < self.last_term:
            raise WalCorruption(
                f"the last log entry has term {self.last_term}, but the hard state is only at term "
                f"{self.hard_state.term}"
            )
