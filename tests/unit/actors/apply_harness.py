"""Runs an apply actor without the other actors."""

from __future__ import annotations

from pathlib import Path

from tests.doubles.clock import ManualClock
from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.unit.actors.memory_cluster import GATEWAY, MemoryNode
from zetcd.actors import apply_actor
from zetcd.actors.actor import APPLY, RAFT, SUPERVISOR
from zetcd.actors.apply_actor import ApplyActor
from zetcd.actors.run import ActorContext
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageApply
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore


class Alone:
    """A harness that runs an apply actor, with the test acting as the raft actor."""

    def __init__(self, node: MemoryNode, map_bytes: int = 1 << 30, slice_keys: int = 0) -> None:
        self.post = MemoryPost(apply_actor.INBOX)
        self.raft = MemoryMailbox(self.post, RAFT, 1)
        self.supervisor = MemoryMailbox(self.post, SUPERVISOR, 1)
        mailbox = MemoryMailbox(self.post, APPLY, 2)
        setting = ActorContext(node.config, ManualClock(10.0), mailbox, node.cluster.context)
        directory = Path(node.config.store_dir())
        lmdb_trust.open_directory(directory, "boot")
        self.backend = LmdbBackend(directory, map_bytes=map_bytes)
        self.store = store = DefragmentableStore(self.backend, directory, map_bytes)
        applier = apply_actor.open_applier(node.config, store)
        if slice_keys:
            options = ApplierOptions(node.id, slice_keys=slice_keys)
            applier = Applier(store, applier.lessor, options)
        self.actor = ApplyActor(setting, store, applier)
        for each in (self.raft, self.supervisor):
            each.greet(APPLY)
        self.actor.run_once()
        for each in (self.raft, self.supervisor):
            each.receive(10)

    def apply(self, index: int, *requests: PutRequest) -> None:
        batch = ProposalBatch(Origin(1, GATEWAY.role, 0, 1), 1, requests)
        entry = LogEntry(EntryType.NORMAL, 1, index, encode(batch))
        self.raft.send(APPLY, StorageApply((entry,), index))
        self.actor.run_once()
