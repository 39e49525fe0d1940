"""Tests that a member with a new log is recovering until the founders accept it or a leader admits it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.core.raft.nodes import (
    absorb,
    acknowledge,
    follower_of,
    leader_of,
    node_of,
    of_type,
    persist,
    start_of,
)
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.core.raft.options import RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.ready import RefusalReason
from zetcd.core.raft.recovery import RecoveryStatus
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfChange,
    ConfChangeType,
    ConfState,
    EntryType,
    FounderQuery,
    FounderResponse,
    HardState,
    Heartbeat,
    HeartbeatResp,
    InstallSnapshot,
    LogEntry,
    LogIdentity,
    PreVote,
    PreVoteResp,
    Vote,
    VoteResp,
)
from zetcd.messages.storage import TermRun

MINE, OTHER, THIRD = 11, 22, 33


def founder(count: int = 3, life: LogIdentity = LogIdentity(MINE, is_recovering=True)) -> RawNode:  # noqa: B008 - frozen
    """Return member 1 of a new cluster, in the state recovered just after writing the bootstrap entries."""
    entries = bootstrap_entries([Member(each) for each in range(1, count + 1)])
    start = RaftStart(
        hard_state=HardState(1, 0, count),
        last_index=count,
        term_runs=(TermRun(1, 1),),
        tail=entries,
        log_identity=life,
    )
    return node_of(start)


def recovering_member() -> RawNode:
    """Return member 1 of three, which has a new, empty log and follows leader 2 in term 5."""
    start = RaftStart(log_identity=LogIdentity(MINE, is_recovering=True))
    node = node_of(start)
    node.step(Heartbeat(2, 1, 5, 40, admits_logs=True))
    return node


# --- bootstrapping ------------------------------------------------------------------------------


def test_a_founder_asks_all_others_at_once_and_counts_when_all_have_accepted() -> None:
    node = founder()
    asked = of_type(persist(node), FounderQuery)
    assert asked == [FounderQuery(1, 2, 0, MINE), FounderQuery(1, 3, 0, MINE)]
    node.campaign()
    assert persist(node) == []
    node.step(FounderResponse(2, 1, 0, OTHER, MINE))
    assert node.recovery_status() == RecoveryStatus(
        is_bootstrapping=True, missing=(3,), refusing=()
    )
    assert "it has a new log" in node.unfit_reason()
    node.step(FounderResponse(3, 1, 0, THIRD, MINE))
    ready = node.ready()
    assert ready.append is not None
    assert ready.append.log_identity == LogIdentity(MINE, founders=((2, OTHER), (3, THIRD)))
    absorb(node, ready)
    assert node.recovery_status() is None
    node.campaign()
    assert of_type(persist(node), Vote)


def test_a_restored_log_follows_no_leader_before_the_founders_have_accepted_it() -> None:
    node = founder(life=LogIdentity(MINE, is_recovering=True, restored_revision=70))
    assert persist(node) == [FounderQuery(1, 2, 0, MINE, 70), FounderQuery(1, 3, 0, MINE, 70)]
    node.step(FounderResponse(2, 1, 0, OTHER, 0))
    node.step(Heartbeat(2, 1, 5, 3, admits_logs=True))
    assert (persist(node), node.leader) == ([], 0)
    assert node.recovery_status() == RecoveryStatus(
        True, (2, 3), refusing=(2,), restored_revision=70
    )
    # The other members have now been restored too.
    node.step(FounderResponse(2, 1, 0, OTHER + 1, MINE))
    node.step(FounderResponse(3, 1, 0, THIRD, MINE))
    node.step(Heartbeat(2, 1, 2, 3, admits_logs=True))
    assert (node.recovery_status(), node.leader) == (None, 2)


def test_founders_accept_each_other_only_if_they_begin_at_the_same_revision() -> None:
    for own, other, accepted in ((70, 70, OTHER), (70, 71, 0), (70, 0, 0), (0, 70, 0)):
        node = founder(life=LogIdentity(MINE, is_recovering=True, restored_revision=own))
        persist(node)
        node.step(FounderQuery(2, 1, 0, OTHER, other))
        assert of_type(persist(node), FounderResponse) == [FounderResponse(1, 2, 0, MINE, accepted)]


def test_a_lone_founder_counts_at_once() -> None:
    node = founder(1)
    persist(node)
    node.tick()
    persist(node)
    assert node.is_leader


def test_a_founder_that_refuses_or_is_silent_keeps_the_log_recovering() -> None:
    node = founder()
    persist(node)
    node.step(FounderResponse(2, 1, 0, OTHER, MINE))
    node.step(FounderResponse(3, 1, 0, THIRD, 0))
    # This response refers to one of this member's earlier logs.
    node.step(FounderResponse(3, 1, 0, THIRD, MINE + 1))
    assert node.recovery_status() == RecoveryStatus(
        is_bootstrapping=True, missing=(3,), refusing=(3,)
    )
    node.tick()
    assert of_type(persist(node), FounderQuery) == [FounderQuery(1, 3, 0, MINE)]


def test_a_recovering_founder_accepts_anybody_and_asks_back() -> None:
    node = founder()
    persist(node)
    node.step(FounderQuery(2, 1, 0, OTHER))
    assert persist(node) == [FounderResponse(1, 2, 0, MINE, OTHER), FounderQuery(1, 2, 0, MINE)]


def test_a_founder_that_counts_accepts_only_the_log_that_it_founded_with() -> None:
    node = founder(life=LogIdentity(MINE, founders=((2, OTHER), (3, THIRD))))
    persist(node)
    node.step(FounderQuery(2, 1, 0, OTHER))
    node.step(FounderQuery(3, 1, 0, THIRD + 1))
    answers = [FounderResponse(1, 2, 0, MINE, OTHER), FounderResponse(1, 3, 0, MINE, 0)]
    assert persist(node) == answers


def test_a_log_of_a_version_without_log_ids_counts_and_accepts_nobody() -> None:
    node = founder(life=LogIdentity())
    persist(node)
    node.step(FounderQuery(2, 1, 0, OTHER))
    assert persist(node) == [FounderResponse(1, 2, 0, 0, 0)]
    node.campaign()
    assert of_type(persist(node), Vote)


# --- a recovering member ------------------------------------------------------------------------------


def test_a_recovering_member_gives_no_votes_and_says_why() -> None:
    node = founder()
    persist(node)
    node.step(PreVote(2, 1, 9, 50, 8))
    node.step(Vote(2, 1, 9, 50, 8))
    refusals = persist(node)
    assert refusals == [
        # The response uses the requester's current term, because the requester would ignore an older term.
        PreVoteResp(1, 2, 8, True, 3, 1, is_recovering=True),
        VoteResp(1, 2, 9, True, 3, 1, is_recovering=True),
    ]


def test_a_recovering_member_takes_entries_without_acknowledging_them() -> None:
    node = recovering_member()
    persist(node)
    node.step(Append(2, 1, 5, 0, 0, 1, (LogEntry(EntryType.NORMAL, 5, 1),)))
    assert persist(node) == []
    assert node.committed == 1
    node.step(Heartbeat(2, 1, 5, 40, read_context=7, admits_logs=True))
    (answer,) = persist(node)
    assert answer == HeartbeatResp(
        1, 2, 5, read_context=0, is_fit=False, agreed_index=1, log_id=MINE
    )
    assert not node.history.is_outdated, "the leader counts on the log that was lost"


def test_a_recovering_member_counts_once_it_has_the_entry_that_the_leader_names() -> None:
    node = recovering_member()
    persist(node)
    admission = Heartbeat(2, 1, 5, 0, 0, MINE, 2, admits_logs=True)
    node.step(admission)
    node.step(Append(2, 1, 5, 0, 0, 0, (LogEntry(EntryType.NORMAL, 5, 1),)))
    node.step(admission)
    assert node.recovery_status() is not None
    node.step(Append(2, 1, 5, 1, 5, 0, (LogEntry(EntryType.NORMAL, 5, 2),)))
    node.step(admission)
    assert node.recovery_status() is not None, "not on the disk yet"
    persist(node)
    node.step(Heartbeat(2, 1, 5, 0, 0, MINE + 1, 2, admits_logs=True))
    assert node.recovery_status() is not None, "another log is meant"
    node.step(admission)
    assert node.recovery_status() is None
    node.step(Append(2, 1, 5, 2, 5, 0))
    ready = node.ready()
    assert ready.append is not None
    assert ready.append.log_identity == LogIdentity(MINE)
    # Nothing is acknowledged until the admission has been persisted.
    assert not of_type(ready.messages, AppendResp)
    assert AppendResp(1, 2, 5, 2) in absorb(node, ready)


def test_a_recovering_member_counts_if_a_snapshot_has_brought_the_entry_that_the_leader_names() -> (
    None
):
    for term, counts in ((5, True), (4, False)):
        start = start_of(5, snapshot=(8, term))
        node = follower_of(replace(start, log_identity=LogIdentity(MINE, is_recovering=True)))
        node.step(Heartbeat(2, 1, 5, 0, 0, MINE, 7, admits_logs=True))
        assert (node.recovery_status() is None) == counts


def test_a_log_that_counts_says_how_far_it_is_to_a_leader_that_admits_it_again() -> None:
    """The leader may have compacted the entries that it believes the follower is missing.

    The leader also ignores all acknowledgments for indexes before its admission entry.
    """
    node = follower_of(replace(start_of(4, 4), log_identity=LogIdentity(MINE)))
    admission = Heartbeat(2, 1, 5, 0, 0, MINE, 3, admits_logs=True)
    node.step(admission)
    assert persist(node) == [HeartbeatResp(1, 2, 5, agreed_index=2, log_id=MINE)]
    node.step(Append(2, 1, 5, 2, 4, 0, (LogEntry(EntryType.NORMAL, 5, 3),)))
    assert persist(node) == [AppendResp(1, 2, 5, 3)]
    node.step(admission)
    assert persist(node) == [HeartbeatResp(1, 2, 5)]


# --- leaders that do not support admitting new logs ---------------------------------------------


# --- the leader ---------------------------------------------------------------------------------


def beat(node: RawNode) -> dict[int, Heartbeat]:
    """Advance by one heartbeat interval and return the heartbeats, keyed by recipient."""
    node.tick()
    return {each.to: each for each in persist(node) if isinstance(each, Heartbeat)}


def test_a_leader_admits_a_new_log_when_the_others_have_an_entry_from_after_the_loss() -> None:
    node = leader_of()
    acknowledge(node, 1, 2, 3)
    persist(node)
    node.step(HeartbeatResp(3, 1, node.term, log_id=THIRD))
    persist(node)
    last = node.status().last_index
    assert last == 2
    assert beat(node)[3].admitted_log_id == 0
    # A delayed acknowledgment from before the log was lost is ignored.
    acknowledge(node, 1, 3)
    assert node.status().progress[1].match_index == 0
    acknowledge(node, last, 2)
    node.step(HeartbeatResp(3, 1, node.term, agreed_index=last, log_id=THIRD))
    persist(node)
    assert beat(node)[3].admitted_log_id == 0, "the others do not know yet that it supersedes a log"
    last += 1
    acknowledge(node, last, 2)
    persist(node)
    heartbeat = beat(node)[3]
    assert (heartbeat.admitted_log_id, heartbeat.admitted_index) == (THIRD, last)
    acknowledge(node, last, 3)
    assert node.status().progress[1].match_index == last
    assert beat(node)[3].admitted_log_id == 0


def test_a_leader_goes_back_for_an_older_log_that_takes_the_place_of_a_new_one() -> None:
    """The member starts once without its disk mounted, then restarts with the disk mounted."""
    for was_streaming in (False, True):
        node = leader_of(start_of(4, 4, 4, 4))
        node.step(HeartbeatResp(3, 1, node.term, agreed_index=5, log_id=THIRD))
        persist(node)
        if not was_streaming:
            node.report_unreachable(3)
            persist(node)
        node.step(AppendResp(3, 1, node.term, 5, rejected=True, hint_index=2, hint_term=4))
        (probe,) = [each for each in of_type(persist(node), Append) if each.to == 3]
        assert probe.prev_index == 2
        node.step(AppendResp(3, 1, node.term, 6))
        assert node.status().progress[1].match_index == 6
        assert not node.status().progress[1].is_recovering


def test_a_leader_goes_on_after_the_snapshot_of_a_log_that_it_takes_for_a_new_one() -> None:
    """A delayed message makes the leader try to admit a log that the peer has since lost.

    The peer's current log has already been admitted.
    """
    node = leader_of(start_of(4, 4, snapshot=(3, 4)))
    node.step(HeartbeatResp(3, 1, node.term, agreed_index=1, log_id=THIRD))
    assert of_type(persist(node), InstallSnapshot)
    acknowledge(node, 3, 3)
    (append,) = [each for each in of_type(persist(node), Append) if each.to == 3]
    assert append.prev_index == 3
    assert node.status().progress[1].is_recovering, "it may have been the word of the lost log"
    acknowledge(node, append.entries[-1].index, 3)
    assert not node.status().progress[1].is_recovering


def test_a_recovering_member_does_not_help_to_commit() -> None:
    node = leader_of()
    for index in (1, 2):
        node.step(HeartbeatResp(2, 1, node.term, agreed_index=index, log_id=OTHER))
        persist(node)
    assert node.committed == 0
    acknowledge(node, 2, 3)
    persist(node)
    assert node.committed == 2


# --- two members --------------------------------------------------------------------------------


def test_of_two_members_one_leads_alone_if_the_other_is_recovering() -> None:
    node = node_of(start_of(voters=(1, 2)), pre_vote=True)
    node.campaign()
    persist(node)
    node.step(PreVoteResp(2, 1, node.term, rejected=True, is_recovering=True))
    persist(node)
    node.step(VoteResp(2, 1, node.term, rejected=True, is_recovering=True))
    persist(node)
    assert node.is_leader
    for index in (0, 2):
        node.step(HeartbeatResp(2, 1, node.term, agreed_index=index, log_id=OTHER))
        persist(node)
    heartbeat = beat(node)[2]
    assert (heartbeat.admitted_log_id, heartbeat.admitted_index) == (OTHER, 3)
    assert node.committed == 0, "both must have it"
    acknowledge(node, 3, 2)
    assert node.committed == 3


def test_of_two_members_none_leads_alone_if_a_third_may_have_joined() -> None:
    change = encode(ConfChange(ConfChangeType.ADD_NODE, 3))
    node = node_of(start_of(voters=(1, 2)))
    node.step(Append(2, 1, 5, 0, 0, 0, (LogEntry(EntryType.CONF_CHANGE, 5, 1, change),)))
    persist(node)
    node.campaign()
    persist(node)
    node.step(VoteResp(2, 1, node.term, rejected=True, is_recovering=True))
    persist(node)
    assert not node.is_leader


def test_of_three_members_two_votes_are_needed_whoever_is_recovering() -> None:
    node = node_of(start_of(voters=(1, 2, 3)))
    node.campaign()
    persist(node)
    node.step(VoteResp(2, 1, node.term, rejected=True, is_recovering=True))
    persist(node)
    assert not node.is_leader


@pytest.mark.parametrize(("removed", "must_wait"), [(1, True), (2, True), (5, False)])
def test_a_removal_leaves_a_majority_that_is_known_to_be_admitted(removed, must_wait) -> None:
    """If members 4 and 5 have new logs, two admitted voters of four could never elect a leader to admit them."""
    node = leader_of(replace(start_of(), conf_state=ConfState((1, 2, 3, 4, 5))))
    acknowledge(node, node.status().last_index, 2, 3)
    persist(node)
    removal = [(EntryType.CONF_CHANGE, encode(ConfChange(ConfChangeType.REMOVE_NODE, removed)))]
    if must_wait:
        assert node.propose(removal) is not None
        acknowledge(node, node.status().last_index, 4)
        persist(node)
    assert node.propose(removal) is None


@pytest.mark.parametrize("ticks", [11, 20])
@pytest.mark.parametrize(("removed", "refusal"), [(2, RefusalReason.TOO_FEW_VOTERS), (5, None)])
def test_a_removal_does_not_count_on_silent_members(removed, refusal, ticks) -> None:
    """Members 4 and 5 may have lost their disks. At tick 20, the quorum check has just forgotten who is active."""
    node = leader_of(replace(start_of(), conf_state=ConfState((1, 2, 3, 4, 5))))
    acknowledge(node, node.last_index, 2, 3, 4, 5)
    for _ in range(ticks):
        acknowledge(node, node.last_index, 2, 3)
        node.tick()
        persist(node)
    removal = [(EntryType.CONF_CHANGE, encode(ConfChange(ConfChangeType.REMOVE_NODE, removed)))]
    assert node.propose(removal) is refusal


def test_a_voter_is_added_only_if_the_present_ones_are_enough_to_elect_a_leader() -> None:
    """Adding a fourth voter while one of three is down could leave the cluster permanently leaderless.

    The reason is that a new voter starts in the recovering state.
    """
    node = leader_of(replace(start_of(), conf_state=ConfState((1, 2, 3))))
    acknowledge(node, node.status().last_index, 2)
    persist(node)
    fourth = [(EntryType.CONF_CHANGE, encode(ConfChange(ConfChangeType.ADD_NODE, 4)))]
    assert node.propose(fourth) is not None
    acknowledge(node, node.status().last_index, 3)
    persist(node)
    assert node.propose(fourth) is None
