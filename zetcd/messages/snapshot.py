"""Messages for creating checkpoints, recording them in the log, and transferring them to peers.

A checkpoint is a file that contains the entire state machine as of a particular applied index. It becomes valid once a
matching record, called a mark, has been persisted in the log. The same file serves as the snapshot that a lagging peer
fetches (Raft §7). Snapshots are transferred over a separate connection so that they never block heartbeats.
"""

from __future__ import annotations

from zetcd.common.scalars import Index, NodeID, Revision, Term, Ticks
from zetcd.messages.base import Message
from zetcd.messages.raft import InstallSnapshot, SnapshotMetadata

# --- within a node ------------------------------------------------------------------------------


class LogSize(Message, frozen=True, tag=220):
    """wal → snapshot, periodically: reports how much of the log would have to be replayed after a restart."""

    #: The index of the last persisted entry.
    last_index: Index
    #: The index of the latest checkpoint mark, or 0 if there is none.
    marked_index: Index
    #: The number of bytes in the log after ``marked_index``.
    bytes_since_mark: int
    #: `ReplaceFiles` requires a checkpoint at or after this index, and the deletion of all earlier ones.
    #: Otherwise, the value is 0.
    checkpoint_floor: Index = 0
    #: The name and current write offset of each log segment.
    segments: tuple[tuple[str, int], ...] = ()
    #: How long background work should pause after each step to leave the disk available for log writes.
    pause_seconds: float = 0.0
    #: Repairing the damaged log requires a verified checkpoint at or after this index. The value is 0 if the log is
    #: intact.
    repair_index: Index = 0
    #: The index of the first entry that the log still holds.
    first_index: Index = 0


class CheckpointMark(Message, frozen=True, tag=221):
    """snapshot → wal: reports that a checkpoint has been persisted.

    The wal actor records the checkpoint in the log as soon as the log reaches the checkpoint's index.

    By then, the file has been synced and renamed, and its directory synced. Only one mark is outstanding at a time.
    """

    snapshot: SnapshotMetadata


class CheckpointMarked(Message, frozen=True, tag=222):
    """wal → snapshot and raft: confirms that a checkpoint mark is durable. The log now starts at ``first_index``.

    This message is resent to the raft actor after log segments have been deleted.
    """

    snapshot: SnapshotMetadata
    first_index: Index


class CheckpointsKept(Message, frozen=True, tag=235):
    """snapshot → wal: indicates that the log entries after ``index`` may be needed for a restart.

    Once the configured number of checkpoints have been created and recorded in the log, ``index`` is the index of the
    oldest checkpoint. Until then, ``index`` is 0 and the entire log must be retained.

    A restarted wal actor deletes no segments until it has received this message and `LogRelease` again.
    """

    index: Index


class LogRelease(Message, frozen=True, tag=236):
    """raft → wal: indicates that entries up to ``index`` are no longer needed by the raft actor on any member.

    The index never decreases.
    """

    index: Index


class ReplaceFiles(Message, frozen=True, tag=380):
    """apply → snapshot → wal, repeated: requests that no checkpoint or log segment up to an applied entry remains."""

    index: Index
    term: Term


class FilesReplaced(Message, frozen=True, tag=381):
    """wal → snapshot → apply: confirms a `ReplaceFiles`."""

    index: Index
    #: The paths of what a repair, a recovery or an unfinished transfer has left. The snapshot actor adds them.
    set_aside: tuple[str, ...] = ()


class HistoryHold(Message, frozen=True, tag=214):
    """snapshot → apply: requests that key history from ``revision`` onward be kept for a checkpoint or snapshot.

    Subsequent compactions do not remove any data until the next `HistoryHold` arrives or the snapshot actor exits.

    It is sent again after the apply actor restarts. A reader starts over if its history was compacted meanwhile.
    """

    #: The compact revision from which history must be retained, or None to release the hold.
    revision: Revision | None


class SnapshotServer(Message, frozen=True, tag=223):
    """snapshot → raft: reports the URLs from which peers can fetch this member's checkpoints."""

    urls: tuple[str, ...]


class CatchUpAdvice(Message, frozen=True, tag=382):
    """snapshot → raft: says how a new member would catch up soonest. It is sent whenever it changes."""

    #: The index of the latest marked checkpoint, or 0 if there is none.
    index: Index = 0
    #: How long a newer checkpoint is worth waiting for, or 0 if the log after ``index`` is cheaper.
    wait_ticks: Ticks = 0
    #: Whether the checkpoint at ``index`` is cheaper than the log before it.
    replaces_log: bool = False


class SnapshotFrame(Message, frozen=True, tag=252):
    """raft → snapshot: forwards a frame that arrived on the peer port but is intended for the snapshot actor."""

    sender: NodeID
    body: bytes


class SnapshotFetch(Message, frozen=True, tag=224):
    """raft → snapshot: requests a download of the snapshot offered by the leader.

    No new download is started if the snapshot is already present or is being fetched.

    An offer of a later term replaces an earlier one.
    """

    offer: InstallSnapshot


class SnapshotFetched(Message, frozen=True, tag=225):
    """snapshot → raft: reports that the snapshot was fetched, verified and persisted, unless ``error`` is set."""

    offer: InstallSnapshot
    #: The reason why the snapshot could not be fetched, or empty on success.
    error: str = ""


class SnapshotLoad(Message, frozen=True, tag=226):
    """raft → apply: instructs the apply actor to load a snapshot before applying any later entries.

    It precedes any `StorageApply` for those entries, and is sent only once the checkpoint and its mark are durable.
    """

    snapshot: SnapshotMetadata


# --- between nodes, over the snapshot connection ------------------------------------------------------


class SnapshotRequest(Message, frozen=True, tag=227):
    """Receiver → sender: requests up to ``length_max`` bytes of a checkpoint, starting at ``offset``.

    Several requests can be in flight. A lost one is repeated, and the transfer resumes where it stopped.
    """

    cluster_id: int
    #: The id of the requesting member.
    node_id: NodeID
    index: Index
    term: int
    offset: int
    length_max: int


class SnapshotChunk(Message, frozen=True, tag=228):
    """Sender → receiver: delivers part of a checkpoint file. A given file always has the same ``digest``."""

    index: Index
    term: int
    offset: int
    #: The total size of the file, in bytes.
    length_total: int
    #: The SHA-256 digest of the entire file, used to identify the file when resuming an interrupted transfer.
    digest: bytes
    body: bytes


class SnapshotRefused(Message, frozen=True, tag=229):
    """Sender → receiver: rejects a snapshot request.

    Either the sender does not have the checkpoint, or the receiver belongs to a different cluster.
    """

    index: Index
    term: int
    reason: str
