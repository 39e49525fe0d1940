"""Tests that the apply actor keeps leases alive while it is applying a long-running entry."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.doubles.mailbox import MemoryMailbox
from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import MemoryCluster, decode_batch
from tests.unit.core.apply.lease_queries import LEADER, ORIGIN, answers_of, query
from zetcd.actors.actor import APPLY, WATCH
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, EventType, PutRequest, PutTTLRequest
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
)
from zetcd.messages.node import (
    EventBatch,
    LeaderInfo,
    LeaderResponse,
    ProposalBatch,
    Propose,
    Role,
    WatchInterest,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageApply

KEYS = [b"k%04d" % number for number in range(3_000)]


@pytest.fixture
def alone(tmp_path):
    """The leader's apply actor, where lease 7 is checkpointed at 20 s and lease 8 has many keys."""
    with closing(MemoryCluster(tmp_path, "a")) as cluster:
        Path(cluster.nodes[0].config.runtime_dir).mkdir(parents=True, exist_ok=True)
        alone = Alone(cluster.nodes[0], slice_keys=10)
        alone.raft.send(APPLY, LEADER)
        alone.apply(1, LeaseGrantRequest(600, 7), LeaseGrantRequest(600, 8), checkpoint(20))
        alone.apply(2, *[PutRequest(key, lease=8) for key in KEYS])
        alone.raft.receive(100)
        yield alone
        alone.actor.close()


def checkpoint(remaining_ttl):
    return LeaseCheckpointRequest((LeaseCheckpoint(7, remaining_ttl),), 1)


def commit(alone, first, *requests, term=1):
    entries = tuple(
        LogEntry(EntryType.NORMAL, term, index, encode(ProposalBatch(ORIGIN, index, (request,))))
        for index, request in enumerate(requests, first)
    )
    alone.raft.send(APPLY, StorageApply(entries, entries[-1].index))


def received(mailbox, kind):
    return [it.message for it in mailbox.receive(100) if type(it.message) is kind]


def proposed(alone):
    requests = [decode_batch(it.data).requests[0] for it in received(alone.raft, Propose)]
    return [it for it in requests if type(it) in (LeaseExpireRequest, LeaseCheckpointRequest)]


def test_an_expiry_is_one_revision_for_watchers_and_other_leases_are_answered(alone):
    watch = MemoryMailbox(alone.post, WATCH, 1)
    watch.greet(APPLY)
    alone.actor.run_once()
    watch.receive(100)
    watch.send(APPLY, WatchInterest(is_wanted=True))
    alone.actor.run_once()
    (before,) = received(watch, EventBatch)
    # Lease 9 is granted in the same transaction.
    commit(alone, 3, PutTTLRequest(b"t", b"v", ttl=60, id=9), LeaseExpireRequest((8,), 1))
    commit(alone, 5, checkpoint(0))
    alone.raft.send(APPLY, query(*map(LeaseKeepAliveRequest, (7, 8, 9)), read_index=5))
    alone.actor.run_once()
    assert [it.ttl for it in answers_of(received(alone.raft, LeaderResponse))] == [20, 0, 60]
    (batch,) = received(watch, EventBatch)
    _, expiry = batch.revisions
    assert expiry.revision == batch.current_revision == before.current_revision + 2
    assert [(it.type, it.kv.key) for it in expiry.events] == [(EventType.DELETE, k) for k in KEYS]


def test_a_checkpoint_is_cleared_and_then_the_whole_ttl_is_promised(alone):
    commit(alone, 3, DeleteRangeRequest(b"k", b"l"))
    alone.raft.send(APPLY, query(LeaseKeepAliveRequest(7), read_index=3))
    alone.actor.run_once()
    assert proposed(alone) == [checkpoint(0)]
    commit(alone, 4, checkpoint(0))
    alone.raft.send(APPLY, query(LeaseKeepAliveRequest(7), read_index=4))
    alone.actor.run_once()
    assert [it.ttl for it in answers_of(received(alone.raft, LeaderResponse))] == [600]


def test_a_new_leader_expires_nothing_before_it_has_caught_up(alone):
    alone.raft.send(APPLY, LeaderInfo(2, 1, Role.LEADER))
    alone.actor.run_once()
    # The previous leader renewed the lease, but the renewal is queued behind an entry that takes longer to apply than
    # the checkpointed TTL.
    commit(alone, 3, DeleteRangeRequest(b"k", b"l"), checkpoint(0))
    commit(alone, 5, PutRequest(b"a"), term=2)
    alone.actor.clock.advance(90.0)
    for _ in range(3):
        alone.actor.run_once()
        alone.actor.clock.advance(1.0)
    assert proposed(alone) == []
    alone.actor.clock.advance(600.0)
    alone.actor.run_once()
    assert proposed(alone) == [LeaseExpireRequest((7, 8), 2)]
