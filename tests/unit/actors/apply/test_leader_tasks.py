"""Tests that the time in which a leader cannot renew leases does not count against them."""

from contextlib import closing

import pytest

from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import APPLY
from zetcd.messages.codec import decoder_of
from zetcd.messages.lease import LeaseExpireRequest, LeaseGrantRequest
from zetcd.messages.node import LeaderInfo, ProposalBatch, Propose, Role
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageApply


def expires_after(alone, seconds):
    alone.actor.clock.advance(seconds)
    alone.actor.run_once()
    sent = [each.message for each in alone.raft.receive(100)]
    batches = [
        decoder_of(ProposalBatch).decode(each.data) for each in sent if type(each) is Propose
    ]
    return any(type(each) is LeaseExpireRequest for batch in batches for each in batch.requests)


@pytest.mark.parametrize(
    ("term", "serves_from"), [(2, 0), (1, 2)], ids=["new term", "rebuilt store"]
)
def test_lease_timers_start_once_when_the_leader_has_caught_up(tmp_path, term, serves_from):
    with closing(MemoryCluster(tmp_path, "a")) as cluster:
        alone = Alone(node := cluster.nodes[0])
        alone.apply(1, LeaseGrantRequest(10, 7))
        alone.raft.send(APPLY, LeaderInfo(term, node.id, Role.LEADER, serves_from=serves_from))
        assert not expires_after(alone, 0)
        assert not expires_after(alone, 60)
        for index in (2, 3):
            entry = LogEntry(EntryType.NORMAL, term, index, b"")
            alone.raft.send(APPLY, StorageApply((entry,), index))
            assert not expires_after(alone, 0)
            assert not expires_after(alone, 5)
        assert expires_after(alone, 1 + node.config.election_timeout / 1000)
        alone.actor.close()
