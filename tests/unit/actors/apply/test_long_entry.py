"""Tests how the apply actor handles long-running entries and entries that it cannot execute."""

from contextlib import closing
from pathlib import Path

import pytest
import structlog

from tests.doubles.mailbox import MemoryMailbox
from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster
from zetcd.actors.actor import APPLY, RAFT
from zetcd.actors.apply.entry_mark import EntryMark
from zetcd.core.mvcc.slices import SLICE_KEYS
from zetcd.core.mvcc.state import load_state
from zetcd.core.mvcc.view import View
from zetcd.errors import InvariantViolation
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest
from zetcd.messages.node import Origin, ProposalBatch, Shutdown
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import ApplyState, LivenessQuery, LivenessResponse, StorageApply

KEYS = 5 * SLICE_KEYS


@pytest.fixture
def node(tmp_path):
    with closing(MemoryCluster(tmp_path, "a")) as cluster:
        Path(cluster.nodes[0].config.runtime_dir).mkdir(parents=True, exist_ok=True)
        yield cluster.nodes[0]


@pytest.fixture
def deleting(node):
    """An apply actor that has received a large delete and will execute it on the next call to `process_pending`."""
    alone = Alone(node)
    alone.apply(1, *[PutRequest(b"k%06d" % number) for number in range(KEYS)])
    batch = ProposalBatch(Origin(1, GATEWAY.role, 0, 1), 1, (DeleteRangeRequest(b"k", b"l"),))
    alone.raft.send(APPLY, StorageApply((LogEntry(EntryType.NORMAL, 1, 2, encode(batch)),), 2))
    alone.actor.receive(10.0)
    alone.raft.receive(100)
    yield alone
    alone.actor.close()


@pytest.mark.slow
def test_raft_is_answered_during_it(deleting):
    deleting.raft.send(APPLY, LivenessQuery())
    deleting.actor.process_pending(10.0)
    assert type(deleting.raft.receive(10)[0].message) is LivenessResponse
    with deleting.backend.read() as transaction:
        assert View(transaction).count(b"k", b"l") == 0


@pytest.mark.slow
def test_a_new_raft_is_told_where_the_store_stands_after_it(deleting):
    raft = MemoryMailbox(deleting.post, RAFT, 2)
    raft.greet(APPLY)
    deleting.actor.process_pending(10.0)
    states = [it.message for it in raft.receive(10) if type(it.message) is ApplyState]
    assert [it.applied_index for it in states] == [2]


@pytest.mark.slow
def test_a_stop_discards_it_whole_and_executes_nothing_more(deleting):
    raft = MemoryMailbox(deleting.post, RAFT, 2)
    deleting.post.deliver(raft, APPLY, 2, StorageApply((LogEntry(EntryType.NORMAL, 1, 2, b""),), 2))
    deleting.supervisor.send(APPLY, Shutdown())
    deleting.actor.process_pending(10.0)
    assert not deleting.actor.is_running
    with deleting.backend.read() as transaction:
        assert load_state(transaction).consistent_index == 1
        assert View(transaction).count(b"k", b"l") == KEYS


def test_an_entry_that_fails_is_logged_and_marked_until_it_is_passed(node):
    alone, mark = Alone(node), EntryMark(node.config.runtime_dir)
    alone.apply(1, PutRequest(b"a"))
    alone.raft.send(APPLY, StorageApply((LogEntry(EntryType.NORMAL, 1, 2, b"\x01"),), 2))
    with structlog.testing.capture_logs() as lines, pytest.raises(InvariantViolation):
        alone.actor.run_once()
    alone.actor.close()
    assert (lines[-1]["index"], lines[-1]["revision_before"], mark.read()) == (2, 2, 2)
    successor = Alone(node)
    successor.apply(1, PutRequest(b"a"))
    successor.apply(2, PutRequest(b"a"))
    successor.actor.close()
    assert mark.read() == 0
