"""Tests that a member whose log is known to be outdated is excluded from the quorum until readmitted."""

from __future__ import annotations

from dataclasses import replace

from msgspec import structs

from tests.unit.core.raft.nodes import NORMAL, entry, node_of, of_type, persist, start_of
from tests.unit.core.raft.stamped_nodes import ID, STORED, hear, member
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfState,
    ForwardReadIndex,
    Greeting,
    Heartbeat,
    HeartbeatResp,
    History,
    HistoryState,
    KnownLogs,
    LogIdentity,
    PreVote,
    Vote,
    VoteResp,
)

ONE_SUPERSEDED = KnownLogs(admitted=((1, 4),))
THREE_SUPERSEDED = KnownLogs(admitted=((3, 2),))


def leader(known: KnownLogs = KnownLogs()) -> RawNode:  # noqa: B008 - frozen
    """Return the leader of term 5, after member 2 has acknowledged entry 4."""
    node = member(structs.replace(STORED, known_logs=known))
    node.campaign()
    persist(node)
    hear(node, VoteResp(2, 1, 5))
    hear(node, AppendResp(2, 1, 5, 4))
    assert node.committed == 4
    return node


def test_a_superseded_log_refuses_its_vote_also_after_a_restart() -> None:
    node = member()
    (answer,) = hear(node, Vote(2, 1, 5, 9, 4, known_logs=ONE_SUPERSEDED))
    assert (answer.rejected, answer.is_recovering) == (True, True)
    node = member(node.history)
    node.campaign()
    (answer,) = hear(node, Vote(2, 1, 6, 9, 4))
    assert answer.rejected


def test_the_vote_of_a_superseded_log_elects_nobody_and_it_is_told() -> None:
    node = member(structs.replace(STORED, known_logs=THREE_SUPERSEDED))
    node.campaign()
    persist(node)
    (greeting,) = hear(node, VoteResp(3, 1, 5))
    assert (type(greeting), greeting.known_logs, node.is_leader) == (
        Greeting,
        THREE_SUPERSEDED,
        False,
    )
    hear(node, VoteResp(3, 1, 5), counts_since=2)
    assert node.is_leader


def test_a_superseded_log_commits_nothing_and_confirms_no_read() -> None:
    node = leader(THREE_SUPERSEDED)
    node.propose([(NORMAL, b"a")])
    persist(node)
    hear(node, AppendResp(3, 1, 5, 5))
    assert node.committed == 4
    node.read_index(7)
    round_id = of_type(persist(node), Heartbeat)[0].read_context
    node.step(HeartbeatResp(3, 1, 5, round_id, stamp=ID, counts_since=1))
    node.step(ForwardReadIndex(3, 1, 5, 1, acknowledges=True, stamp=ID, counts_since=1))
    ready = node.ready()
    assert (ready.read_states, ready.messages) == ((), ())


def test_a_member_of_an_earlier_version_counts() -> None:
    node = leader(THREE_SUPERSEDED)
    node.propose([(NORMAL, b"a")])
    persist(node)
    hear(node, AppendResp(3, 1, 5, 5), counts_since=0)
    assert node.committed == 5


def test_a_log_that_an_earlier_version_has_admitted_is_newer_than_the_record() -> None:
    node = member(HistoryState(History(ID), known_logs=KnownLogs(admitted=((1, 2),))))
    (answer,) = hear(node, Vote(2, 1, 5, 9, 4, known_logs=KnownLogs(admitted=((1, 2),))))
    assert (answer.rejected, answer.counts_since, node.history.counts_since) == (False, 3, 3)


def test_older_logs_are_superseded_only_when_the_new_one_and_the_others_are_ready() -> None:
    node = leader()
    hear(node, HeartbeatResp(3, 1, 5, log_id=33), 0)
    hear(node, HeartbeatResp(3, 1, 5, agreed_index=5, log_id=33), 0)
    assert node.history.known_logs.admitted == ()
    hear(node, AppendResp(2, 1, 5, 5))
    sent = hear(node, HeartbeatResp(3, 1, 5, agreed_index=5, log_id=33), 0)
    assert node.history.known_logs.admitted == ((3, 5),)
    (append,) = [each for each in of_type(sent, Append) if each.to == 2]
    assert append.known_logs is not None
    assert (append.entries, append.known_logs.admitted) == ((entry(6, 5),), ((3, 5),))
    hear(node, AppendResp(2, 1, 5, 6))
    node.propose([(NORMAL, b"a")])
    assert [each.known_logs for each in persist(node) if each.to == 2] == [None]


def test_a_follower_stores_the_record_with_the_entries_that_follow_it() -> None:
    node = member()
    node.step(Append(2, 1, 4, 3, 4, 3, (entry(4, 4),), stamp=ID, known_logs=THREE_SUPERSEDED))
    ready = node.ready()
    assert (ready.append.history.known_logs, ready.messages) == (THREE_SUPERSEDED, ())


def test_an_outdated_log_keeps_its_entries_and_counts_once_it_is_admitted() -> None:
    # The second log was written by version 0.1.0, and the third was restored.
    for life in (LogIdentity(11), LogIdentity(), LogIdentity(11, restored_revision=9)):
        node = member(life=life)
        (answer,) = hear(
            node, Heartbeat(2, 1, 5, 3, 7, admits_logs=True, known_logs=ONE_SUPERSEDED)
        )
        assert (answer.log_id, answer.read_context, answer.agreed_index) == (life.id or 1, 0, 3)
        assert hear(node, Append(2, 1, 5, 3, 4, 3, (entry(4, 5), entry(5, 5)))) == []
        node.step(Heartbeat(2, 1, 5, 3, 0, answer.log_id, 5, True, stamp=ID))
        stored = node.ready().append
        assert (stored.log_identity, stored.history.counts_since, node.recovery_status()) == (
            None,
            5,
            None,
        )


def test_a_late_admission_does_not_make_an_outdated_log_count() -> None:
    node = member()
    hear(node, Heartbeat(2, 1, 4, 3, admits_logs=True, known_logs=ONE_SUPERSEDED))
    hear(node, Heartbeat(2, 1, 4, 3, 0, 11, 3, True))
    assert node.recovery_status() is not None


def test_a_copy_that_lacks_what_it_acknowledged_neither_votes_nor_gets_a_vote() -> None:
    known = KnownLogs(acknowledged=((1, 4), (3, 9)))
    (answer,) = hear(member(), PreVote(2, 1, 5, 9, 4, known_logs=known))
    assert answer.is_recovering
    node = member(structs.replace(STORED, known_logs=KnownLogs(acknowledged=((3, 9),))))
    assert [type(each) for each in hear(node, Vote(3, 1, 5, 8, 4, known_logs=KnownLogs()))] == [
        Greeting
    ]


def test_what_was_acknowledged_is_stored_a_period_later() -> None:
    node = member()
    known = KnownLogs(acknowledged=((3, 2),))
    stored = []
    for _ in range(2 * 60 * node._raft.options.election_ticks + 1):
        node.tick()
        hear(node, Heartbeat(2, 1, 4, 3, known_logs=known))
        stored.append(node.history.known_logs)
    assert (stored[-2], stored[-1]) == (KnownLogs(), known)


def test_a_removed_member_is_forgotten() -> None:
    start = replace(start_of(4, 4, 4, commit=3, applied=3), conf_state=ConfState((1, 2)))
    node = node_of(replace(start, history=STORED), history_id=101)
    hear(node, Heartbeat(2, 1, 4, 3, known_logs=KnownLogs(admitted=((3, 2), (4, 9)))))
    assert node.history.known_logs.admitted == ((4, 9),), "member 4 may have been added meanwhile"
