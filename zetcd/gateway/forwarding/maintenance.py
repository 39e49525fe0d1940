"""Handles per-member maintenance requests: status, leadership transfer, defragmentation and snapshots.

Each request is forwarded to another actor on the node. `RequestPipeline` sends the messages returned by this module and
passes the replies back.
"""

from __future__ import annotations

from typing import Final, cast

import msgspec
from msgspec.structs import replace

from zetcd.common.scalars import Index, Term
from zetcd.common.version import STORAGE_VERSION
from zetcd.core.apply.alarms import alarm_text
from zetcd.core.mvcc.backend import BackendSize
from zetcd.errors import (
    BadLeaderTransferee,
    Code,
    DefragmentFailed,
    NoLeader,
    NotLeader,
    RetryClass,
    SnapshotUnavailable,
    UnfitTransferee,
)
from zetcd.gateway.auth.addresses import hides_from_call
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.reads.read_server import ReadServer
from zetcd.gateway.transport.grpc.head import Head, parse_timeout
from zetcd.health import assess
from zetcd.health.verdict import Verdict
from zetcd.health.verdict.redaction import without_addresses
from zetcd.messages.cluster import (
    REBUILDING,
    DefragmentResponse,
    HealthRequest,
    HealthResponse,
    MoveLeaderRequest,
    MoveLeaderResponse,
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusResponse,
)
from zetcd.messages.health import ClusterView
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import (
    Defragment,
    Defragmented,
    LeaderInfo,
    MemberTable,
    RaftStatus,
    RaftStatusRequest,
    SnapshotPart,
    SnapshotRead,
    TransferLeader,
    TransferObstacle,
    TransferRefused,
)

#: Delay before resending a status request if the raft actor has not responded.
STATUS_RESEND_SECONDS: Final = 0.5
#: Background work may be throttled for up to this fraction of the client's timeout.
_THROTTLE_SHARE: Final = 0.1
#: Maximum time that background work may be throttled.
_THROTTLE_SECONDS_MAX: Final = 60.0
#: The timeout to assume when a client does not send a deadline, since it may still enforce one locally.
_USUAL_TIMEOUT_SECONDS: Final = 5.0
#: The election timeouts that MoveLeader gets on top of the request timeout, to test the target and let it catch up.
_MOVE_TIMEOUTS: Final = 6
_OBSTACLES: Final = {
    TransferObstacle.NOT_VOTER: "is no longer a voting member",
    TransferObstacle.SILENT: "does not answer the leader",
    TransferObstacle.UNFIT: "reports a current or recent stall of its disk or store, or incomplete data",
    TransferObstacle.NOT_SYNCED: "has not synced the latest entries, so its disk is too slow or it is far behind",
    TransferObstacle.TOO_SLOW: "did not catch up in time, probably because its disk or most disks are too slow",
}


def _throttle_seconds(pending: Pending) -> float:
    """Return how long background work may be throttled.

    After that, it must run at full speed to avoid a client timeout.
    """
    deadline = pending.client_deadline or pending.started + _USUAL_TIMEOUT_SECONDS
    return min(_THROTTLE_SECONDS_MAX, _THROTTLE_SHARE * (deadline - pending.started))


def _part_timeout_seconds(pending: Pending) -> float:
    """Return how long the client waits for a part of a snapshot, or 0 if it did not say."""
    if pending.client_deadline:
        return pending.client_deadline - pending.started
    head = pending.credentials
    if not isinstance(head, Head):
        return 0.0
    return parse_timeout((head.get("zetcd-part-timeout") or "").encode()) or 0.0


class Maintenance:
    """Tracks a gateway's maintenance requests while they are being handled by other actors."""

    def __init__(self, options: GatewayOptions, replies: Replies, reads: ReadServer) -> None:
        """Initialize with no pending requests. ``reads`` provides access to the store."""
        self._options = options
        self._replies = replies
        self._reads = reads
        self._statuses: list[Pending] = []
        self._last_status_id = 0
        #: The time at which to call `next_status_query` next, or infinity if no requests are waiting.
        self.status_query_at = float("inf")
        self._leader_transfers: list[Pending] = []
        self._defragments: dict[int, Pending] = {}
        self._last_defragment_id = 0
        self._snapshot_reads: dict[int, Pending] = {}
        self._last_snapshot_read_id = 0
        #: The open calls that have asked for a snapshot (see `Replies.call_number`).
        self.snapshot_calls: set[int] = set()

    # --- status -----------------------------------------------------------------------------------

    def status(self, pending: Pending) -> None:
        """Schedule an immediate status query to the raft actor. All waiting requests share a single query."""
        self._statuses.append(pending)
        self.status_query_at = 0.0

    def next_status_query(self, now: float) -> RaftStatusRequest | None:
        """Return the next status query to send, or None if no requests are still waiting."""
        self._statuses = [pending for pending in self._statuses if pending.is_open]
        if not self._statuses:
            self.status_query_at = float("inf")
            return None
        self.status_query_at = now + STATUS_RESEND_SECONDS
        self._last_status_id += 1
        wants_view = any(type(each.request) is HealthRequest for each in self._statuses)
        return RaftStatusRequest(self._last_status_id, wants_view)

    def raft_status(self, status: RaftStatus, members: MemberTable, *, needs_user: bool) -> None:
        """Respond to the pending status and health requests. ``needs_user`` is true if authentication is enabled."""
        if status.request_id != self._last_status_id:
            return
        statuses, self._statuses = self._statuses, []
        self.status_query_at = float("inf")
        if not statuses:
            return
        size = self._reads.store_size() or BackendSize(0, 0)
        response = StatusResponse(
            header=ResponseHeader(self._reads.current_revision(), status.term),
            version=self._options.server_version,
            db_size=size.file_bytes,
            leader=status.leader,
            raft_index=status.committed,
            raft_term=status.term,
            raft_applied_index=status.applied,
            errors=(
                *(() if status.leader else (NoLeader.text,)),
                *((REBUILDING,) if self._reads.is_rebuilding() else ()),
                *map(alarm_text, self._reads.alarms()),
            ),
            db_size_in_use=size.used_bytes,
            is_learner=status.is_learner,
            storage_version=STORAGE_VERSION,
            db_size_quota=max(self._options.quota_bytes, 0),
        )
        verdict = None if status.view is None else self._verdict(status.view)
        for pending in statuses:
            if type(pending.request) is not HealthRequest:
                self._replies.respond(pending, response)
            elif verdict is None:
                # This request arrived after the query was sent to the raft actor, so it needs a new query.
                self.status(pending)
            else:
                is_known = pending.caller is not None and bool(pending.caller.user)
                removed = members.removed if is_known or not needs_user else ()
                is_hidden = hides_from_call(pending, self._options)
                shown = msgspec.json.encode(without_addresses(verdict) if is_hidden else verdict)
                self._replies.respond(
                    pending, HealthResponse(response.header, shown.decode(), removed)
                )

    def _verdict(self, view: ClusterView) -> Verdict:
        """Return the health verdict, using the store's alarms because the raft actor's copy may be stale."""
        condition = replace(view.own.condition, alarms=tuple(self._reads.alarms()))
        view = replace(view, own=replace(view.own, condition=condition))
        return assess(view, self._options.wall_seconds())

    def raft_restarted(self, now: float) -> None:
        """Resend the status query, since the restarted raft actor has not received it."""
        if self._statuses:
            self.status_query_at = now

    # --- leadership -------------------------------------------------------------------------------

    def move_leader(
        self, pending: Pending, info: LeaderInfo, members: MemberTable
    ) -> TransferLeader | None:
        """Return the transfer message to send to the raft actor, or None if the request has already completed.

        Raises:
            NotLeader: this member is not the leader. As in etcd, the request must be sent to the leader.
            BadLeaderTransferee: the target is not a voting member.
        """
        target = cast(MoveLeaderRequest, pending.request).target_id
        if info.leader != self._options.node_id:
            raise NotLeader
        member = next((each for each in members.members if each.id == target), None)
        if member is None or member.is_learner:
            raise BadLeaderTransferee
        if target == info.leader:
            # The target is already the leader. etcd also reports success in this case.
            self._replies.respond(pending, MoveLeaderResponse(ResponseHeader(0, info.term)))
            return None
        latest = pending.deadline + _MOVE_TIMEOUTS * self._options.election_timeout_seconds
        pending.deadline = max(pending.deadline, min(latest, pending.client_deadline or latest))
        self._leader_transfers.append(pending)
        return TransferLeader(target)

    def leader_changed(self, info: LeaderInfo) -> None:
        """Complete any MoveLeader requests whose target is now the leader."""
        moves, self._leader_transfers = self._leader_transfers, []
        for pending in moves:
            if cast(MoveLeaderRequest, pending.request).target_id == info.leader:
                self._replies.respond(pending, MoveLeaderResponse(ResponseHeader(0, info.term)))
            elif pending.is_open:
                self._leader_transfers.append(pending)

    def transfer_refused(self, refusal: TransferRefused) -> None:
        """Fail the MoveLeader requests for a target that cannot take over."""
        detail = (
            f"member {refusal.target_id:x} {_OBSTACLES[refusal.obstacle]}; "
            "choose another member, or check this one with `zetcdctl status` and try again later"
        )
        moves, self._leader_transfers = self._leader_transfers, []
        for pending in moves:
            if cast(MoveLeaderRequest, pending.request).target_id == refusal.target_id:
                self._replies.fail(pending, UnfitTransferee(detail))
            else:
                self._leader_transfers.append(pending)

    def remove_expired(self) -> None:
        self._leader_transfers = [pending for pending in self._leader_transfers if pending.is_open]

    # --- the store --------------------------------------------------------------------------------

    def defragment(self, pending: Pending) -> Defragment:
        """Ask the apply actor to defragment. As in etcd, there is no timeout, but the client may give up."""
        pending.deadline = float("inf")
        self._last_defragment_id += 1
        self._defragments[self._last_defragment_id] = pending
        return Defragment(self._last_defragment_id, _throttle_seconds(pending))

    def defragmented(self, message: Defragmented, term: Term) -> None:
        """Send the result of a defragmentation to the client that requested it."""
        pending = self._defragments.pop(message.request_id, None)
        if pending is None:
            return
        if message.failure:
            self._replies.fail(pending, DefragmentFailed(message.failure))
        else:
            self._replies.respond(pending, DefragmentResponse(self._header(term)))

    def apply_restarted(self) -> None:
        """Fail the defragment requests that were pending when the apply actor restarted."""
        given_up, self._defragments = self._defragments, {}
        for pending in given_up.values():
            self._replies.fail(
                pending,
                DefragmentFailed("the apply actor restarted while the request was in progress"),
            )

    def read_snapshot(
        self, pending: Pending, needed_index: Index, unconfirmed_index: Index = 0
    ) -> SnapshotRead:
        """Request part of a snapshot from the snapshot actor.

        The first read blocks until the member has copied the store.
        """
        request = cast(SnapshotReadRequest, pending.request)
        pending.deadline = float("inf")
        self._last_snapshot_read_id += 1
        self._snapshot_reads[self._last_snapshot_read_id] = pending
        call = self._replies.call_number(pending)
        self.snapshot_calls.add(call)
        return SnapshotRead(
            request_id=self._last_snapshot_read_id,
            snapshot_id=request.id,
            offset=request.offset,
            throttle_seconds=_throttle_seconds(pending),
            needed_index=needed_index,
            unconfirmed_index=unconfirmed_index,
            timeout_seconds=_part_timeout_seconds(pending),
            call=call,
            client_request_id=pending.request_id,
        )

    def snapshot_part(self, part: SnapshotPart, term: Term) -> None:
        pending = self._snapshot_reads.pop(part.request_id, None)
        if pending is None:
            return
        if part.failure:
            error = SnapshotUnavailable(part.failure)
            if part.is_disk_failure:
                # etcdctl would retry UNAVAILABLE for minutes.
                error.code = Code.RESOURCE_EXHAUSTED
            # A snapshot that is lost in mid-download does not return.
            if part.is_disk_failure or part.snapshot_id:
                error.retry = RetryClass.NEVER
            self._replies.fail(pending, error)
        else:
            response = SnapshotReadResponse(
                self._header(term), part.snapshot_id, part.total_bytes, part.blob, STORAGE_VERSION
            )
            self._replies.respond(pending, response)

    def snapshot_restarted(self) -> None:
        """Fail the requests that were pending when the snapshot actor restarted."""
        given_up, self._snapshot_reads = self._snapshot_reads, {}
        for pending in given_up.values():
            self._replies.fail(
                pending,
                SnapshotUnavailable(
                    "the snapshot actor restarted while the request was in progress"
                ),
            )

    def _header(self, term: Term) -> ResponseHeader:
        return ResponseHeader(self._reads.current_revision(), term)
