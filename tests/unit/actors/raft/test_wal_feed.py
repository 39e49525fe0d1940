"""Tests that writes reach the wal actor in order, with a limit on the number of bytes in flight."""

from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.unit.core.raft.nodes import entry
from zetcd.actors.actor import RAFT, WAL
from zetcd.actors.raft.wal_feed import WalFeed
from zetcd.actors.wal_actor import INBOX
from zetcd.messages.raft import AppendResp, StorageAppendResp
from zetcd.messages.storage import StorageAppend


def test_writes_beyond_the_limit_wait_for_a_confirmation():
    post = MemoryPost(INBOX)
    raft, wal = MemoryMailbox(post, RAFT, 1), MemoryMailbox(post, WAL, 2)
    wal.greet(RAFT)
    raft.receive(10)
    wal.receive(10)
    confirmation = (StorageAppendResp(1, 1, 1),)
    writes = [StorageAppend((entry(at, 1, bytes(600)),), responses=confirmation) for at in range(4)]
    writes.insert(2, StorageAppend(responses=(AppendResp(1, 2, 1, 1),)))
    feed = WalFeed(raft, 1000)
    for write in writes:
        feed.add(write)
    for expected in (writes[:2], writes[2:4], writes[4:]):
        assert [each.message for each in wal.receive(10)] == expected
        feed.confirmed()
