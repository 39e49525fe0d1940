"""Tracks the leader's replication state and flow control for each peer."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Final

from zetcd.core.raft.inflights import Inflights

if TYPE_CHECKING:
    from zetcd.common.scalars import Index, Ticks
    from zetcd.messages.raft import SnapshotMetadata

#: The leader stops retaining log entries for a peer that has not responded for this many election timeouts.
SILENT_PERIODS_MAX: Final = 10


class ProgressState(IntEnum):
    """The replication state that determines how the leader sends entries to a peer.

    ::

              append accepted                 next entry has been compacted
        PROBE ───────────────► REPLICATE   PROBE ───────────────► SNAPSHOT
              ◄───────────────                   ◄───────────────
              rejected, or unreachable           transfer ended (or append accepted: REPLICATE)
    """

    #: The match index is unknown. The leader sends one append, and then waits until the peer responds to it or to a
    #: heartbeat.
    PROBE = 0
    #: The logs match up to ``next_index - 1`` unless messages were lost, so the leader streams entries without waiting
    #: for responses.
    REPLICATE = 1
    #: A snapshot is being transferred, so the leader sends no entries.
    SNAPSHOT = 2


class Progress:
    """The leader's replication state for one peer, created when the leader is elected or the peer joins.

    Invariants:
        * ``match_index < next_index``.
        * In PROBE, ``next_index == match_index + 1`` until a snapshot is sent or the first response arrives. In
          REPLICATE, ``next_index`` is ahead of ``match_index`` by the entries in ``inflights``, plus any entries that
          the peer reported having in memory when it left PROBE.
        * ``inflights`` is empty except in REPLICATE, and ``pending_snapshot`` is 0 except in SNAPSHOT.
        * At most one `LogRead` for this peer is outstanding.
        * ``held_index`` never decreases, except when it is reset to 0 (`log_hold`).
    """

    __slots__ = (
        "admission_index",
        "are_old_logs_superseded",
        "awaited_index",
        "caught_up_at",
        "echoed_probe",
        "heard_at",
        "held_index",
        "hold_target_index",
        "inflights",
        "is_commit_update_due",
        "is_fit",
        "is_learner",
        "is_paced_send_due",
        "is_probe_sent",
        "log_read_low",
        "match_index",
        "must_send",
        "next_index",
        "no_backlog_at",
        "offered_snapshot",
        "pending_snapshot",
        "priority",
        "recent_active",
        "recovering_log_id",
        "sent_commit",
        "silent_periods",
        "state",
        "steady_since",
        "target_at",
        "target_index",
        "waits_until",
        "wanted_snapshot",
        "wants_commit_updates",
    )

    def __init__(self, *, next_index: Index, is_learner: bool, inflights: Inflights) -> None:
        """Start in the PROBE state, with no known match index."""
        #: The highest index up to which the peer's log is known to be durable and to match the leader's.
        self.match_index: Index = 0
        #: The index of the next entry to send to the peer.
        self.next_index = next_index
        self.state = ProgressState.PROBE
        #: The highest commit index sent to the peer in the current state. It is used only to avoid redundant messages.
        self.sent_commit: Index = 0
        #: The index of the latest proposal forwarded by the peer. One of the peer's clients is waiting for it to
        #: commit.
        self.awaited_index: Index = 0
        #: Whether the peer has watchers, and therefore needs to be notified of every commit.
        self.wants_commit_updates = False
        #: Whether it is time to send the peer a deferred commit index update.
        self.is_commit_update_due = False
        #: True if no entries have been sent to the peer since the last tick.
        self.is_paced_send_due = False
        #: Whether the peer has responded since the last quorum check.
        self.recent_active = False
        #: The tick of the peer's latest response to an append or a heartbeat.
        self.heard_at: Ticks = 0
        #: Whether the peer reports that it is fit to lead (`fitness`).
        self.is_fit = True
        #: The latest probe that the peer has echoed in a heartbeat response (`sync_probe`).
        self.echoed_probe: Index = 0
        #: The tick of the latest response with that probe, or 0 if the response reported a backlog of writes.
        self.no_backlog_at: Ticks = 0
        #: The priority that the peer advertises. The next four fields are maintained only while it is nonzero (see
        #: `priority`).
        self.priority = 0
        #: The peer is known to have every entry that the leader had at this tick. The value is the latest such tick, or
        #: None if the peer has not caught up yet.
        self.caught_up_at: Ticks | None = None
        #: The index that the peer must reach for ``caught_up_at`` to advance.
        self.target_index: Index = 0
        #: The tick at which ``target_index`` was the leader's last index.
        self.target_at: Ticks = 0
        #: The tick since which the peer has been continuously up to date and fit to lead.
        self.steady_since: Ticks = 0
        self.is_learner = is_learner
        #: The peer's log id while it is recovering, or 0 once it counts toward quorums (`zetcd.core.raft.recovery`).
        self.recovering_log_id = 0
        #: The index that a recovering peer must reach to be admitted. It covers every entry that the peer may have
        #: acknowledged before it lost its log.
        self.admission_index: Index = 0
        #: Whether the leader has marked the peer's older logs as superseded. If so, `admission_index` is the index of
        #: the first entry appended after that.
        self.are_old_logs_superseded = False
        #: Whether a probe has been sent and is awaiting a response. Used only in the PROBE state.
        self.is_probe_sent = False
        #: Whether an `Append` must be sent to detect lost messages. If the window is full, an empty one is sent. This
        #: flag is set when the peer responds to a heartbeat while some entries are still unacknowledged.
        self.must_send = False
        #: The ``low`` index of the outstanding `LogRead`, or 0 if there is none.
        self.log_read_low: Index = 0
        #: The index of the snapshot being transferred, or 0 if there is none.
        self.pending_snapshot: Index = 0
        #: The snapshot index that the peer requested in its latest `HeartbeatResp`.
        self.wanted_snapshot: Index = 0
        #: The tick at which the peer's wait for a fresh checkpoint ends, or None if it has not waited (`catch_up`).
        self.waits_until: Ticks | None = None
        #: The snapshot most recently offered to the peer.
        self.offered_snapshot: SnapshotMetadata | None = None
        #: While the peer catches up from a snapshot, the entries after this index are retained. The value is 0 if no
        #: entries are being retained.
        self.held_index: Index = 0
        #: The peer is considered caught up if it reaches this index by the end of the current election timeout. The
        #: value is 0 if it has not been set yet.
        self.hold_target_index: Index = 0
        #: Number of consecutive election timeouts without a response from the peer while entries are being retained for
        #: it.
        self.silent_periods = 0
        self.inflights = inflights

    @property
    def is_paused(self) -> bool:
        """Whether replication to the peer is paused."""
        if self.log_read_low:
            return True
        if self.state is ProgressState.PROBE:
            return self.is_probe_sent
        if self.state is ProgressState.REPLICATE:
            return self.inflights.is_full
        return True

    def _enter(self, state: ProgressState) -> None:
        """Switch to ``state`` and reset all fields that are specific to the previous state."""
        self.state = state
        self.is_probe_sent = False
        self.must_send = False
        self.log_read_low = 0
        self.pending_snapshot = 0
        self.inflights.reset()

    def become_probe(self) -> None:
        """Enter PROBE to find where the logs match, starting just after ``match_index``."""
        # The peer may have installed the snapshot, so probe at the index after it.
        after_snapshot = self.pending_snapshot + 1
        self._enter(ProgressState.PROBE)
        self.next_index = max(self.match_index + 1, after_snapshot)
        self.sent_commit = min(self.sent_commit, self.next_index - 1)

    def become_replicate(self) -> None:
        """Enter REPLICATE, and stream entries starting just after ``match_index``."""
        self._enter(ProgressState.REPLICATE)
        self.next_index = self.match_index + 1
        self.sent_commit = min(self.sent_commit, self.next_index - 1)

    def become_snapshot(self, snapshot_index: Index) -> None:
        """Enter SNAPSHOT, and pause replication while the snapshot at ``snapshot_index`` is being transferred."""
        self._enter(ProgressState.SNAPSHOT)
        self.pending_snapshot = snapshot_index
        self.next_index = snapshot_index + 1
        self.sent_commit = snapshot_index

    def maybe_update(self, index: Index) -> bool:
        """Record that the peer has all entries up to ``index``, and return whether the match index advanced."""
        if index <= self.match_index:
            return False
        self.match_index = index
        self.next_index = max(self.next_index, index + 1)
        if self.held_index:
            self.held_index = max(self.held_index, index)
        return True

    def maybe_decrease_to(self, rejected_index: Index, probe_index: Index) -> bool:
        """Decrease ``next_index`` after the peer has rejected the entries that follow ``rejected_index``.

        Args:
            rejected_index: the ``prev_index`` of the rejected message.
            probe_index: the highest index at which the logs could match.

        Returns:
            False if the rejection is stale, because it arrived out of order or predates a change of state.
        """
        if self.state is ProgressState.REPLICATE:
            # The logs are known to match up to match_index, so a rejection at or below it must be stale.
            if rejected_index <= self.match_index:
                return False
            self.next_index = self.match_index + 1
            return True
        if self.next_index - 1 != rejected_index or self.state is ProgressState.SNAPSHOT:
            return False
        if rejected_index <= self.match_index:
            # The follower rejected an index that it had already acknowledged. Retry only after a heartbeat.
            return False
        self.next_index = max(min(rejected_index, probe_index + 1), self.match_index + 1)
        self.sent_commit = min(self.sent_commit, self.next_index - 1)
        self.is_probe_sent = False
        return True

    def hold(self, snapshot: SnapshotMetadata) -> None:
        """Record that the peer was offered ``snapshot``, and retain the log entries after it."""
        self.offered_snapshot = snapshot
        self.held_index = max(self.held_index, snapshot.index)
        self.hold_target_index = 0
        self.silent_periods = 0

    def maybe_release_hold(self, committed: Index) -> None:
        """Stop retaining entries if the peer has caught up or has been unresponsive for too long.

        This method is called once per election timeout. A peer is considered caught up if, by the end of that period,
        it has every entry that was committed at the start. The thesis uses the same test for a new server's final
        catch-up round
        (§4.2.1).
        """
        if not self.held_index:
            return
        self.silent_periods = 0 if self.recent_active else self.silent_periods + 1
        is_caught_up = 0 < self.hold_target_index <= self.match_index
        if is_caught_up or self.silent_periods >= SILENT_PERIODS_MAX:
            self.held_index = 0
        self.hold_target_index = committed if self.state is ProgressState.REPLICATE else 0

    def check(self) -> None:
        """Assert the invariants."""
        assert 0 <= self.match_index < self.next_index
        assert self.state is ProgressState.REPLICATE or len(self.inflights) == 0
        assert (self.state is ProgressState.SNAPSHOT) == (self.pending_snapshot > 0)
        assert self.state is not ProgressState.SNAPSHOT or self.log_read_low == 0
        self.inflights.check()
