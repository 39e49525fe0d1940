"""Damages one member's files and predicts which Raft state the member can still recover.

The prediction is based on which bytes were damaged, not on the result of recovery. In unclear cases, it errs on the
side of expecting less.
"""

from __future__ import annotations

import random
import signal
from dataclasses import dataclass

from tests.simulation.invariants.durable_member import LOG_DIRECTORY, checkpoint_files
from tests.simulation.repair.node import RepairingNode
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.state import load_consistent_index
from zetcd.core.wal.record import HardStateRecord
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES
from zetcd.messages.node import ActorRole
from zetcd.runtime.files.log_scan import BatchFound, LogScan, SegmentBegin
from zetcd.runtime.lmdb.failures import damage

#: A key that is written once, before any damage.
COLD_KEY = b"cold"
_PAGE_BYTES = 4096


@dataclass
class Harms:
    """Injects and tracks the damage to one member."""

    node: RepairingNode
    rng: random.Random
    #: Whether the processes that had the undamaged log state in memory have exited, or may exit before the repair.
    loses_memory: bool = False
    loses_store: bool = False
    loses_checkpoints: bool = False
    #: The index that the store or a checkpoint must reach to replace the damaged batches, or 0 if the log is intact.
    needed_index: int = 0
    #: Whether an intact batch after the damage contains the term and the vote.
    has_vote: bool = True
    #: The indexes of the store and of the latest checkpoint at the time the log was damaged.
    store_index: int = 0
    checkpoint_index: int = 0

    @property
    def can_prove(self) -> bool:
        """Whether the member's term, vote and entries can all be recovered from its memory and files."""
        if self.loses_memory and not self.has_vote:
            return False
        if self.loses_store:
            return not self.loses_checkpoints and self.checkpoint_index >= self.needed_index
        return not self.loses_memory or self.store_index >= self.needed_index

    def log(self) -> None:
        """Damage a segment, often at the end of the log."""
        node, rng, batches = self.node, self.rng, self._batches()
        name, hit = rng.choice(rng.choice((batches, batches, batches[-8:], batches[-1:])))
        offset = hit.batch.header.offset + rng.randrange(hit.batch.header.length)
        start, end = self._harm(f"{LOG_DIRECTORY}/{name}", offset if rng.random() < 0.9 else 20)
        last = max(
            position
            for position, (segment, each) in enumerate(batches)
            if segment == name and (start < SEGMENT_HEADER_BYTES or each.batch.header.offset < end)
        )
        self.needed_index = batches[last][1].batch.header.last_index + 1
        later = [record for _, each in batches[last + 1 :] for record in each.records]
        self.has_vote = any(type(each) is HardStateRecord for each in later)
        self.checkpoint_index = max([0, *(each.index for each in checkpoint_files(node).names())])
        if node.open_store() is not None:
            with node.store.read() as transaction:
                self.store_index = load_consistent_index(transaction)

    def _batches(self) -> list[tuple[str, BatchFound]]:
        batches, name = [], ""
        for event in LogScan(self.node.disk, LOG_DIRECTORY).events():
            if type(event) is SegmentBegin:
                name = event.header.name
            elif type(event) is BatchFound:
                batches.append((name, event))
        return batches

    def checkpoints(self) -> None:
        """Damage either the latest checkpoint or all checkpoints."""
        files = checkpoint_files(self.node)
        for name in files.names()[self.rng.choice((0, -1)) :]:
            path = files.path(str(name))
            self._harm(path, self.rng.randrange(len(self.node.disk.content_of(path))))
            self.loses_checkpoints = True

    def store(self) -> None:
        """Delete a row from the store's index."""
        self.node.world.note("damaged store", self.node.name)
        self.loses_store = True
        with self.node.store.write() as transaction:
            transaction.table(Table.INDEX).delete(COLD_KEY)
            for table in Table:
                transaction.table(table).damage_error = damage

    def crash_reader(self) -> None:
        """Report a reader crash, so that the store is suspected of damage even though it is intact."""
        node = self.node
        node.world.note("suspected store", node.name)
        policy, now = node.repairs.policy, node.world.now
        node.repairs.report(
            policy.suspected_damage(ActorRole.WATCH, -signal.SIGSEGV, now, hung=False)
        )

    def _harm(self, path: str, offset: int) -> tuple[int, int]:
        """Damage a file and return the affected byte range."""
        disk = self.node.disk
        content = bytearray(disk.content_of(path))
        size = len(content)
        kind = self.rng.choice(
            ("flipped", "flipped", "zeroed", "bad sector", "truncated", "removed")
        )
        self.node.world.note(kind, f"{self.node.name} {path} {offset}")
        if kind == "removed":
            disk.unlink(path)
            return 0, size
        if kind == "bad sector":
            disk.spoil(path, offset)
            start = offset - offset % _PAGE_BYTES
            return start, start + _PAGE_BYTES
        start, end = offset, offset + 1
        if kind == "flipped":
            content[offset] ^= 1 << self.rng.randrange(8)
        elif kind == "zeroed":
            start = offset - offset % 512
            end = min(size, start + 512)
            content[start:end] = bytes(end - start)
        else:
            del content[offset:]
            end = size
        disk.damage(path, bytes(content))
        return start, end
