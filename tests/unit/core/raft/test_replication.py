from tests.unit.core.raft.nodes import (
    NORMAL,
    acknowledge,
    entries,
    follower_of,
    leader_of,
    of_type,
    persist,
    start_of,
)
from zetcd.core.raft.progress import ProgressState
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.raft import (
    Append,
    AppendResp,
    ConfState,
    ForwardProposal,
    Heartbeat,
    HeartbeatResp,
    InstallSnapshot,
    PeerMessage,
    SnapshotMetadata,
)
from zetcd.messages.storage import LogReadResp


def streaming(*terms: int, **options: int) -> RawNode:
    """Return a leader whose followers have both acknowledged the entire log."""
    node = leader_of(start_of(*terms), **options)
    acknowledge(node, node.status().last_index, 2, 3)
    persist(node)
    return node


def state_of(node: RawNode, peer: int) -> ProgressState:
    return node._raft.progress[peer].state


def test_new_leader_probes_with_its_first_entry() -> None:
    """The leader sends one message to each peer and then waits for the response."""
    node = leader_of(start_of(1, 1))
    assert state_of(node, 2) is ProgressState.PROBE
    node.propose([(NORMAL, b"x")])
    assert of_type(persist(node), Append) == []


def test_streaming_does_not_wait_for_answers() -> None:
    """New entries are sent immediately and continue where the previous append ended."""
    node = streaming()
    node.propose([(NORMAL, b"a")])
    first = of_type(persist(node), Append)
    node.propose([(NORMAL, b"b")])
    second = of_type(persist(node), Append)
    assert [message.to for message in first] == [2, 3]
    assert isinstance(second[0], Append)
    assert second[0].prev_index == 2
    assert len(second[0].entries) == 1


def test_a_turns_proposals_travel_together() -> None:
    """Two proposals made in the same turn are sent in a single message."""
    node = streaming()
    node.propose([(NORMAL, b"a")])
    node.propose([(NORMAL, b"b")])
    messages = of_type(persist(node), Append)
    assert len(messages) == 2
    assert all(isinstance(m, Append) and len(m.entries) == 2 for m in messages)


def test_commit_needs_a_majority_and_the_own_term() -> None:
    """An entry from an older term is committed only together with an entry from the leader's term."""
    node = leader_of(start_of(1, 1))
    acknowledge(node, 2, 2, 3)
    assert node.committed == 0
    acknowledge(node, 3, 2)
    assert node.committed == 3


def test_answers_beyond_the_log_are_ignored() -> None:
    """The leader ignores acknowledgments of entries that do not exist."""
    node = leader_of()
    acknowledge(node, 99, 2, 3)
    assert node.committed == 0
    node.check()


def test_refusal_in_stream_goes_back_to_what_matches() -> None:
    """After a rejection, the leader probes from the last matching index."""
    node = streaming()
    node.propose([(NORMAL, b"a")])
    node.propose([(NORMAL, b"b")])
    persist(node)
    node.step(AppendResp(2, 1, node.term, 3, rejected=True, hint_index=1, hint_term=1))
    assert state_of(node, 2) is ProgressState.PROBE
    (message,) = of_type(persist(node), Append)
    assert isinstance(message, Append)
    assert (message.prev_index, len(message.entries)) == (1, 2)


def test_heartbeat_answer_sends_through_a_full_window() -> None:
    """The leader sends an empty append to detect whether all inflight messages were lost."""
    node = streaming(inflight_messages_max=1)
    for data in (b"a", b"b"):
        node.propose([(NORMAL, data)])
        persist(node)
    node.step(HeartbeatResp(2, 1, node.term))
    (message,) = of_type(persist(node), Append)
    assert isinstance(message, Append)
    assert (message.to, message.entries) == (2, ())


def test_unreachable_peer_is_probed() -> None:
    """The leader stops streaming entries to an unreachable peer."""
    node = streaming()
    node.report_unreachable(2)
    node.report_unreachable(99)
    assert state_of(node, 2) is ProgressState.PROBE
    assert state_of(node, 3) is ProgressState.REPLICATE


def compacted() -> RawNode:
    """Return a leader that has compacted its log through index 3 and has probed peer 2 at index 1."""
    node = leader_of(start_of(1, 1, 1, 1))
    acknowledge(node, 5, 3)
    persist(node)
    node.snapshot_available(SnapshotMetadata(4, 1, ConfState((1, 2, 3))))
    node.compact(3)
    refusal = AppendResp(2, 1, node.term, 4, rejected=True, hint_index=1, hint_term=1)
    node.step(refusal)
    return node


def test_snapshot_takes_the_place_of_compacted_entries() -> None:
    """The leader sends the latest snapshot once, then pauses replication until the peer has received it."""
    node = compacted()
    (message,) = of_type(persist(node), InstallSnapshot)
    assert isinstance(message, InstallSnapshot)
    assert message.snapshot.index == 4
    assert state_of(node, 2) is ProgressState.SNAPSHOT
    node.propose([(NORMAL, b"x")])
    assert all(m.to == 3 for m in persist(node))


def test_snapshot_reports() -> None:
    """Whether the snapshot succeeds or fails, the leader probes the peer the next time it responds."""
    for is_ok, next_index in ((True, 5), (False, 1)):
        node = compacted()
        persist(node)
        node.report_snapshot(2, is_ok=is_ok)
        node.report_snapshot(99, is_ok=is_ok)
        progress = node._raft.progress[2]
        assert (progress.state, progress.next_index) == (ProgressState.PROBE, next_index)
        assert persist(node) == []


def test_snapshot_answered_while_the_report_is_missing() -> None:
    """The peer's acknowledgment is enough to resume replication, even without a snapshot report."""
    node = compacted()
    persist(node)
    acknowledge(node, 4, 2)
    assert state_of(node, 2) is ProgressState.REPLICATE
    (message,) = of_type(persist(node), Append)
    assert isinstance(message, Append)
    assert message.prev_index == 4


def test_compaction_stops_at_the_snapshot() -> None:
    """Entries that are not covered by a snapshot are retained."""
    node = compacted()
    node.compact(5)
    assert node.status().first_index == 5
    bare = leader_of(start_of(1, 1))
    acknowledge(bare, 3, 2)
    persist(bare)
    bare.compact(2)
    assert bare.status().first_index == 1


def far_behind() -> RawNode:
    """Return a leader that has no old entries in memory, with a follower that needs the log from index 1."""
    node = streaming(1, 1, 1, log_tail_bytes_max=0)
    progress = node._raft.progress[2]
    progress.match_index = 0
    progress.become_replicate()
    return node


def test_old_entries_are_read_from_disk() -> None:
    """Only one disk read is outstanding at a time, and replication continues where that read ends."""
    node = far_behind()
    ready = node.ready()
    (read,) = ready.log_reads
    assert (read.target, read.low) == (2, 1)
    assert not node.has_ready()
    node.log_read(LogReadResp(2, 1, entries(1, 1)))
    ready = node.ready()
    (message,) = of_type(ready.messages, Append)
    assert isinstance(message, Append)
    assert (message.prev_index, len(message.entries)) == (0, 2)
    assert [read.low for read in ready.log_reads] == [3]


def test_stale_reads_are_discarded() -> None:
    """A read result is never sent if it is empty or has the wrong index, peer or term."""
    node = far_behind()
    node.ready()
    node.log_read(LogReadResp(2, 2, entries(1, first=2)))
    node.log_read(LogReadResp(9, 1, entries(1)))
    assert not node.has_ready()
    node.log_read(LogReadResp(2, 1, entries(7)))
    assert state_of(node, 2) is ProgressState.PROBE
    node = far_behind()
    node.ready()
    node.log_read(LogReadResp(2, 1, ()))
    assert state_of(node, 2) is ProgressState.PROBE


# --- deferred commit notifications ------------------------------------------------------------------


def appends(messages: list[PeerMessage]) -> list[Append]:
    """Return the appends among ``messages``."""
    return [message for message in messages if isinstance(message, Append)]


def news_after_commit(node: RawNode) -> list[int]:
    """Commit one more entry and return the peers that are notified immediately."""
    node.propose([(NORMAL, b"a")])
    persist(node)
    index = node.status().last_index
    sent: list[Append] = []
    for peer in (2, 3):
        node.step(AppendResp(peer, 1, node.term, index))
        sent += appends(persist(node))
    assert node.committed == index
    return sorted(message.to for message in sent if message.commit == index)


def test_news_of_a_commit_leave_at_once_unless_deferred() -> None:
    """By default, followers are notified of a commit immediately, as in etcd."""
    assert news_after_commit(streaming()) == [2, 3]
    assert news_after_commit(streaming(defers_commit_updates=True)) == []


def test_deferred_news_travel_with_the_next_entries() -> None:
    """The next append carries the commit index, so no separate notification is sent, even on the next tick."""
    node = streaming(defers_commit_updates=True)
    news_after_commit(node)
    committed = node.committed
    node.propose([(NORMAL, b"b")])
    assert [m.commit for m in appends(persist(node))] == [committed, committed]
    node.tick()
    assert appends(persist(node)) == []


def test_deferred_news_leave_with_the_next_tick_once() -> None:
    """A commit notification is delayed by at most one tick."""
    node = streaming(defers_commit_updates=True, heartbeat_ticks=5, election_ticks=50)
    news_after_commit(node)
    node.tick()
    told = appends(persist(node))
    assert [(m.to, m.commit, m.is_commit_update) for m in told] == [
        (2, node.committed, True),
        (3, node.committed, True),
    ]
    node.tick()
    assert appends(persist(node)) == []
    assert news_after_commit(node) == []


def test_a_peer_whose_clients_watch_hears_news_at_once() -> None:
    """A peer uses its heartbeat responses to report when its clients start and stop watching."""
    node = streaming(defers_commit_updates=True)
    node.step(HeartbeatResp(3, 1, node.term, wants_commit_updates=True))
    persist(node)
    assert news_after_commit(node) == [3]
    node.step(HeartbeatResp(3, 1, node.term))
    persist(node)
    assert news_after_commit(node) == []


def test_a_peer_hears_at_once_of_what_it_has_forwarded() -> None:
    """The peer cannot respond to its waiting client until it has applied the entry itself."""
    node = streaming(defers_commit_updates=True)
    node.step(ForwardProposal(2, 1, node.term, ((NORMAL, b"theirs"),)))
    persist(node)
    index = node.status().last_index
    node.step(AppendResp(3, 1, node.term, index))
    told = appends(persist(node))
    node.step(AppendResp(2, 1, node.term, index))
    told += appends(persist(node))
    assert [(m.to, m.commit) for m in told] == [(2, index)]
    assert news_after_commit(node) == []


def test_a_follower_says_in_its_heartbeats_whether_its_clients_watch() -> None:
    """By default, a follower reports that none of its clients are watching."""
    node = follower_of()
    for wants_commit_updates in (False, True, False):
        node.set_wants_commit_updates(wants_commit_updates=wants_commit_updates)
        node.step(Heartbeat(2, 1, 5, 0))
        assert persist(node) == [HeartbeatResp(1, 2, 5, 0, wants_commit_updates)]


def test_a_peer_that_leaves_much_unanswered_is_sent_one_message_a_tick() -> None:
    """A slow peer gets larger messages so that its inflight window can absorb seconds of disk latency.

    The other peers still receive every entry immediately.
    """
    node = streaming(paced_messages_min=7)
    sent: list[int] = []
    for _ in range(12):
        node.propose([(NORMAL, b"x")])
        messages = [each for each in of_type(persist(node), Append) if each.to == 3]
        sent += [len(each.entries) for each in messages if isinstance(each, Append)]
        acknowledge(node, node.status().last_index, 2)
    assert sent == [1] * 7
    node.tick()
    messages = [each for each in of_type(persist(node), Append) if each.to == 3]
    assert [len(each.entries) for each in messages if isinstance(each, Append)] == [5]


def test_a_peer_that_has_entries_in_memory_only_is_sent_what_follows() -> None:
    """Entries that a peer has not persisted let replication continue, but do not count toward a commit."""
    node = leader_of(start_of(1, 1))
    node.propose([(NORMAL, b"x")])
    persist(node)
    assert node.status().last_index == 4
    node.step(HeartbeatResp(3, 1, node.term, agreed_index=3))
    (message,) = of_type(persist(node), Append)
    assert isinstance(message, Append)
    assert (message.to, message.prev_index, len(message.entries)) == (3, 3, 1)
    peer = node.status().progress[1]
    assert (peer.node_id, peer.state, peer.match_index) == (3, ProgressState.REPLICATE, 0)
    assert node.committed == 0


def test_a_peer_that_lost_what_it_had_in_memory_is_probed_again() -> None:
    """The leader detects the loss when the peer rejects an append."""
    node = leader_of(start_of(1, 1))
    node.step(HeartbeatResp(3, 1, node.term, agreed_index=3))
    persist(node)
    node.step(AppendResp(3, 1, node.term, 3, rejected=True, hint_index=2, hint_term=1))
    assert state_of(node, 3) is ProgressState.PROBE
    (message,) = of_type(persist(node), Append)
    assert isinstance(message, Append)
    assert message.prev_index <= 2


def test_the_oldest_unanswered_message_of_each_peer_is_known() -> None:
    node = leader_of(start_of(1, 1))
    acknowledge(node, 3, 2)
    assert [(each.peer, each.bytes_count) for each in node.unacked_appends()] == [(3, 0)]
    for size in (1_000, 100_000):
        node.propose([(NORMAL, bytes(size))])
        persist(node)
    oldest = node.unacked_appends()[0]
    assert (oldest.peer, oldest.match_index, oldest.index) == (2, 3, 4)
    assert 1_000 <= oldest.bytes_count < 2_000


def test_a_probe_that_each_heartbeat_repeats_carries_no_large_entries() -> None:
    node = leader_of(start_of(1, 1))
    node.propose([(NORMAL, bytes(100_000))])
    persist(node)
    node.step(HeartbeatResp(2, 1, node.status().term))
    (probe,) = of_type(persist(node), Append)
    assert probe.entries == ()
    acknowledge(node, probe.prev_index, 2)
    (append,) = of_type(persist(node), Append)
    assert append.entries[-1].index == node.status().last_index
