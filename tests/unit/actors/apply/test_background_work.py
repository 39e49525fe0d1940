"""Tests that background work keeps up with a continuous stream of writes."""

from contextlib import closing
from random import Random

import pytest

from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster
from zetcd.actors.actor import APPLY
from zetcd.common.version import LOG_VERSION
from zetcd.config.sections import MIB
from zetcd.core.mvcc.backend import Table
from zetcd.messages.cluster import ClusterVersionRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest, TxnRequest
from zetcd.messages.node import Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageApply

ENTRIES = 30


def replay(tmp_path, batches, settings=""):
    """Apply one entry for each batch of requests, and yield the store after each pass of the actor."""
    origin = Origin(1, GATEWAY.role, 0, 1)
    entries = [
        LogEntry(EntryType.NORMAL, 1, index, encode(ProposalBatch(origin, index, requests)))
        for index, requests in enumerate(batches, 1)
    ]
    with closing(MemoryCluster(tmp_path, "a", settings)) as cluster:
        alone = Alone(cluster.nodes[0])
        alone.raft.send(APPLY, StorageApply(tuple(entries), len(entries)))
        # The clock is frozen, so slices of background work are never triggered by a timer.
        while dict(alone.actor.facts())["applied"] != str(len(entries)):
            alone.actor.run_once()
            yield alone.store
        alone.actor.close()


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "size"), [(2_000, 0), (20, 100_000)])
def test_history_does_not_pile_up_while_entries_always_wait(tmp_path, keys, size):
    writes = TxnRequest(success=tuple(PutRequest(b"%d" % it, bytes(size)) for it in range(keys)))
    batches, records = [(writes, CompactionRequest(2 + each)) for each in range(ENTRIES)], []
    for store in replay(tmp_path, batches, "[apply]\nbatch-entries-max = 1\n"):
        with store.read() as transaction:
            records.append(transaction.table(Table.REV).count())
    assert max(records) <= 5 * keys


@pytest.mark.parametrize(("puts_before", "peak_max"), [(0, 6 * MIB), (20, 16 * MIB)])
def test_a_replayed_log_is_compressed_before_the_store_swells(tmp_path, puts_before, peak_max):
    """The values take 34 MiB without compression, which begins with the cluster version."""
    value = Random(1).randbytes(6_000) * 10
    batches = [(PutRequest(b"%d" % each, value),) for each in range(600)]
    batches.insert(puts_before, (ClusterVersionRequest(LOG_VERSION),))
    assert max(store.size().used_bytes for store in replay(tmp_path, batches)) < peak_max
