"""Tests that a member whose committed entries conflict with the leader's keeps them and stops participating."""

from __future__ import annotations

import pytest
from msgspec import structs

from tests.unit.core.raft.nodes import entry, follower_of, of_type, persist, start_of
from tests.unit.core.raft.stamped_nodes import ID, hear, member
from zetcd.messages.raft import (
    Append,
    ConfState,
    Divergence,
    ForwardReadIndex,
    Heartbeat,
    InstallSnapshot,
    KnownLogs,
    ReadIndexResp,
    SnapshotMetadata,
    TermStart,
    Vote,
)


def offer(*terms: TermStart) -> InstallSnapshot:
    snapshot = SnapshotMetadata(50, 7, ConfState((1, 2, 3)))
    return InstallSnapshot(2, 1, 7, snapshot, stamp=ID, known_logs=KnownLogs(terms=terms))


@pytest.mark.parametrize(
    ("append", "index"),
    [(Append(2, 1, 5, 3, 5, 3), 3), (Append(2, 1, 5, 1, 4, 2, (entry(2, 5),)), 2)],
)
def test_other_committed_entries_end_a_member_for_good(append: Append, index: int) -> None:
    node = member()
    assert hear(node, append) == []
    assert (node.history.divergence, node.leader) == (Divergence(2, index, 3), 0)
    node = member(node.history)
    node.campaign()
    assert hear(node, Vote(3, 1, 9, 9, 8)) == hear(node, Heartbeat(2, 1, 9, 0)) == []
    assert not node.admits(offer())


def test_a_deposed_leader_with_other_uncommitted_entries_is_only_ignored() -> None:
    node = member()
    assert hear(node, Append(2, 1, 5, 1, 4, 1, (entry(2, 5),))) == []
    assert node.history.divergence is None


def test_a_read_index_of_other_entries_confirms_no_read() -> None:
    node = follower_of(start_of(4, 4, 4, commit=3))
    node.read_index(7)
    (asked,) = of_type(persist(node), ForwardReadIndex)
    node.step(ReadIndexResp(2, 1, 5, asked.context, 2))
    ready = node.ready()
    assert (ready.read_states, len(ready.refused_reads)) == ((), 1)
    assert node.history.divergence == Divergence(2, 2, 3)


def test_a_snapshot_is_not_fetched_if_a_later_term_began_within_the_committed_entries() -> None:
    assert member().admits(offer(TermStart(5, 4, 1), TermStart(7, 40, 1)))
    node = member()
    assert not node.admits(offer(TermStart(5, 3, 1), TermStart(7, 40, 1)))
    assert node.history.divergence == Divergence(2, 3, 3)


def test_a_second_leader_of_one_term_is_not_followed() -> None:
    node = member()
    first = Heartbeat(2, 1, 4, 3, known_logs=KnownLogs(terms=(TermStart(4, 1, 55),)))
    assert hear(node, first)
    node = member(node.history)
    assert hear(node, first)
    assert (
        hear(node, structs.replace(first, known_logs=KnownLogs(terms=(TermStart(4, 1, 66),)))) == []
    )
    assert node.history.divergence == Divergence(2, 1, 3)


def test_a_founder_with_an_outdated_list_of_members_has_not_diverged() -> None:
    node = follower_of(start_of(1, 1, 1, commit=3))
    node.step(Append(2, 1, 5, 3, 2, 9))
    assert node.history.divergence is None
