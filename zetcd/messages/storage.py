"""Messages from the raft actor to the wal and apply actors, and their responses.

As with asynchronous storage writes in etcd-raft, the raft actor sends the data to be persisted together with the
responses that must be held back until that data is durable. Messages to the same target are processed in order and are
never dropped, but there is no ordering between different targets.
"""

from __future__ import annotations

from zetcd.common.scalars import Index, NodeID, Term
from zetcd.messages.base import Message
from zetcd.messages.raft import (
    ConfState,
    HardState,
    HistoryState,
    LogEntry,
    LogIdentity,
    PeerMessage,
    SnapshotMetadata,
)


class StorageAppend(Message, frozen=True, tag=150):
    """raft → wal: carries data to persist with a single fdatasync, and opaque ``responses`` to forward afterward."""

    #: The consecutive entries to append. They may overwrite a suffix of the existing log.
    entries: tuple[LogEntry, ...] = ()
    #: The new hard state, or None if it is unchanged.
    hard_state: HardState | None = None
    #: The snapshot to install, if any.
    snapshot: SnapshotMetadata | None = None
    #: The messages to deliver after the write. Each goes to a peer, or to the local raft actor if ``to`` is this node's
    #: id.
    responses: tuple[PeerMessage, ...] = ()
    #: The log's new identity, or None if it is unchanged.
    log_identity: LogIdentity | None = None
    #: The new history state, or None if it is unchanged. It is persisted before the other fields.
    history: HistoryState | None = None


class Appended(Message, frozen=True, tag=151):
    """wal → raft: reports that an fdatasync has completed, and returns the responses attached to its writes.

    Writes are reported in order, and everything appended so far is durable. A follower's wal actor may delay this
    message by up to 40 ms, to report several syncs together.
    """

    responses: tuple[PeerMessage, ...]
    #: The duration of the fdatasync call in microseconds, for use in status output and metrics.
    fsync_us: int = 0
    #: The number of entries persisted by this fdatasync call (the group commit size).
    entries_count: int = 0


class StorageApply(Message, frozen=True, tag=152):
    """raft → apply: delivers a run of consecutive committed entries, in log order.

    After a restart of the apply actor, the entries that follow its `ApplyState` are sent again.
    """

    entries: tuple[LogEntry, ...]
    #: The raft actor's commit index, used to compute the apply lag.
    committed: Index


class Applied(Message, frozen=True, tag=153):
    """apply → raft: reports that all entries up to ``index`` have been applied and are visible in LMDB."""

    index: Index


class LogRead(Message, frozen=True, tag=154):
    """raft → wal: requests the entries in ``[low, high)``, which the raft actor no longer has in memory."""

    #: The peer that needs the entries, or 0 if the apply actor needs them. The response echoes this value.
    target: NodeID
    low: Index
    high: Index
    #: The maximum size of the response. At least one entry is returned, even if it exceeds this size.
    bytes_max: int


class LogReadResp(Message, frozen=True, tag=155):
    """wal → raft: returns the requested log entries.

    The response may contain fewer entries than requested, and is empty if they have been compacted or overwritten.
    """

    target: NodeID
    low: Index
    entries: tuple[LogEntry, ...]


class LivenessQuery(Message, frozen=True, tag=158):
    """raft → wal, apply: a liveness probe, sent once to an actor that has not sent any messages recently.

    A probe can safely be lost, because a dead actor would not have responded anyway and a restarted actor is probed
    again.
    """


class LivenessResponse(Message, frozen=True, tag=159):
    """wal, apply → raft: the response to `LivenessQuery`, sent in the same event loop iteration."""

    #: The pid of the responding process. The raft actor uses it to check whether the process has been stopped by the
    #: kernel.
    pid: int


class TermRun(Message, frozen=True):
    """A run of entries with the same ``term``, extending from ``first_index`` to the start of the next run."""

    first_index: Index
    term: Term


class WalState(Message, frozen=True, tag=156):
    """wal → raft, during resync: describes the log recovered from disk.

    The Raft core is initialized from this message and `ApplyState`.

    All state that it reports is durable. The raft and wal actors restart together, so neither misses a message.
    """

    hard_state: HardState
    #: The latest checkpoint recorded in the log. If there is no checkpoint, the index and term are both 0.
    snapshot: SnapshotMetadata
    last_index: Index
    #: The terms of all entries in the log, as an ordered list of runs. The list is empty if the log has no entries.
    term_runs: tuple[TermRun, ...]
    #: The most recent entries, up to the configured limit. Older entries can be fetched with `LogRead`.
    tail: tuple[LogEntry, ...]
    #: The first readable index, or 0 if the log starts immediately after the checkpoint. It can be lower than the
    #: checkpoint's index so that followers that are only slightly behind can catch up from the log.
    first_index: Index = 0
    #: The term of the entry immediately before ``first_index``.
    previous_term: Term = 0
    log_identity: LogIdentity = LogIdentity()
    history: HistoryState = HistoryState()


class ApplyState(Message, frozen=True, tag=157):
    """apply → raft, during resync: reports the applied index and the cluster membership as of that index."""

    applied_index: Index
    applied_term: Term
    conf_state: ConfState
    #: The minimum checkpoint index that the apply actor requires. It is 0 unless the actor failed to find an intact
    #: checkpoint.
    missing_index: Index = 0
    #: Whether a disk error occurred while reading a checkpoint. If so, the required checkpoint may still be found on a
    #: retry.
    had_read_error: bool = False
    #: The first log entry that may be wrong, or 0 if there is none. A store that lacks it needs a snapshot.
    suspect_index: Index = 0
