"""Generates a log and checkpoints from random requests, without running a member."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path

from zetcd.backup.member_state import MemberObservation
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.archive.committed import ReportedCommit
from zetcd.core.archive.timestamps import AppliedPosition
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.messages import raft
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, TxnRequest
from zetcd.messages.lease import LeaseExpireRequest, LeaseGrantRequest
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, HardState, HistoryOrigin, HistoryState, LogEntry
from zetcd.messages.storage import StorageAppend
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import write_history_state
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource

CLUSTER = 0xC1
_MAP_BYTES = 1 << 30


class History:
    """The log, store and checkpoints of a simulated single-member cluster."""

    def __init__(self, directory: Path, seed: int = 7) -> None:
        self.paths = MemberPaths.of_data_dir(directory)
        self.paths.store_dir.mkdir(parents=True)
        #: If False, the log on disk does not record its last entry as committed, as is the case after a real write.
        self.records_commits = True
        self.random = random.Random(seed)
        self.backend = LmdbBackend(self.paths.store_dir, map_bytes=_MAP_BYTES)
        initialise(self.backend, Identity(CLUSTER, 1), ())
        self.applier = Applier(
            self.backend, Lessor(LessorOptions(ttl_seconds_min=1)), ApplierOptions(0)
        )
        self.storage = open_log(
            OSFileSystem(),
            str(self.paths.wal_dir),
            LogOptions(cluster_id=CLUSTER, member_id=1, segment_bytes=8192),
        )
        self.checkpoints = CheckpointFiles(OSFileSystem(), str(self.paths.checkpoint_dir), CLUSTER)
        self.checkpoints.prepare()
        self.commit(bootstrap_entries([Member(1, "one", ("tcp://127.0.0.1:2380",))]))

    @property
    def revision(self) -> int:
        return self.applier.state.current_revision

    def commit(self, entries: Sequence[LogEntry]) -> None:
        last = entries[-1]
        self.applier.apply_entries(entries, now=0.0)
        state = HardState(last.term, 1, last.index - (not self.records_commits))
        self.storage.append([StorageAppend(tuple(entries), state)])

    def seen(self) -> MemberObservation:
        """Return the status that the member would report if it were running."""
        index = self.storage.last_index
        said = ReportedCommit(self.storage.hard_state.term, index)
        return MemberObservation(
            said, AppliedPosition(index, self.revision), has_leader=True, disk_key=""
        )

    def name_history(
        self, history_id: int, origin: HistoryOrigin = HistoryOrigin.UPGRADED, **facts: int
    ) -> None:
        state = HistoryState(raft.History(history_id, origin, **facts))
        write_history_state(
            OSFileSystem(), str(self.paths.wal_dir), self.storage.log_identity.id, state
        )

    def execute(self, *requests: Proposal) -> None:
        """Commit the given requests as a single log entry."""
        batch = ProposalBatch(Origin(1, ActorRole.GATEWAY, 0, 1), 1, requests, is_internal=True)
        index = self.storage.last_index + 1
        self.commit([LogEntry(EntryType.NORMAL, 2, index, encode(batch))])

    def add_entries(self, entries: int) -> None:
        """Commit random entries."""
        for _ in range(entries):
            self.execute(*(self._request() for _ in range(self.random.randint(1, 5))))

    def _request(self) -> Proposal:
        key, lease = b"k%d" % self.random.randrange(9), self.random.randint(1, 3)
        return self.random.choice(
            [
                PutRequest(key, b"%d" % self.random.randrange(1000)),
                PutRequest(key, b"leased", lease=lease),
                DeleteRangeRequest(key),
                DeleteRangeRequest(b"k2", b"k5"),
                TxnRequest(success=(PutRequest(key, b"1"), PutRequest(key + b"x", b"2"))),
                LeaseGrantRequest(ttl=60, id=lease),
                LeaseExpireRequest(ids=(1, 2, 3), term=2),
            ]
        )

    def checkpoint(self) -> int:
        """Create a checkpoint and return its index."""
        draft = self.checkpoints.begin(LmdbSource(self.backend, map_bytes=_MAP_BYTES))
        while (info := draft.step()) is None:
            pass
        self.storage.append([StorageAppend(snapshot=info.snapshot)])
        return info.snapshot.index

    def release(self, index: int) -> None:
        """Remove the log entries up to the given index, which a checkpoint must cover."""
        self.storage.release(index)

    def close(self) -> None:
        self.storage.close()
        self.backend.close()
