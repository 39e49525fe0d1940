"""Decides what a replicator should propose and tracks its member's replication lag, without any I/O.

Invariants
    - The buffer holds complete, consecutive revisions from a single cluster.
    - Every watch starts at a revision that the replicator has already seen. That revision is used only for comparison
      and is never replayed. If the source has been compacted at that revision, some of the revision's events may be
      missing.
    - Nothing is proposed until the member's store has been checked against the events from the watch.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from zetcd.common.scalars import LeaseID, NodeID, Revision
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.codec import encode
from zetcd.messages.health import ReplicatorReport
from zetcd.messages.kv import Event
from zetcd.messages.standby import (
    Outcome,
    Phase,
    ReplayedLease,
    ReplayRequest,
    StandbyRecord,
    StandbyStatus,
)

BUFFER_BYTES_MAX: Final = 1024 * 1024 * 1024
BATCH_BYTES_MAX: Final = 512 * 1024
#: If replication makes no progress for this long, a replicator starts proposing even if its member is not the leader.
FALLBACK_SECONDS: Final = 2.0
#: Failures that clear within this time are considered transient. This is long enough to cover an election in either
#: cluster.
_TRANSIENT_SECONDS: Final = 5.0
_TRANSIENT_OBSTACLES: Final = (ReplicationObstacle.UNREACHABLE, ReplicationObstacle.REFUSED)
#: Failures that persist until the member's state changes, so there is no point in retrying.
_PERMANENT_OBSTACLES: Final = (
    ReplicationObstacle.COMPACTED,
    ReplicationObstacle.DIVERGED,
    ReplicationObstacle.TOO_LARGE,
)
#: The source's state is considered unknown after this long without a response. The source is polled twice per second.
_SILENCE_SECONDS: Final = 2.0
#: The memory overhead of an event, in addition to its encoded size.
_EVENT_BYTES: Final = 400
#: The maximum number of revision timestamps to track. Exceeding the limit only makes the reported lag less precise.
_MARKS_MAX: Final = 10_000


class ReplicationBlocked(Exception):
    """Raised when the replicator is unable to replicate from the source."""

    def __init__(self, obstacle: ReplicationObstacle, detail: str = "", private: str = "") -> None:
        """Record the cause of the failure.

        ``detail`` is reported publicly. ``private`` may contain keys and addresses, so it is only logged.
        """
        super().__init__(obstacle, detail, private)
        self.obstacle = obstacle
        self.detail = detail
        self.private = private


class SourceIdentity(NamedTuple):
    """Identifies the cluster that a watch is connected to."""

    cluster_id: int
    member_ids: frozenset[NodeID]


class BufferedRevision(NamedTuple):
    """A revision received from the source and buffered for replay."""

    revision: Revision
    events: tuple[Event, ...]
    #: The leases that the revision's events refer to.
    leases: tuple[ReplayedLease, ...]
    #: Size of the encoded events.
    size: int
    arrived_at: float

    @property
    def memory(self) -> int:
        """The memory that this revision uses, in bytes."""
        return self.size + _EVENT_BYTES * len(self.events)


def check_origin(origin: SourceIdentity, status: StandbyStatus) -> None:
    """Raise `ReplicationBlocked` unless ``origin`` is the standby's source.

    A newly seeded standby recognizes its source by member ids, because a snapshot does not identify the cluster in any
    other way.
    """
    record, found = status.record, f"cluster {origin.cluster_id:x}"
    if origin.cluster_id == status.cluster_id:
        raise ReplicationBlocked(ReplicationObstacle.WRONG_SOURCE, f"{found} is the standby itself")
    if record.peer and record.peer != origin.cluster_id:
        raise ReplicationBlocked(
            ReplicationObstacle.WRONG_SOURCE, f"connected to {found}, but expected {record.peer:x}"
        )
    if not record.peer and origin.member_ids.isdisjoint(record.source_members):
        raise ReplicationBlocked(
            ReplicationObstacle.WRONG_SOURCE,
            f"{found} contains none of the members listed in the snapshot",
        )


def are_users_newer(record: StandbyRecord, revision: int, *, is_enabled: bool) -> bool:
    """Return whether the source's auth data is newer than the standby's copy.

    The enabled flag is compared too, because enabling authentication does not increment etcd's auth revision.
    """
    return (revision, is_enabled) > (record.users_revision, record.users_enabled)


class RevisionAssembler:
    """Reassembles watch responses into complete revisions."""

    def __init__(self, start: Revision, bytes_max: int) -> None:
        """Initialize the joiner for a watch that begins at revision ``start``.

        The encoded size of each subsequent revision must not exceed ``bytes_max``.
        """
        self._start = start
        self._bytes_max = bytes_max
        self._events: list[Event] = []
        self._revision = self._size = 0

    def join(self, events: Iterable[Event], *, is_fragment: bool) -> list[tuple[Event, ...]]:
        """Add the events from a watch response, and return any revisions that are now complete.

        Raises:
            ReplicationBlocked: a revision is too large.
        """
        whole = []
        for event in events:
            if event.kv.mod_revision != self._revision:
                whole.append(self._take())
                self._revision = event.kv.mod_revision
            self._size += len(encode(event))
            if self._size <= self._bytes_max:
                self._events.append(event)
            elif self._revision > self._start:
                detail = f"revision {self._revision} is larger than {self._bytes_max:,} bytes"
                raise ReplicationBlocked(ReplicationObstacle.TOO_LARGE, detail)
        if not is_fragment:
            whole.append(self._take())
        return [each for each in whole if each]

    def _take(self) -> tuple[Event, ...]:
        """Return and clear the events collected for the current revision.

        If the watch's first revision exceeds the size limit, no events are returned for it.
        """
        events = tuple(self._events) if self._size <= self._bytes_max else ()
        self._events = []
        self._size = 0
        return events


class Follower:
    """Tracks the local member's status and buffers source revisions until the member has applied them."""

    def __init__(self, now: float, buffer_bytes_max: int = BUFFER_BYTES_MAX) -> None:
        #: The member's status, or None if the member is not responding.
        self.status: StandbyStatus | None = None
        #: Whether the local cluster was a primary when it was last checked. A primary has nothing to replicate.
        self.is_primary = False
        self.origin: SourceIdentity | None = None
        #: A counter that is incremented each time the buffer is discarded, signaling the current watch to stop.
        self.generation = 0
        #: The buffer contains the revisions from `_base` (exclusive) to `end` (inclusive). Both are 0 until the first
        #: watch starts.
        self.end = self._base = 0
        self._buffer: deque[BufferedRevision] = deque()
        self._bytes = 0
        self._bytes_max = buffer_bytes_max
        #: Events from a revision that the member has already applied. They are retained until they have been checked
        #: against the member's store.
        self._sample: tuple[Event, ...] = ()
        self._wants_sample = True
        self._is_fallback = False
        #: The revisions that the member has not applied yet. Each is paired with the time at which it was first seen on
        #: the source.
        self._marks: deque[tuple[Revision, float]] = deque()
        self._last_contact_at = self._watched_at = now
        self._obstacles: dict[str, tuple[ReplicationBlocked, float]] = {}

    # --- the member -------------------------------------------------------------------------------

    def record_member_status(self, status: StandbyStatus, now: float) -> None:
        """Record the state that the member reported."""
        before, self.status = self.status, status
        if before is None or before.revision != status.revision:
            self._obstacles.pop("final", None)
        self.set_role(is_primary=not status.record.is_standby, now=now)
        self._trim()

    def record_member_unreachable(self) -> None:
        """Record that the member is unreachable. The watch keeps running in case the member is being seeded."""
        if self.status is not None and self.is_stopped:
            self._obstacles.clear()
        self.status = None

    def set_role(self, *, is_primary: bool, now: float) -> None:
        """Record the role of the member's cluster."""
        if is_primary != self.is_primary:
            self.is_primary = is_primary
            self._last_contact_at = now
            self._obstacles.clear()
            self._marks.clear()
            self.reset()

    @property
    def is_member_before_buffer(self) -> bool:
        """Whether the member is too far behind to catch up from the buffered revisions."""
        return self.status is not None and self.status.revision < self._base

    def reset(self) -> None:
        """Discard the buffer and cancel the watch that is filling it."""
        self.generation += 1
        self._buffer.clear()
        self.end = self._base = self._bytes = 0
        self._sample = ()
        self.origin = None

    def _trim(self) -> None:
        """Drop the revisions that the member has applied.

        If the buffer fills up while the member is unreachable, the oldest revisions are dropped as well. A later
        snapshot will include them.
        """
        applied = self.status.revision if self.status else 0
        while self._buffer and (
            self._buffer[0].revision <= applied or (self.is_full and self.status is None)
        ):
            dropped = self._buffer.popleft()
            self._base = dropped.revision
            self._bytes -= dropped.memory
            if self._wants_sample:
                self._sample = dropped.events
        while self._marks and self._marks[0][0] <= applied:
            self._marks.popleft()

    # --- the source ---------------------------------------------------------------------------------

    def watch_from(self, origin: SourceIdentity, current: Revision, now: float) -> Revision:
        """Return the start revision for a new watch.

        ``current`` is the current revision of the source member that will serve the watch.
        """
        if self.status is not None:
            check_origin(origin, self.status)
        if self.origin is not None and self.origin.cluster_id != origin.cluster_id:
            self.reset()
        if not self._buffer and self.status is not None:
            self.end = self._base = self.status.revision
        elif not self.end:
            self.end = self._base = current
        self.origin = origin
        self._wants_sample = True
        self._sample = ()
        self._watched_at = now
        return self.end

    def received(
        self, revisions: Iterable[tuple[Event, ...]], ttls: Mapping[LeaseID, int], now: float
    ) -> None:
        """Buffer complete revisions from the watch, with the granted TTLs of their leases.

        Raises:
            ReplicationBlocked: the revisions are not a valid continuation of those already buffered.
        """
        for events in revisions:
            revision = events[0].kv.mod_revision
            if revision == self.end:
                self._on_repeated(events)
                continue
            if revision != self.end + 1:
                raise ReplicationBlocked(
                    ReplicationObstacle.DIVERGED,
                    f"received revision {revision} directly after revision {self.end}",
                )
            leases = tuple(ReplayedLease(each, ttls[each]) for each in leases_of([events]))
            self._buffer.append(
                BufferedRevision(revision, events, leases, len(encode(events)), now)
            )
            self.end = revision
            self._bytes += self._buffer[-1].memory
        self._mark(self.end, now)
        self._trim()

    def _on_repeated(self, events: tuple[Event, ...]) -> None:
        if not self._buffer:
            self._sample = events
        elif not frozenset(events) <= frozenset(self._buffer[-1].events):
            raise ReplicationBlocked(
                ReplicationObstacle.DIVERGED,
                f"the contents of revision {self.end} have changed on the source",
            )

    def record_source_revision(self, revision: Revision, applied: Revision, now: float) -> None:
        """Record the source's revision, as returned by a linearizable read.

        ``applied`` is the revision that the member had reached before the read.

        Raises:
            ReplicationBlocked: the source's revision has decreased.
        """
        if revision < applied:
            detail = (
                f"the source is at revision {revision}, but the standby is already at {applied}"
            )
            raise ReplicationBlocked(ReplicationObstacle.DIVERGED, detail)
        self._last_contact_at = now
        self._mark(revision, now)
        self._trim()

    def _mark(self, revision: Revision, now: float) -> None:
        if len(self._marks) >= _MARKS_MAX and revision > self._marks[-1][0]:
            now = self._marks.pop()[1]
        if not self._marks or revision > self._marks[-1][0]:
            self._marks.append((revision, now))

    @property
    def is_full(self) -> bool:
        """Whether the buffer is full, in which case the watch must pause."""
        return self._bytes > self._bytes_max

    @property
    def is_watch_behind(self) -> bool:
        """Whether the source is known to have revisions that the watch has not delivered."""
        return bool(self._marks) and self._marks[-1][0] > self.end

    # --- proposing ----------------------------------------------------------------------------------

    @property
    def sample(self) -> tuple[Event, ...]:
        """Events that are expected to be in the member's store but have not been verified yet."""
        if self.status is None or self.is_member_before_buffer:
            return ()
        return self._sample

    def mark_sample_verified(self, sample: tuple[Event, ...]) -> None:
        """Record that the member's store matches `sample`."""
        if sample is self._sample:
            self._sample = ()
            self._wants_sample = False

    def should_propose(self, now: float) -> bool:
        """Return whether this replicator should propose revisions.

        It is safe for several replicators to propose at once, because duplicate proposals have no effect.
        """
        status = self.status
        if status is None or self.is_primary:
            return False
        if self._buffer and now - self._buffer[0].arrived_at >= FALLBACK_SECONDS:
            self._is_fallback = True
        is_awaited = status.record.phase is Phase.HELD
        return status.leader == status.member_id or is_awaited or self._is_fallback

    def proposal(self, now: float) -> ReplayRequest | None:
        """Return the next proposal, if any. The first one also records the source's cluster id on the standby.

        Raises:
            ReplicationBlocked: the watch is not connected to the standby's source.
        """
        status, origin = self.status, self.origin
        if status is None or origin is None or self.is_stopped:
            return None
        check_origin(origin, status)
        if self._sample or status.revision != self._base:
            return None
        if status.record.peer and not (self._buffer and self.should_propose(now)):
            return None
        batch = list(self._batch())
        leases = {lease.id: lease for each in batch for lease in each.leases}
        revisions = tuple(each.events for each in batch)
        return ReplayRequest(origin.cluster_id, self._base, revisions, tuple(leases.values()))

    def _batch(self) -> Iterator[BufferedRevision]:
        size = 0
        for each in self._buffer:
            if size and size + each.size > BATCH_BYTES_MAX:
                return
            size += each.size
            yield each

    def on_proposal_result(self, request: ReplayRequest, status: StandbyStatus, now: float) -> None:
        """Process the response to a `proposal`.

        Raises:
            ReplicationBlocked: the standby did not apply the proposal.
        """
        self.record_member_status(status, now)
        if status.outcome is Outcome.DIFFERS:
            detail = f"revision {status.revision + 1} is inconsistent with the standby's data"
            raise ReplicationBlocked(ReplicationObstacle.DIVERGED, detail, status.reason)
        if status.outcome is Outcome.REFUSED and status.revision != request.after:
            # Another replicator proposed these revisions first.
            self._is_fallback = False
        elif status.outcome is not Outcome.DONE and not self.is_primary:
            raise ReplicationBlocked(ReplicationObstacle.REFUSED, private=status.reason)

    # --- obstacles and lag --------------------------------------------------------------------------

    def record_failure(self, task: str, error: ReplicationBlocked, now: float) -> bool:
        """Record that a task has failed, and return whether this is a new failure."""
        if error.obstacle in _PERMANENT_OBSTACLES:
            # A watch failure affects the member only if the watch was at the member's current revision.
            is_about_member = self.status is not None and (
                task != "watch"
                or self.end == self.status.revision
                or error.obstacle is ReplicationObstacle.TOO_LARGE
            )
            task = "final" if is_about_member else task
            self.reset()
        before, since = self._obstacles.get(task, (None, now))
        is_new = before is None or before.obstacle is not error.obstacle
        self._obstacles[task] = (error, now if is_new else since)
        return is_new

    def record_success(self, task: str) -> bool:
        """Record that a task has succeeded, and return whether it was previously failing."""
        return self._obstacles.pop(task, None) is not None

    @property
    def is_stopped(self) -> bool:
        """Whether replication is unable to proceed from the member's current revision."""
        return "final" in self._obstacles

    def is_source_verified(self, now: float) -> bool:
        """Return whether the source has been verified, making it safe to copy leases, users and compactions."""
        is_known = self.status is not None and bool(self.status.record.peer)
        is_watched = self.origin is not None and not self._sample and "watch" not in self._obstacles
        # Do not wait indefinitely for events to compare. None will arrive if the source has compacted the watch's start
        # revision.
        is_compared = not self._wants_sample or now - self._watched_at > _SILENCE_SECONDS
        return is_known and is_watched and is_compared and not self.is_stopped

    def report(self, now: float) -> ReplicatorReport:
        """Return the current replication lag and any problem that is blocking replication."""
        since = self._marks[0][1] if self._marks else now
        if now - self._last_contact_at > _SILENCE_SECONDS:
            since = min(since, self._last_contact_at)
        lag_ms = int(1000 * (now - since))
        lasting = [
            error
            for error, at in self._obstacles.values()
            if error.obstacle not in _TRANSIENT_OBSTACLES or now - at >= _TRANSIENT_SECONDS
        ]
        is_lost = self._is_source_lost(now)
        if not lasting:
            return ReplicatorReport(lag_ms, is_source_lost=is_lost)
        worst = max(
            lasting,
            key=lambda e: (
                e.obstacle in _PERMANENT_OBSTACLES,
                e.obstacle not in _TRANSIENT_OBSTACLES,
            ),
        )
        return ReplicatorReport(lag_ms, worst.obstacle.value, worst.detail, is_lost)

    def _is_source_lost(self, now: float) -> bool:
        failed = self._obstacles.get("poll")
        is_unreachable = (
            failed is not None and failed[0].obstacle is ReplicationObstacle.UNREACHABLE
        )
        return is_unreachable and now - self._last_contact_at > _TRANSIENT_SECONDS


def leases_of(revisions: Iterable[Sequence[Event]]) -> list[LeaseID]:
    """Return the distinct leases that the events refer to."""
    return sorted({event.kv.lease for events in revisions for event in events} - {0})
