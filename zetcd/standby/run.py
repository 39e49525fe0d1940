"""Implements ``zetcd standby run`` as threads that connect a `Follower` to the source and the local member.

Each task has its own thread and connections, so that downloading a snapshot or copying a large number of leases does
not delay event replication.
"""

from __future__ import annotations

import select
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path
from time import monotonic, sleep
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.common.scalars import LeaseID, Revision
from zetcd.config import Config, load_config
from zetcd.core.standby import passes_through
from zetcd.errors import Code, ConfigError, NotConnected
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.verdict.standby import ReplicationObstacle, explain_obstacle
from zetcd.messages.kv import Event, EventType, KeyValue
from zetcd.messages.standby import KeysQuery, Outcome, StandbyQuery, StandbyStatus, SwitchRequest
from zetcd.runtime.processes.service_notify import notify
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby import admission, mirror
from zetcd.standby.counterpart import CounterpartProbe
from zetcd.standby.fence import CutoverCleaner
from zetcd.standby.following import (
    Follower,
    ReplicationBlocked,
    RevisionAssembler,
    SourceIdentity,
    leases_of,
)
from zetcd.standby.source import SourceClient, SourceError, SourceOptions, Stream
from zetcd.supervision.status_query import query_status

#: How often to poll the member's status when there is nothing to propose.
_TICK_SECONDS: Final = 0.1
_POLL_SECONDS: Final = 0.5
#: Minimum interval between proposals, so that a steady stream of writes is batched into fewer log entries.
_BATCH_SECONDS: Final = 0.01
_PROPOSAL_SECONDS: Final = 10.0
#: If the watch is lagging and delivers nothing for this long, the source member serving it is assumed to be
#: partitioned.
_STALL_SECONDS: Final = 10.0
#: How long lease TTLs are cached. Entries must expire because a lease id can be reused with a different TTL.
_TTL_SECONDS: Final = 1.0
#: How often an inactive replicator copies leases and users, in case the active replicator has died.
_SPARE_LEASES_SECONDS: Final = 5.0
_SPARE_USERS_SECONDS: Final = 30.0
#: The number of keys to sample from a revision when checking it against the member's store.
_SAMPLE_KEYS: Final = 4
#: The size limit, in bytes, for a batch of watch responses that are added to the buffer together.
_BACKLOG_BYTES_MAX: Final = 1024 * 1024
#: The number of bytes reserved in each log entry for the message that wraps a revision.
_ENVELOPE_BYTES: Final = 4_096

Task = Callable[[SourceClient, MemberSocket], None]


class Replicator:
    """Replicates changes from the source cluster on behalf of one member."""

    def __init__(self, config: Config, config_file: Path, options: SourceOptions) -> None:
        self._config = config
        self._config_file = config_file
        self._options = options
        self._config_time = 0
        #: Guards `_core`, and signals changes to it.
        self._changed = threading.Condition()
        self._core = Follower(monotonic())
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self._leases_at = self._users_equal_at = monotonic()
        self._is_root = False
        self._cleaner = CutoverCleaner()
        self._counterpart = CounterpartProbe(config)

    def run(self, notify_socket: str = "") -> bool:
        """Run until SIGTERM or SIGINT is received, then return True. Return False if a thread crashes."""
        tasks: dict[str, tuple[Task, float]] = {
            "watch": (self._watch, _TICK_SECONDS),
            "replay": (self._replay, 0.0),
            "poll": (self._poll, _POLL_SECONDS),
            "leases": (self._copy_leases, 2 * _POLL_SECONDS),
            "users": (self._copy_users, 2 * _POLL_SECONDS),
            "cutover": (self._settle, _POLL_SECONDS),
            "counterpart": (self._counterpart.poll, _POLL_SECONDS),
        }
        threads = [
            threading.Thread(target=self._repeat, args=(name, *task), name=name, daemon=True)
            for name, task in tasks.items()
        ]
        with stop_signals() as signals:
            self._log.info("started", source=",".join(self._options.endpoints))
            for each in threads:
                each.start()
            notify(notify_socket, "READY=1")
            while all(each.is_alive() for each in threads):
                self._report()
                if select.select([signals], [], [], _POLL_SECONDS)[0] and received_signals(signals):
                    return True
        return False

    def _report(self) -> None:
        """Send a status report to the member's supervisor, and pick up any change to ``pass-to``."""
        with self._changed:
            report = replace(
                self._core.report(monotonic()), counterpart=self._counterpart.last_result
            )
        status = query_status(self._config, replicator=report).status
        apply = status.states.apply if status is not None and status.state == "ready" else None
        with self._changed:
            if self._core.status is None and (status is None or apply is not None):
                # Get the role from the supervisor, because the member's socket may not be open. A primary opens the
                # socket only after the replicator's first report.
                is_primary = apply is not None and apply.standby_phase is None
                self._core.set_role(is_primary=is_primary, now=monotonic())
        with suppress(OSError, ConfigError):
            changed_at = self._config_file.stat().st_mtime_ns
            if changed_at != self._config_time:
                self._config = load_config(self._config_file)
                self._config_time = changed_at

    def _pass_to(self) -> str:
        status = self._core.status
        return self._config.standby.pass_to if not status or passes_through(status.record) else ""

    def _repeat(self, name: str, task: Task, pause: float) -> None:
        """Run a task in a loop, backing off after failures."""
        member, failures = MemberSocket(self._config), 0
        while True:
            pass_to = self._pass_to()
            host = self._options.host_of(self._config.advertise_client_urls)
            with SourceClient(self._options, pass_to, host) as source:
                while source.pass_to == self._pass_to():
                    failures = 0 if self._attempt(name, task, source, member) else failures + 1
                    sleep(max(pause, min(failures * _TICK_SECONDS / 2, 2.0)))

    def _attempt(self, name: str, task: Task, source: SourceClient, member: MemberSocket) -> bool:
        try:
            task(source, member)
        except NotConnected:
            return False
        except (SourceError, ReplicationBlocked) as error:
            found = error if isinstance(error, ReplicationBlocked) else _obstacle_of(error)
            if found.obstacle is ReplicationObstacle.WRONG_SOURCE:
                source.fail_over()
            with self._changed:
                is_new = self._core.record_failure(name, found, monotonic())
            if is_new:
                cause, step = explain_obstacle(found.obstacle, found.detail)
                self._log.warning(cause, task=name, reason=found.private, next=step)
            return False
        self._record_success(name)
        return True

    def _record_success(self, name: str) -> None:
        with self._changed:
            if self._core.record_success(name):
                self._log.info("replication task recovered", task=name)

    # --- events -------------------------------------------------------------------------------------

    def _watch(self, source: SourceClient, _: MemberSocket) -> None:
        """Watch the source and add its events to the buffer until the buffer is discarded.

        None of the calls require a quorum, so this also works while the source is on hold.
        """
        core = self._core
        if core.is_primary or core.is_stopped:
            source.close()
            return
        members = source.call("Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse)
        any_key = pb.RangeRequest(key=b"\0", count_only=True, serializable=True)
        header = source.call("KV/Range", any_key, pb.RangeResponse).header
        origin = SourceIdentity(header.cluster_id, frozenset(each.ID for each in members.members))
        with self._changed:
            start = core.watch_from(origin, header.revision, monotonic())
            generation = core.generation
        create = pb.WatchCreateRequest(
            key=b"\0", range_end=b"\0", start_revision=start, fragment=True
        )
        request = pb.WatchRequest(create_request=create)
        with closing(source.stream("Watch/Watch", request, pb.WatchResponse, ends=False)) as stream:
            self._read(source, stream, start, generation)

    def _read(
        self,
        source: SourceClient,
        stream: Stream[pb.WatchResponse],
        start: Revision,
        generation: int,
    ) -> None:
        core = self._core
        raft = self._config.raft
        joiner = RevisionAssembler(
            start, raft.peer_frame_bytes_max - raft.append_bytes_max - _ENVELOPE_BYTES
        )
        ttls, last_contact = _GrantedTtls(source), monotonic()
        while generation == core.generation and source.pass_to == self._pass_to():
            with self._changed:
                if core.is_full or not core.is_watch_behind:
                    last_contact = monotonic()
                if core.is_full:
                    self._changed.wait(_TICK_SECONDS)
                    continue
            response = stream.next(_TICK_SECONDS)
            if response is None:
                if stream.is_complete or monotonic() - last_contact > _STALL_SECONDS:
                    raise source.failure(Code.UNAVAILABLE, "the watch stopped delivering events")
                continue
            last_contact = monotonic()
            if response.created and not response.canceled:
                self._record_success("watch")
                self._log.info("watching", source=source.endpoint, revision=start)
            revisions: list[tuple[Event, ...]] = []
            try:
                for each in _with_backlog(response, stream):
                    _check_watch(source, each, start)
                    revisions += joiner.join(_events_of(each.events), is_fragment=each.fragment)
            finally:
                # Buffer the revisions received so far even after a failure, because they may be the last ones that the
                # source ever sends.
                self._buffer(revisions, ttls.of(leases_of(revisions)), generation, last_contact)

    def _buffer(
        self,
        revisions: list[tuple[Event, ...]],
        ttls: Mapping[LeaseID, int],
        generation: int,
        now: float,
    ) -> None:
        with self._changed:
            if generation == self._core.generation:
                self._core.received(revisions, ttls, now)
                if self._core.should_propose(now):
                    self._changed.notify_all()

    def _replay(self, _: SourceClient, member: MemberSocket) -> None:
        """Propose the next buffered revisions. If there are none, wait for more or refresh the member's state."""
        core, began = self._core, monotonic()
        try:
            with self._changed:
                request = core.proposal(began)
                if request is None and not core.sample and self._changed.wait(_TICK_SECONDS):
                    request = core.proposal(monotonic())
        except ReplicationBlocked:
            with self._changed:
                core.reset()
            raise
        try:
            if request is None:
                self._refresh(member)
                return
            status = member.request(request, _PROPOSAL_SECONDS)
        except NotConnected:
            with self._changed:
                core.record_member_unreachable()
            raise
        with self._changed:
            core.on_proposal_result(request, status, monotonic())
            self._changed.notify_all()
        sleep(max(0.0, began + _BATCH_SECONDS - monotonic()))

    def _refresh(self, member: MemberSocket) -> None:
        core, status = self._core, member.request(StandbyQuery())
        with self._changed:
            core.record_member_status(status, monotonic())
            sample, is_before = core.sample, core.is_member_before_buffer
        if is_before:
            # The member may just be lagging behind the rest of its cluster. Rule that out before discarding the buffer,
            # because the source may no longer have the buffered revisions.
            status = member.request(SwitchRequest(), _PROPOSAL_SECONDS)
            with self._changed:
                core.record_member_status(status, monotonic())
                if status.outcome is Outcome.DONE and core.is_member_before_buffer:
                    core.reset()
        elif sample:
            _compare(member, sample)
            with self._changed:
                core.mark_sample_verified(sample)

    # --- state not covered by watches ---------------------------------------------------------------

    def _standby(self, source: SourceClient) -> StandbyStatus | None:
        """Return the member's status if its cluster is a standby, or None otherwise."""
        status = self._core.status
        if status is None or not status.record.is_standby:
            source.close()
            return None
        return status

    def _poll(self, source: SourceClient, member: MemberSocket) -> None:
        status = self._standby(source)
        if status is None or not status.record.peer:
            return
        revision = mirror.revision_of(source, status)
        with self._changed:
            self._core.record_source_revision(revision, status.revision, monotonic())
            is_due = self._core.is_source_verified(monotonic())
        if is_due:
            mirror.copy_compaction(source, member)

    def _settle(self, source: SourceClient, member: MemberSocket) -> None:
        if (status := self._core.status) is not None:
            for each in self._cleaner.poll(source, member, status):
                self._log.info("resolved an unfinished cutover", what=each)

    def _is_due(self, since: float, spare_seconds: float) -> bool:
        now = monotonic()
        with self._changed:
            is_called = self._core.should_propose(now) or now - since >= spare_seconds
            return is_called and self._core.is_source_verified(now)

    def _copy_leases(self, source: SourceClient, member: MemberSocket) -> None:
        if self._standby(source) and self._is_due(self._leases_at, _SPARE_LEASES_SECONDS):
            mirror.copy_leases(source, member)
            self._leases_at = monotonic()

    def _copy_users(self, source: SourceClient, member: MemberSocket) -> None:
        status = self._standby(source)
        if status is not None:
            admission.mirror_auth_enabled(source, member, status)
        if not self._is_root and not self._core.is_primary:
            # Check for missing permissions up front, instead of discovering them when a password changes.
            source.call("Auth/UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse)
            self._is_root = True
        if (
            status is None
            or not status.record.peer
            or not mirror.have_users_changed(source, status)
        ):
            self._users_equal_at = monotonic()
        elif self._is_due(self._users_equal_at, _SPARE_USERS_SECONDS):
            mirror.copy_users(source, member, self._config.data_dir)
            self._log.info("copied the users")


class _GrantedTtls:
    """Caches lease TTLs, which have to be fetched separately because watch events do not include them."""

    def __init__(self, source: SourceClient) -> None:
        self._source = source
        self._known: dict[LeaseID, int] = {}
        self._since = monotonic()

    def of(self, leases: Iterable[LeaseID]) -> Mapping[LeaseID, int]:
        """Return the TTLs for ``leases``, fetching any uncached ones from the source in a single batch."""
        if monotonic() - self._since > _TTL_SECONDS:
            self._known = {}
            self._since = monotonic()
        if unknown := [each for each in leases if each not in self._known]:
            self._known |= mirror.granted_ttls(self._source, unknown)
        return self._known


def _with_backlog(
    first: pb.WatchResponse, stream: Stream[pb.WatchResponse]
) -> Iterator[pb.WatchResponse]:
    """Yield ``first``, followed by any responses that are already queued on the stream.

    Batching the responses allows their lease TTLs to be fetched in a single round trip.
    """
    yield first
    size = first.ByteSize()
    while size < _BACKLOG_BYTES_MAX and (response := stream.next(0.0)) is not None:
        size += response.ByteSize()
        yield response


def _obstacle_of(error: SourceError) -> ReplicationBlocked:
    if error.is_denial:
        return ReplicationBlocked(ReplicationObstacle.DENIED, private=str(error))
    return ReplicationBlocked(ReplicationObstacle.UNREACHABLE, private=str(error))


def _check_watch(source: SourceClient, response: pb.WatchResponse, start: Revision) -> None:
    if response.compact_revision:
        detail = (
            f"the watch started at revision {start}, but the oldest available revision is "
            f"{response.compact_revision}"
        )
        raise ReplicationBlocked(ReplicationObstacle.COMPACTED, detail)
    if response.canceled:
        is_denied = "permission denied" in response.cancel_reason
        code = Code.PERMISSION_DENIED if is_denied else Code.UNAVAILABLE
        raise source.failure(code, f"the source canceled the watch: {response.cancel_reason}")


def _events_of(events: Iterable[kv_pb2.Event]) -> Iterable[Event]:
    for event in events:
        kv = event.kv
        yield Event(
            EventType.DELETE if event.type else EventType.PUT,
            KeyValue(kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease),
        )


def _compare(member: MemberSocket, events: tuple[Event, ...]) -> None:
    """Raise `ReplicationBlocked` unless the member's store matches ``events`` at their revision."""
    revision = events[0].kv.mod_revision
    # A key can change more than once within a revision, so check only the last event for each key.
    for key, event in list({each.kv.key: each for each in events}.items())[:_SAMPLE_KEYS]:
        page = member.keys(KeysQuery(revision, key))
        found = page.kvs[0] if page.kvs and page.kvs[0].key == key else None
        if not page.refusal and found != (event.kv if event.type is EventType.PUT else None):
            raise ReplicationBlocked(
                ReplicationObstacle.DIVERGED, f"the two stores differ at revision {revision}"
            )
