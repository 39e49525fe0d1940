"""Tests when committed entries are passed to the apply actor.

They must be passed immediately if a client may be waiting for them.
"""

from __future__ import annotations

import pytest

from tests.doubles.mailbox import MemoryMailbox
from tests.unit.actors.memory_cluster import TICK_SECONDS, MemoryCluster, MemoryNode
from zetcd.actors.actor import APPLY, RAFT
from zetcd.messages.node import ApplyWait, ReadIndex, WatchInterest
from zetcd.messages.storage import StorageApply


def applied(node: MemoryNode) -> int:
    return int(dict(node.actors[APPLY].facts())["applied"])


def test_what_was_batched_for_a_gone_apply_is_not_handed_to_the_next(
    cluster: MemoryCluster,
) -> None:
    """The batch is dropped even if a request that would flush it arrives just before the new actor's `Hello`."""
    leader = cluster.start()
    follower = cluster.others(leader)[0]
    cluster.advance(2.0)
    for key in (b"a", b"b"):
        leader.put(key)
    assert follower.raft._feed.batched
    follower.kill(APPLY)
    assert follower.tell(RAFT, ReadIndex(1))
    follower.start(APPLY)
    follower.raft.run_once()
    mailbox = follower.actors[APPLY].mailbox
    assert isinstance(mailbox, MemoryMailbox)
    assert not [each for each in mailbox.inbox if isinstance(each[-1], StorageApply)]
    cluster.advance(2.0)
    cluster.assert_in_step()


def test_a_follower_whose_clients_do_nothing_applies_at_the_next_tick(
    cluster: MemoryCluster,
) -> None:
    leader = cluster.start()
    cluster.advance(2.0)
    before = [applied(node) for node in cluster.nodes]
    leader.put(b"a")
    leader.put(b"b")
    cluster.settle()
    assert applied(leader) == before[0] + 2
    assert [applied(node) for node in cluster.others(leader)] == [before[0]] * 2
    cluster.advance(2 * TICK_SECONDS)
    cluster.assert_in_step()


@pytest.mark.parametrize("interest", ["watch", "put", "read"])
def test_a_follower_whose_clients_wait_applies_at_once(
    cluster: MemoryCluster, interest: str
) -> None:
    leader = cluster.start()
    cluster.advance(2.0)
    follower, other = cluster.others(leader)
    if interest == "watch":
        assert follower.tell(RAFT, WatchInterest(is_wanted=True), sender=follower.watch)
        # The leader learns about the follower's watchers during the next heartbeat.
        cluster.advance(0.2)
    elif interest == "put":
        follower.put(b"own")
    else:
        follower.read_index()
    index = applied(leader)
    (follower if interest == "put" else leader).put(b"a")
    if interest == "read":
        assert follower.tell(APPLY, ApplyWait(follower.read_index().index))
    cluster.settle()
    assert (applied(follower), applied(leader)) == (index + 1, index + 1)
    assert applied(other) <= index
