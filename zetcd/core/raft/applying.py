"""Sends each committed entry to the apply actor once, in order, and tracks that actor's progress."""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import membership, refill
from zetcd.core.raft.log_tail import entries_bytes, limit_bytes
from zetcd.messages.raft import EntryType
from zetcd.messages.storage import LogRead, StorageApply

if TYPE_CHECKING:
    from collections.abc import Sequence

    from zetcd.common.scalars import Index
    from zetcd.core.raft.raft import Raft
    from zetcd.messages.digest import DigestResult
    from zetcd.messages.raft import LogEntry, SnapshotMetadata
    from zetcd.messages.storage import ApplyState, LogReadResp


class ApplyTracker:
    """Tracks the entries that have been sent to the apply actor but not yet reported as applied.

    Invariant: ``sizes`` is sorted by index, and ``bytes_total`` is the sum of its byte counts.
    """

    __slots__ = (
        "bytes_total",
        "comparison",
        "is_log_suspect",
        "read",
        "read_low",
        "sizes",
        "snapshot_to_load",
        "wanted_snapshot",
    )

    def __init__(self) -> None:
        #: The last index and size in bytes of each batch that has not been reported as applied yet.
        self.sizes: list[tuple[Index, int]] = []
        self.bytes_total = 0
        #: The ``low`` index of the outstanding `LogRead` for the apply actor, or 0 if there is none.
        self.read_low: Index = 0
        #: The response to the `LogRead`, retained until its entries are sent to the apply actor.
        self.read: LogReadResp | None = None
        #: The snapshot that the apply actor must load before applying more entries, if any.
        self.snapshot_to_load: SnapshotMetadata | None = None
        #: If nonzero, no entries are applied until a snapshot at or after this index arrives (see `refill`).
        self.wanted_snapshot: Index = 0
        #: Whether that snapshot replaces entries that may be wrong, in which case a majority must have confirmed it.
        self.is_log_suspect = False
        #: The result of the latest comparison that another member has led.
        self.comparison: DigestResult | None = None

    def forget_batches(self) -> None:
        """Discard the outstanding batches, because the apply process that received them has exited."""
        self.sizes.clear()
        self.bytes_total = 0
        self.forget_read()

    def forget_read(self) -> None:
        """Discard any pending or completed log read, because its entries are no longer the next to be applied."""
        self.read = None
        self.read_low = 0

    def check(self) -> None:
        """Assert the invariant."""
        indexes = [index for index, _ in self.sizes]
        assert indexes == sorted(indexes)
        assert self.bytes_total == sum(count for _, count in self.sizes)


def has_storage_apply(r: Raft) -> bool:
    """Return whether `take_storage_apply` has any work to do."""
    return r.applying.snapshot_to_load is not None or _can_send_entries(r)


def _can_send_entries(r: Raft) -> bool:
    """Return whether the next committed entries are ready to be sent to the apply actor or read from disk."""
    log = r.log
    if log.applying >= log.committed or r.applying.bytes_total >= r.options.applying_bytes_max:
        return False
    is_in_memory = log.applying + 1 >= log.tail.first_index
    return is_in_memory or r.applying.read is not None or r.applying.read_low == 0


def take_storage_apply(r: Raft) -> tuple[StorageApply | None, SnapshotMetadata | None]:
    """Return the next entries for the apply actor, along with any snapshot that it must load first."""
    snapshot, r.applying.snapshot_to_load = r.applying.snapshot_to_load, None
    if not _can_send_entries(r):
        return None, snapshot
    entries = _next_entries(r)
    if not entries:
        return None, snapshot
    log = r.log
    log.applying = entries[-1].index
    committed = log.committed
    for entry in entries:
        if entry.type == EntryType.CONF_CHANGE:
            membership.apply_change(r, entry)
            r.persistence.commit_to_persist = entry.index
    if r.applying.wanted_snapshot:
        return None, snapshot
    bytes_count = entries_bytes(entries)
    r.applying.bytes_total += bytes_count
    r.applying.sizes.append((log.applying, bytes_count))
    return StorageApply(tuple(entries), committed), snapshot


def _next_entries(r: Raft) -> Sequence[LogEntry]:
    """Return the next entries to apply, from memory or disk. The result is empty while a disk read is pending."""
    log = r.log
    low = log.applying + 1
    response, r.applying.read = r.applying.read, None
    if low >= log.tail.first_index:
        held = log.tail.slice(low, log.committed + 1)
        return limit_bytes(held, r.options.apply_bytes_max)
    if response is not None and response.low == low:
        return response.entries
    r.applying.read_low = low
    high = min(log.committed + 1, log.tail.first_index)
    r.log_reads.append(LogRead(0, low, high, r.options.apply_bytes_max))
    return ()


def handle_log_read(r: Raft, response: LogReadResp) -> None:
    """Keep the entries that were read from disk until they can be sent to the apply actor."""
    if response.low != r.applying.read_low:
        return
    r.applying.read_low = 0
    log = r.log
    entries = response.entries
    is_wanted = bool(entries) and response.low == log.applying + 1
    # Committed entries are never replaced, so these checks fail only if the wal actor read the wrong entries.
    if is_wanted and entries[-1].index <= log.committed and log.contains_entries(entries):
        r.applying.read = response


def record_applied(r: Raft, index: Index) -> None:
    """Record that the apply actor has reached ``index``."""
    log = r.log
    if index <= log.applied:
        return
    assert index <= log.applying, (
        "the applied index is beyond the last entry sent to the apply actor"
    )
    log.applied = index
    done = 0
    for last_index, bytes_count in r.applying.sizes:
        if last_index > index:
            break
        r.applying.bytes_total -= bytes_count
        done += 1
    del r.applying.sizes[:done]


def resume(r: Raft, state: ApplyState) -> None:
    """Resume sending entries to a restarted apply actor, starting after the applied index that it reports.

    The membership is not rolled back, so membership changes up to ``conf_index`` do not take effect a second time.
    """
    log = r.log
    handed = log.applying
    r.applying.forget_batches()
    r.applying.wanted_snapshot = 0
    log.applied = state.applied_index
    log.applying = state.applied_index
    if state.applied_index < log.snapshot_index:
        # The store needs entries that have been compacted out of the log, so the store must load a snapshot.
        assert r.snapshot is not None, "the log was compacted, but there is no snapshot"
        refill.load_or_request(r, r.snapshot, state.missing_index)
    elif state.applied_index > max(handed, r.conf_index):
        # The store was loaded from a newer checkpoint. Adopt the checkpoint's membership, because the changes leading
        # up to it will never be applied individually.
        r.conf_index = state.applied_index
        r.open_changes = [index for index in r.open_changes if index > r.conf_index]
        membership.switch_to(r, state.conf_state)
    refill.skip_suspect_entries(r, state.suspect_index)
