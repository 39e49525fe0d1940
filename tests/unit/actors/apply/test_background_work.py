"""Tests that background work keeps up with a continuous stream of writes."""

from contextlib import closing

import pytest

from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster
from zetcd.actors.actor import APPLY
from zetcd.core.mvcc.backend import Table
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest, TxnRequest
from zetcd.messages.node import Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageApply

ENTRIES = 30


@pytest.mark.parametrize(("keys", "size"), [(2_000, 0), (20, 100_000)])
def test_history_does_not_pile_up_while_entries_always_wait(tmp_path, keys, size):
    writes = TxnRequest(success=tuple(PutRequest(b"%d" % it, bytes(size)) for it in range(keys)))
    origin = Origin(1, GATEWAY.role, 0, 1)
    entries = [
        LogEntry(EntryType.NORMAL, 1, index, encode(ProposalBatch(origin, index, requests)))
        for index in range(1, ENTRIES + 1)
        for requests in [(writes, CompactionRequest(index + 1))]
    ]
    with closing(MemoryCluster(tmp_path, "a", "[apply]\nbatch-entries-max = 1\n")) as cluster:
        alone, records = Alone(cluster.nodes[0]), []
        alone.raft.send(APPLY, StorageApply(tuple(entries), ENTRIES))
        # The clock is frozen, so slices of background work are never triggered by a timer.
        while dict(alone.actor.facts())["applied"] != str(ENTRIES):
            alone.actor.run_once()
            with alone.backend.read() as transaction:
                records.append(transaction.table(Table.REV).count())
        alone.actor.close()
    assert max(records) <= 5 * keys
