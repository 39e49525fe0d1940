"""Computes the state that a member would recover from its disk after an immediate power loss."""

from __future__ import annotations

from typing import NamedTuple
from weakref import WeakKeyDictionary

from tests.doubles.files import MemoryFileSystem
from tests.simulation.disk import only_what_is_sure
from tests.simulation.invariants.invariant import Observed
from zetcd.common.scalars import Index, Term
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.raft import EntryType, HardState, SnapshotMetadata
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.log_storage import open_log

LOG_DIRECTORY = "/wal"


class DurableLog(NamedTuple):
    """The log that recovery would find."""

    hard_state: HardState
    #: The latest checkpoint mark. Its index is 0 if there is none.
    mark: SnapshotMetadata
    #: Lowest index that can be read.
    first_index: Index
    last_index: Index
    #: The term runs as (first index, term) pairs, in ascending order.
    runs: tuple[tuple[Index, Term], ...]
    #: Whether the member is still recovering and must not count toward a quorum.
    is_recovering: bool
    #: Whether the log contains a membership change that is not known to be committed.
    has_open_change: bool

    @property
    def last_term(self) -> Term:
        """The term of the last entry, or of the checkpoint mark if no entries follow it."""
        return self.runs[-1][1] if self.runs else self.mark.term

    def is_ahead_of(self, other: DurableLog) -> bool:
        """Return whether this log is not recovering and has a term and entries at least as recent as ``other``."""
        return (
            not self.is_recovering
            and self.hard_state.term >= other.hard_state.term
            and (self.last_term, self.last_index) >= (other.last_term, other.last_index)
        )

    def term_of(self, index: Index) -> Term:
        """Return the term of an entry, or 0 if the log does not contain it."""
        found = 0
        if self.first_index <= index <= self.last_index:
            for first, term in self.runs:
                if first <= index:
                    found = term
        return found


def durable_log(node: Observed, disk: MemoryFileSystem | None = None) -> DurableLog:
    """Return the part of a member's log that is guaranteed to be on disk."""
    disk = only_what_is_sure(node.disk, LOG_DIRECTORY) if disk is None else disk
    names = disk.list_names(LOG_DIRECTORY)
    files = [(name, disk.content_of(f"{LOG_DIRECTORY}/{name}")) for name in names]
    if node not in _LAST_READ or _LAST_READ[node][0] != files:
        _LAST_READ[node] = (files, _recovered(node, disk))
    return _LAST_READ[node][1]


#: Caches the latest result for each node, because recovery is slow and the disk is usually unchanged.
_LAST_READ: WeakKeyDictionary[Observed, tuple[object, DurableLog]] = WeakKeyDictionary()


def _recovered(node: Observed, disk: MemoryFileSystem) -> DurableLog:
    log = open_log(disk, LOG_DIRECTORY, node.log_options())
    state = log.state()
    log.close()
    return DurableLog(
        state.hard_state,
        state.snapshot,
        log.first_index,
        log.last_index,
        tuple((run.first_index, run.term) for run in state.term_runs),
        state.log_identity.is_recovering or state.history.is_outdated,
        any(
            each.type is EntryType.CONF_CHANGE and each.index > state.hard_state.commit
            for each in state.tail
        ),
    )


def checkpoint_files(node: Observed) -> CheckpointFiles:
    """Return the checkpoints that are guaranteed to be on a member's disk."""
    directory = node.config.snapshot_dir()
    disk = only_what_is_sure(node.disk, directory)
    return CheckpointFiles(disk, directory, node.config.cluster_id())


def durable_checkpoint(node: Observed, name: CheckpointName) -> CheckpointInfo | None:
    """Return a durable checkpoint, or None if it is missing or corrupt."""
    try:
        return checkpoint_files(node).verify(name)
    except FileNotFoundError, CorruptCheckpoint:
        return None


def newest_checkpoint(node: Observed) -> CheckpointInfo | None:
    """Return the latest intact checkpoint, or None if there is none."""
    files = checkpoint_files(node)
    for name in reversed(files.names()):
        try:
            return files.verify(name)
        except CorruptCheckpoint:
            continue
    return None
