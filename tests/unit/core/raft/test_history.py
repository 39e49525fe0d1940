"""Tests that each history is assigned an id, and that members reject messages from other histories."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs

from tests.unit.core.raft.nodes import NORMAL, follower_of, node_of, of_type, persist, start_of
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.core.raft.options import RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.cluster import Member
from zetcd.messages.raft import (
    Append,
    FounderQuery,
    FounderResponse,
    Greeting,
    HardState,
    Heartbeat,
    History,
    HistoryOrigin,
    HistoryState,
    InstallSnapshot,
    LogIdentity,
    PeerMessage,
    SnapshotMetadata,
    Vote,
)
from zetcd.messages.storage import TermRun

OLD = History(700, HistoryOrigin.FOUNDED, began_ms=1000, term=2, logs=((1, 71), (2, 72)))
NOW_MS = 5000


def founder(node_id: int, count: int, digest: bytes = b"", **stored: object) -> RawNode:
    """Return a founder with log id ``10 + node_id``. If a digest is given, the founder is marked as restored."""
    entries = bootstrap_entries([Member(each) for each in range(1, count + 1)])
    history = History(origin=HistoryOrigin.RESTORED, digest=digest) if digest else History()
    start = RaftStart(
        hard_state=HardState(1, 0, count),
        last_index=count,
        term_runs=(TermRun(1, 1),),
        tail=entries,
        log_identity=LogIdentity(
            10 + node_id, is_recovering=True, restored_revision=9 if digest else 0
        ),
        history=HistoryState(history, **stored),
    )
    return node_of(start, node_id=node_id, history_id=100 + node_id, started_ms=NOW_MS)


def member(node_id: int, history: History, log_id: int = 0, voters=(1, 2, 3)) -> RawNode:
    """Return a member with a long log and a high term."""
    start = start_of(1, 1, 8, 9, 9, commit=5, applied=5, voters=voters)
    start = replace(start, log_identity=LogIdentity(log_id), history=HistoryState(history))
    return node_of(start, node_id=node_id, history_id=100 + node_id)


def settle(*nodes: RawNode) -> list[PeerMessage]:
    """Deliver messages between ``nodes`` until none are left, and return every message that was sent."""
    by_id = {each.node_id: each for each in nodes}
    everything: list[PeerMessage] = []
    while sent := [message for each in nodes for message in persist(each)]:
        everything += sent
        for message in sent:
            if message.to in by_id:
                by_id[message.to].step(message)
    return everything


def elect(leader: RawNode, *others: RawNode) -> None:
    settle(leader, *others)
    leader.campaign()
    settle(leader, *others)
    leader.tick()
    settle(leader, *others)
    assert leader.is_leader


def ids(*nodes: RawNode) -> list[int]:
    return [each.history.history.id for each in nodes]


# --- the history id -----------------------------------------------------------------------------


def test_the_first_leader_gives_all_founders_one_id() -> None:
    nodes = [founder(each, 3) for each in (1, 2, 3)]
    elect(*nodes)
    named = History(101, HistoryOrigin.FOUNDED, NOW_MS, term=2, logs=((1, 11), (2, 12), (3, 13)))
    assert [each.history.history for each in nodes] == [named] * 3
    nodes[0].propose([(NORMAL, b"a")])
    assert {each.stamp for each in settle(*nodes)} == {101}
    assert [each.committed for each in nodes] == [5, 5, 5]


def test_an_older_cluster_gets_its_id_when_every_member_has_answered() -> None:
    one, two, three = (member(each, History()) for each in (1, 2, 3))
    elect(one, two)
    assert (ids(one, two), one.committed) == ([0, 0], 6)
    one.tick()
    settle(one, two, three)
    assert ids(one, two, three) == [101] * 3
    assert one.history.history.origin is HistoryOrigin.UPGRADED


def test_a_leader_without_the_id_takes_it_from_a_voter() -> None:
    named = History(700, term=9, logs=((1, 1), (2, 2), (3, 3)))
    one, two = member(1, History()), member(2, named)
    elect(one, two)
    assert ids(one, two) == [700, 700]


def test_of_two_ids_for_one_history_the_later_one_stays() -> None:
    logs = ((1, 1), (2, 2), (3, 3))
    one = member(1, History(700, term=8, logs=logs))
    two = member(2, History(800, term=9, logs=logs))
    elect(two, one)
    assert ids(one, two) == [800, 800]


def test_an_empty_log_stores_the_history_with_its_first_entries() -> None:
    leader, two = member(1, OLD), member(2, OLD)
    elect(leader, two)
    new = node_of(
        RaftStart(log_identity=LogIdentity(13, is_recovering=True)), node_id=3, history_id=103
    )
    new.step(leader.greeting_for(3))
    assert ids(new) == [0], "only a leader's history is joined"
    new.step(Append(1, 3, leader.term, 0, 0, 0, bootstrap_entries([Member(1)]), stamp=700))
    append = new.ready().append
    assert append is not None
    assert (len(append.entries), append.history) == (1, HistoryState(OLD))


# --- foreign histories --------------------------------------------------------------------------


@pytest.mark.parametrize("theirs", [OLD, History(), History(logs=OLD.logs)])
def test_a_former_member_gets_no_vote_from_a_restored_cluster(theirs: History) -> None:
    nodes = [founder(each, 3, b"backup") for each in (1, 2, 3)]
    elect(*nodes)
    former = member(4, theirs, 74, voters=(1, 2, 3, 4))
    for _ in range(40):
        former.tick()
        for each in nodes:
            each.tick()
        settle(former, *nodes)
    assert not former.is_leader
    assert [(each.term, each.must_stop, each.is_foreign(4)) for each in nodes] == [
        (2, False, True)
    ] * 3


def test_the_old_disk_of_a_founder_does_not_join_the_history_that_was_restored() -> None:
    nodes = [founder(each, 3, b"backup") for each in (1, 2, 3)]
    elect(*nodes)
    old_disk = member(3, History(logs=((1, 71), (2, 72), (3, 73))), 73)
    nodes[0].tick()
    settle(*nodes[:2], old_disk)
    assert (ids(old_disk), old_disk.leader, old_disk.is_foreign(1)) == ([0], 0, True)


@pytest.mark.parametrize("history", [OLD, History()])
def test_a_message_without_a_stamp_is_not_heard(history: History) -> None:
    node = member(1, history)
    node.step(Vote(3, 1, 50, 99, 49))
    assert ([type(each) for each in persist(node)], node.term) == ([Greeting], 9)


def test_no_snapshot_of_another_history_is_fetched_or_installed_later() -> None:
    node = member(1, OLD)
    snapshot = SnapshotMetadata(90, 9, start_of().conf_state)
    assert node.admits(InstallSnapshot(2, 1, 9, snapshot, stamp=700))
    assert not node.admits(InstallSnapshot(2, 1, 9, snapshot, stamp=72_000))
    node.step(Greeting(2, 1, 0, History(), 72_000, is_empty=True))
    assert node.status().last_index == 5


def test_a_foreign_member_is_forgotten_when_it_falls_silent() -> None:
    node = member(1, OLD)
    node.step(Greeting(3, 1, 0, History(800), 83))
    assert [each.history.id for each in node.foreign_greetings()] == [800]
    for _ in range(100):
        node.tick()
    assert node.foreign_greetings() == ()


@pytest.mark.parametrize(("theirs", "accepted"), [(b"same", 12), (b"other", 0), (b"", 12)])
def test_restored_founders_must_have_the_same_content(theirs: bytes, accepted: int) -> None:
    """An empty digest is accepted because version 0.2.0 does not send one."""
    node = founder(1, 2, b"same")
    persist(node)
    node.step(FounderQuery(2, 1, 0, 12, 9, theirs))
    assert of_type(persist(node), FounderResponse) == [FounderResponse(1, 2, 0, 11, accepted)]


def test_only_its_own_history_or_one_forced_from_it_removes_a_member() -> None:
    node = member(1, OLD)
    forced = History(800, HistoryOrigin.FORCED, parent=700, logs=((2, 72),))
    histories = (OLD, forced, History(900), structs.replace(forced, parent=900))
    believed = [node.may_remove(Greeting(2, 1, 0, each, 72)) for each in histories]
    assert believed == [True, True, False, False]


def test_a_member_that_was_removed_before_its_cluster_got_an_id_believes_that() -> None:
    named = History(700, logs=((2, 72), (3, 73)))
    node = member(1, History(logs=((1, 71), (2, 72), (3, 73))), 71)
    assert node.may_remove(Greeting(2, 1, 0, named, 72))


# --- bootstrapping while an older history exists ------------------------------------------------


def test_empty_founders_that_hear_of_their_history_found_no_other() -> None:
    one, two, survivor = founder(1, 2), founder(2, 2), member(3, OLD, 73)
    persist(one)
    one.step(survivor.greeting_for(1))
    for _ in range(40):
        one.tick()
        two.tick()
        settle(one, two)
    assert (one.recovery_status() is not None, two.recovery_status() is not None) == (True, True)
    assert one.history.older == survivor.greeting_for(1)


def test_a_history_that_was_founded_empty_stops_at_the_first_contact() -> None:
    one, two, survivor = founder(1, 2), founder(2, 2), member(3, OLD, 73)
    elect(one, two)
    survivor.campaign()
    settle(one, two, survivor)
    assert (one.must_stop, two.must_stop, survivor.must_stop) == (True, True, False)
    assert (one.term, survivor.status().last_index) == (2, 5)


def test_a_dismissed_history_stops_nobody() -> None:
    one, two = (founder(each, 2, dismissed=(700,)) for each in (1, 2))
    survivor = member(3, OLD, 73)
    survivor.campaign()
    elect(one, two, survivor)
    one.step(survivor.greeting_for(1))
    persist(one)
    assert (one.must_stop, one.is_foreign(3), ids(one)) == (False, True, [101])


def test_a_lone_founder_stops_when_a_history_without_an_id_keeps_talking_to_it() -> None:
    greeting = Greeting(2, 1, 0, History(), 2, has_begun=True, lists_receiver=True)
    node = founder(1, 1)
    elect(node)
    node.step(greeting)
    persist(node)
    assert not node.must_stop, "it might have been added a moment ago"
    for _ in range(10):
        node.tick()
    node.step(greeting)
    persist(node)
    assert node.must_stop


def test_a_core_without_a_history_id_stamps_nothing() -> None:
    node = follower_of()
    node.step(Heartbeat(2, 1, 5, 0))
    assert [each.stamp for each in persist(node)] == [0]
