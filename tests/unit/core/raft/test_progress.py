from zetcd.core.raft.inflights import Inflights
from zetcd.core.raft.progress import Progress, ProgressState


def progress_of(next_index: int = 5) -> Progress:
    window = Inflights(messages_max=2, bytes_max=100)
    return Progress(next_index=next_index, is_learner=False, inflights=window)


def test_starts_probing() -> None:
    """The peer's log position is initially unknown, so only one message may be in flight."""
    progress = progress_of()
    assert progress.state is ProgressState.PROBE
    assert not progress.is_paused
    progress.is_probe_sent = True
    assert progress.is_paused


def test_probe_accepted_becomes_replicate() -> None:
    """Replication continues immediately after the match index."""
    progress = progress_of()
    assert progress.maybe_update(7)
    progress.become_replicate()
    assert (progress.match_index, progress.next_index) == (7, 8)
    progress.check()


def test_old_answers_do_not_move_back() -> None:
    """Responses can arrive out of order, so the highest acknowledged index wins."""
    progress = progress_of()
    assert progress.maybe_update(7)
    assert not progress.maybe_update(6)
    assert not progress.maybe_update(7)
    assert progress.match_index == 7


def test_probe_refused_uses_the_hint() -> None:
    """The next probe uses the hint, clamped between the match index and the rejected index."""
    progress = progress_of(10)
    assert progress.maybe_decrease_to(9, 4)
    assert progress.next_index == 5
    assert progress.maybe_decrease_to(4, 8)
    assert progress.next_index == 4
    progress.match_index = 2
    assert progress.maybe_decrease_to(3, 0)
    assert progress.next_index == 3
    progress.check()


def test_probe_ignores_stale_refusal() -> None:
    """A rejection is ignored unless it refers to the probe that is in flight."""
    progress = progress_of(10)
    progress.is_probe_sent = True
    assert not progress.maybe_decrease_to(5, 1)
    assert progress.is_probe_sent


def test_a_probe_is_not_repeated_at_once_to_a_peer_that_refuses_what_it_acknowledged() -> None:
    """Retrying immediately would make the leader and the peer exchange probes and rejections in a tight loop."""
    progress = progress_of()
    progress.maybe_update(4)
    progress.is_probe_sent = True
    assert not progress.maybe_decrease_to(4, 2)
    assert (progress.next_index, progress.is_probe_sent) == (5, True)


def test_replicate_ignores_refusal_below_match() -> None:
    """A rejection is ignored if its index is already known to match."""
    progress = progress_of()
    progress.maybe_update(7)
    progress.become_replicate()
    progress.next_index = 12
    assert not progress.maybe_decrease_to(7, 3)
    assert progress.next_index == 12
    assert progress.maybe_decrease_to(9, 8)
    assert progress.next_index == 8


def test_replicate_pauses_on_full_window() -> None:
    """Replication resumes when an acknowledgment frees space in the window."""
    progress = progress_of()
    progress.maybe_update(4)
    progress.become_replicate()
    progress.inflights.add(5, 1)
    progress.inflights.add(6, 1)
    assert progress.is_paused
    progress.inflights.free_le(5)
    assert not progress.is_paused


def test_snapshot_pauses_and_is_probed_behind() -> None:
    """After the snapshot has been transferred, probing starts at the entry that follows it."""
    progress = progress_of()
    progress.become_snapshot(20)
    assert progress.is_paused
    assert not progress.maybe_decrease_to(20, 1)
    progress.check()
    progress.become_probe()
    assert progress.next_index == 21
    assert progress.pending_snapshot == 0


def test_failed_snapshot_is_probed_from_match() -> None:
    """After a failed transfer, the peer's log is unchanged."""
    progress = progress_of()
    progress.maybe_update(3)
    progress.become_snapshot(20)
    progress.pending_snapshot = 0
    progress.become_probe()
    assert progress.next_index == 4


def test_a_new_state_forgets_the_old_one() -> None:
    """Changing state clears the inflight window and any outstanding log read."""
    progress = progress_of()
    progress.maybe_update(4)
    progress.become_replicate()
    progress.inflights.add(5, 1)
    progress.log_read_low = 5
    assert progress.is_paused
    progress.become_probe()
    assert progress.log_read_low == 0
    assert len(progress.inflights) == 0
    progress.check()
