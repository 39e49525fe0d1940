"""Maintains a member's view of the replicated log, including its terms, cursors and most recent entries.

The following diagram shows the log's cursors in ascending order, assuming that they are all different::

      snapshot_index   compacted up to here
            │   applied     reported by the apply actor
            │      │   applying    sent to the apply actor
            │      │      │   committed   persisted by a quorum
            │      │      │       │            last_index
    ────────┴──────┴──────┴───────┴────────────────┤
            .......[tail: entries in memory        ]
                                ▲       ▲
                             durable  handed       synced by / sent to the wal actor

``durable`` and ``committed`` advance independently. While its own disk is still busy, a leader can commit entries that
its followers have persisted, and a follower can apply entries that the leader has committed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft.log_tail import LogTail, entries_bytes
from zetcd.core.raft.term_runs import TermRuns

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index, Term
    from zetcd.core.raft.options import RaftStart
    from zetcd.messages.raft import LogEntry, SnapshotMetadata


class RaftLog:
    """A member's Raft log.

    Invariants:
        * ``snapshot_index <= committed <= last_index``; ``durable <= handed <= last_index``.
        * Committed entries are never truncated (Raft §5.3, Leader Append-Only and Log Matching).
        * ``applied <= applying <= committed``, except just after a restart, when the store may reflect entries that the
          local log has lost. The leader resends those entries, but they are not applied again.
        * The in-memory tail contains every entry after ``min(durable, committed)`` that has been appended since
          startup.
    """

    __slots__ = (
        "_runs",
        "agreed",
        "applied",
        "applying",
        "committed",
        "durable",
        "last_index",
        "last_term",
        "snapshot_index",
        "snapshot_term",
        "submitted",
        "tail",
        "tail_bytes_max",
        "uncommitted_bytes",
        "unstable_bytes",
        "unsubmitted_bytes",
    )

    def __init__(self, start: RaftStart, *, tail_bytes_max: int) -> None:
        """Build the log from the state that was recovered from disk."""
        #: The index of the last compacted entry, or 0 if the log has never been compacted.
        self.snapshot_index: Index = start.snapshot.index
        self.snapshot_term: Term = start.snapshot.term
        if start.first_index:
            # The log still has entries from before the snapshot.
            assert start.first_index <= start.snapshot.index + 1, (
                "there is a gap between the snapshot and the first log entry"
            )
            self.snapshot_index = start.first_index - 1
            self.snapshot_term = start.previous_term
        self.last_index: Index = start.last_index
        self._runs = TermRuns(start.term_runs)
        self.last_term: Term = self.snapshot_term
        if self.last_index > self.snapshot_index:
            self.last_term = self._runs.term_at(self.last_index)
        self.tail = LogTail(start.tail, next_index=start.last_index + 1)
        #: When the in-memory tail exceeds this size, entries that are both durable and committed are evicted.
        self.tail_bytes_max = tail_bytes_max
        #: The index of the last entry sent to the wal actor.
        self.submitted: Index = start.last_index
        #: Size of the entries that have not been sent to the wal actor yet.
        self.unsubmitted_bytes = 0
        #: The last index that is known to be durable on this member's disk.
        self.durable: Index = start.last_index
        self.committed: Index = self._initial_commit(start)
        self.applying: Index = start.applied_index
        if start.applied_index < self.snapshot_index:
            # The store needs entries that have been compacted out of the log, so the snapshot must be loaded first.
            self.applying = start.snapshot.index
        self.applied: Index = start.applied_index
        #: The index up to which this follower's log matches the leader's, including entries that are not durable yet,
        #: or 0 if unknown.
        self.agreed: Index = 0
        #: Total size of the entries that have not been persisted yet (those after ``durable``).
        self.unstable_bytes = 0
        #: Total size of the uncommitted entries in memory.
        self.uncommitted_bytes = self._tail_bytes_after(self.committed)
        self.trim()

    def _initial_commit(self, start: RaftStart) -> Index:
        """Derive the initial commit index from the persisted commit index and the applied index.

        The commit index is persisted only along with other data, so the applied index may be higher. However, the store
        may be ahead of the log or conflict with it. For example, the log may still contain an old entry whose
        replacement was applied but never written to disk. The applied index is therefore used only if its term matches
        the log.
        """
        # A snapshot covers only committed entries.
        commit = min(max(start.hard_state.commit, start.snapshot.index), self.last_index)
        if self.term_at(start.applied_index) == start.applied_term:
            commit = max(commit, start.applied_index)
        return commit

    # --- reading --------------------------------------------------------------------------------

    @property
    def first_index(self) -> Index:
        """The first index that has not been compacted, or ``last_index + 1`` if the log is empty."""
        return self.snapshot_index + 1

    def term_at(self, index: Index) -> Term | None:
        """Return the term of the entry at ``index``, or None if it is compacted or beyond the end of the log."""
        if index == self.last_index:
            return self.last_term
        if index > self.last_index or index < self.snapshot_index:
            return None
        if index == self.snapshot_index:
            return self.snapshot_term
        return self._runs.term_at(index)

    def is_up_to_date(self, last_index: Index, last_term: Term) -> bool:
        """Return whether a log that ends with the given entry is at least as up to date as this one (Raft §5.4.1)."""
        if last_term != self.last_term:
            return last_term > self.last_term
        return last_index >= self.last_index

    def find_conflict_by_term(self, index: Index, term: Term) -> tuple[Index, Term]:
        """Find the last entry at or before ``index`` whose term is at most ``term``.

        After a rejected append, both the leader and the follower use this method to skip an entire term at a time (Raft
        §5.3). No entry after the returned one can match a log whose entry at ``index`` has the given ``term``.

        Returns:
            The entry's index and term. If no entry after the snapshot qualifies, the snapshot's index and term are
            returned, because earlier terms are unknown. If ``index`` has been compacted, the result is ``(index, 0)``.
        """
        index = min(index, self.last_index)
        if index <= self.snapshot_index:
            return index, self.term_at(index) or 0
        index = self._runs.last_at_most(index, term)
        return index, self.term_at(index) or 0

    def contains_entries(self, entries: Sequence[LogEntry]) -> bool:
        """Return whether ``entries``, which were read from disk earlier, are all still in the log."""
        return all(self.term_at(entry.index) == entry.term for entry in entries)

    def take_unsubmitted(self) -> tuple[LogEntry, ...]:
        """Return the entries that have not been sent to the wal actor yet, and mark them as sent."""
        self.unsubmitted_bytes = 0
        if self.submitted == self.last_index:
            return ()
        entries = tuple(self.tail.slice(self.submitted + 1, self.last_index + 1))
        self.submitted = self.last_index
        return entries

    # --- appending, truncating and compacting ---------------------------------------------------

    def append(self, entries: Sequence[LogEntry]) -> None:
        """Append ``entries`` to the log."""
        if not entries:
            return
        assert entries[0].index == self.last_index + 1, (
            "appended entries must immediately follow the last log entry"
        )
        bytes_count = entries_bytes(entries)
        self.tail.append(entries, bytes_count)
        self.unsubmitted_bytes += bytes_count
        self.unstable_bytes += bytes_count
        self.uncommitted_bytes += bytes_count
        last = entries[-1]
        if last.term != self.last_term or not self._runs.terms:
            for entry in entries:
                self._runs.append(entry.index, entry.term)
        self.last_index = last.index
        self.last_term = last.term

    def try_merge(
        self, prev_index: Index, prev_term: Term, entries: Sequence[LogEntry]
    ) -> Index | None:
        """Merge the leader's ``entries`` into the log after ``prev_index`` (Raft §5.3).

        Existing entries are removed only if they *conflict* with the new ones. This prevents a delayed message with
        fewer entries from removing entries that a newer message added.

        Returns:
            The last index that is now known to match the leader's log, or None if the logs do not match at
            ``prev_index``.
        """
        if self.term_at(prev_index) != prev_term:
            return None
        last_new = prev_index + len(entries)
        if prev_index == self.last_index:
            self.append(entries)
            return last_new
        for place, entry in enumerate(entries):
            if self.term_at(entry.index) != entry.term:
                if entry.index <= self.last_index:
                    self._truncate_from(entry.index)
                self.append(entries[place:])
                break
        return last_new

    def _truncate_from(self, index: Index) -> None:
        """Remove the entries from ``index`` onward, because a newer leader has replaced them."""
        assert index > self.committed, f"entry {index} is committed and cannot be replaced"
        last_term = self.term_at(index - 1)
        assert last_term is not None
        self.tail.truncate_from(index)
        self._runs.truncate_from(index)
        self.last_index = index - 1
        self.last_term = last_term
        # The replacement entries are not durable until their own write completes. The wal actor processes messages in
        # order, and a response to an older write can be recognized by its term.
        self.submitted = min(self.submitted, self.last_index)
        self.durable = min(self.durable, self.last_index)
        self.unstable_bytes = self._tail_bytes_after(self.durable)
        self.uncommitted_bytes = self._tail_bytes_after(self.committed)

    def restore(self, snapshot: SnapshotMetadata) -> None:
        """Replace the entire log with ``snapshot``."""
        assert snapshot.index > self.committed, "a snapshot must not roll back committed entries"
        self.durable = min(self.durable, self.committed)
        self.snapshot_index = snapshot.index
        self.snapshot_term = snapshot.term
        self._runs.clear()
        self.tail.restart(snapshot.index + 1)
        self.last_index = snapshot.index
        self.last_term = snapshot.term
        self.submitted = snapshot.index
        self.committed = snapshot.index
        self.applying = max(self.applying, snapshot.index)
        self.unstable_bytes = 0
        self.uncommitted_bytes = 0

    def compact(self, index: Index) -> Index:
        """Compact the log up to ``index``, discarding only entries that are both applied and durable.

        Returns:
            The new ``snapshot_index``.
        """
        index = min(index, self.applied, self.durable, self.committed)
        if index <= self.snapshot_index:
            return self.snapshot_index
        term = self.term_at(index)
        assert term is not None
        self._runs.drop_before(index + 1)
        if index == self.last_index:
            self._runs.clear()
        self.tail.drop_before(index + 1)
        self.snapshot_index = index
        self.snapshot_term = term
        return index

    def trim(self) -> None:
        """Evict durable, committed entries from memory if the tail is too large."""
        # Allow the tail to exceed the limit by an eighth, so that the list is not shifted too often.
        limit = self.tail_bytes_max
        if self.tail.bytes_total > limit + limit // 8:
            self.tail.trim(limit, through=min(self.durable, self.committed))

    def _tail_bytes_after(self, index: Index) -> int:
        """Return the total size of the in-memory entries after ``index``."""
        tail = self.tail
        low = min(max(index + 1, tail.first_index), tail.next_index)
        return entries_bytes(tail.slice(low, tail.next_index))

    # --- cursors --------------------------------------------------------------------------------

    def commit_to(self, index: Index) -> bool:
        """Advance the commit index to ``index``, and return whether it changed."""
        if index <= self.committed:
            return False
        assert index <= self.last_index, "cannot commit beyond the end of the log"
        tail = self.tail
        low = min(max(self.committed + 1, tail.first_index), index + 1)
        if low <= index:
            self.uncommitted_bytes -= entries_bytes(tail.slice(low, index + 1))
        self.committed = index
        self.trim()
        return True

    def record_durable(self, index: Index, term: Term) -> bool:
        """Record that the local log is durable up to the entry with the given ``index`` and ``term``.

        Returns:
            Whether ``durable`` advanced. It does not advance if the entry has since been replaced.
        """
        if index <= self.durable or self.term_at(index) != term:
            return False
        low = max(self.durable + 1, self.tail.first_index)
        if low <= index:
            self.unstable_bytes -= entries_bytes(self.tail.slice(low, index + 1))
        self.durable = index
        self.trim()
        return True

    def check(self) -> None:
        """Assert the invariants."""
        assert self.snapshot_index <= self.committed <= self.last_index
        assert self.durable <= self.submitted <= self.last_index
        assert self.applied <= self.applying
        assert self.tail.next_index == self.last_index + 1
        assert self.tail.first_index > self.snapshot_index
        assert self.unstable_bytes == self._tail_bytes_after(self.durable)
        assert self.uncommitted_bytes == self._tail_bytes_after(self.committed)
        runs = self._runs
        runs.check()
        assert bool(runs.first_indexes) == (self.last_index > self.snapshot_index)
        if runs.first_indexes:
            assert runs.first_indexes[0] == self.first_index, (
                "the first run of same-term entries must start at the log's first index"
            )
            assert runs.first_indexes[-1] <= self.last_index
            assert runs.terms[0] >= self.snapshot_term
            assert runs.terms[-1] == self.last_term
        for entry in self.tail.slice(self.tail.first_index, self.tail.next_index):
            assert entry.term == self.term_at(entry.index), (
                "the term of an in-memory entry does not match the term recorded for its index"
            )
        self.tail.check()
