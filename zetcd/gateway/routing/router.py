"""Validates requests and routes each one to the right component, such as the log, the store or the lessor."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from functools import partial
from typing import Final, cast, get_args

from msgspec.structs import replace

from zetcd.api.calls import CALLS, Route
from zetcd.common.scalars import LeaseID, NodeID
from zetcd.common.version import LOG_VERSION_FENCES, LOG_VERSION_STANDBY
from zetcd.core.auth import has_budget, is_extended
from zetcd.core.membership.cluster_version import check_rollback_target
from zetcd.errors import CannotEncrypt, NotCapable, Unhealthy
from zetcd.gateway.admission import checks
from zetcd.gateway.admission.gate import Step
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending, Replies
from zetcd.gateway.reads.pages import check_page
from zetcd.gateway.routing.request_queues import RequestQueues
from zetcd.gateway.writes.fencing import fence_of
from zetcd.messages.auth import (
    AuthChange,
    AuthEnableRequest,
    UserAddRequest,
    UserChangePasswordRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.browse import OverviewRequest, PageRequest
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    DefragmentRequest,
    DowngradeAction,
    DowngradeRequest,
    DowngradeResponse,
    HealthRequest,
    MemberListRequest,
    MemberListResponse,
    MoveLeaderRequest,
    SnapshotReadRequest,
    StatusRequest,
)
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import PutRequest, PutTTLRequest, RangeRequest, ResponseHeader, TxnRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseLeasesRequest
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest
from zetcd.messages.standby import SwitchRequest
from zetcd.messages.top import TopRequest

#: Size of the token signing key.
_TOKEN_KEY_BYTES: Final = 32
#: The largest lease id. As in etcd, server-generated ids are positive 63-bit integers.
LEASE_ID_MAX: Final = 2**63 - 1
_MASK_64: Final = 2**64 - 1


def _mix(value: int) -> int:
    """Scramble a 64-bit number reversibly, so that adjacent inputs end up far apart (SplitMix64's finalizer)."""
    value = ((value ^ (value >> 30)) * 0xBF58476D1CE4E5B9) & _MASK_64
    value = ((value ^ (value >> 27)) * 0x94D049BB133111EB) & _MASK_64
    return value ^ (value >> 31)


class LeaseIDs:
    """Generates lease ids for grants that do not specify one.

    Each id is ``mix(mix(member id xor start id) xor (incarnation << 32 | counter))`` with the top bit cleared. The mix
    function is a permutation, so two ids from the same run of a member can only collide if they differed in just that
    bit. Across members and restarts, collisions are as unlikely as with random ids (about 1 in 10^7 for a million
    leases). The only effect of a collision is that the grant fails with "lease already exists". The random start id
    prevents a member that has lost its incarnation counter from reusing its old ids.
    """

    __slots__ = ("_member", "_next")

    def __init__(self, node_id: NodeID, start_id: int, incarnation: int) -> None:
        """Initialize the generator for one gateway incarnation. ``start_id`` is `Config.start_id`."""
        self._member = _mix((node_id ^ start_id) & _MASK_64)
        self._next = incarnation << 32

    def take(self) -> LeaseID:
        """Return a new positive id."""
        while True:
            self._next += 1
            lease_id = _mix(self._member ^ (self._next & _MASK_64)) & LEASE_ID_MAX
            if lease_id:
                return lease_id


class RequestRouter:
    """Routes each request to the handler for its type. Handlers reject a request by raising an error.

    If a rejection may be based on stale state, `ReadinessGate` calls the handler again. Any changes that a handler
    makes to the request must therefore be idempotent.
    """

    def __init__(self, options: GatewayOptions, replies: Replies, queues: RequestQueues) -> None:
        self._options = options
        self._replies = replies
        self._queues = queues
        self._identity = queues.auth_interceptor.identity
        self._limits = queues.auth_interceptor.limits
        self._hidden = queues.reads.hidden
        self._lease_ids = LeaseIDs(options.node_id, options.start_id, options.incarnation)
        self.handlers = self._handlers_by_kind()

    def _handlers_by_kind(self) -> dict[type[Message], Callable[[Pending], None]]:
        """Map each request type to its handler. Most types use the default handler for their route."""
        routes: dict[Route, Callable[[Pending], None]] = {
            Route.LOG: self._mutate,
            Route.STORE: self._from_store,
            Route.CONFIRMED: self._linearizable,
            Route.LESSOR: self._forward_to_leader,
            Route.MEMBER_TABLE: self._member_list,
            Route.MEMBER_CHANGE: self._queues.changes.add,
            Route.LOGIN: self._linearizable,
            Route.FENCE: self._fence,
        }
        own: dict[type[Message], Callable[[Pending], None]] = {
            PutRequest: self._put,
            PutTTLRequest: self._put_ttl,
            TxnRequest: self._txn,
            RangeRequest: self._range,
            LeaseGrantRequest: self._lease_grant,
            LeaseLeasesRequest: self._list_leases,
            AlarmRequest: self._alarm,
            StatusRequest: self._queues.maintenance.status,
            HealthRequest: self._queues.maintenance.status,
            MoveLeaderRequest: self._move_leader,
            DefragmentRequest: self._defragment,
            SnapshotReadRequest: self._read_snapshot,
            **dict.fromkeys(get_args(AuthChange), self._change_users),
            LimitSetRequest: self._limit_set,
            DowngradeRequest: self._downgrade,
            SwitchRequest: self._switch,
            OverviewRequest: self._overview,
            TopRequest: self._top,
            **dict.fromkeys(get_args(PageRequest), self._page),
        }
        return {kind: own.get(kind) or routes[row.route] for kind, row in CALLS.items()}

    def _put(self, pending: Pending) -> None:
        request = cast(PutRequest, pending.request)
        checks.check_put(request)
        cost_bytes = checks.PUT_COST_BYTES + len(request.key) + len(request.value)
        self._queues.quota.check(cost_bytes, pending)
        self._propose(pending)

    def _put_ttl(self, pending: Pending) -> None:
        request = cast(PutTTLRequest, pending.request)
        self._queues.quota.check(checks.check_put_ttl(request), pending)
        ttl = max(request.ttl, self._options.lease_ttl_seconds_min)
        pending.request = replace(request, ttl=ttl, id=request.id or self._lease_ids.take())
        self._propose(pending)

    def _mutate(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        self._propose(pending)

    def _txn(self, pending: Pending) -> None:
        request = cast(TxnRequest, pending.request)
        checks.check_txn(request, self._options.txn_ops_max, self._options.limits.txn_depth_max)
        if not checks.is_read_only(request):
            self._queues.quota.check(checks.txn_cost_bytes(request), pending)
            self._propose(pending)
        elif checks.is_serializable(request):
            self._queues.reads.add(pending)
        else:
            self._linearizable(pending)

    def _lease_grant(self, pending: Pending) -> None:
        request = cast(LeaseGrantRequest, pending.request)
        checks.check_lease_grant(request)
        self._queues.quota.check(checks.LEASE_COST_BYTES, pending)
        ttl = max(request.ttl, self._options.lease_ttl_seconds_min)
        if request.id == 0 or ttl != request.ttl:
            pending.request = LeaseGrantRequest(ttl, request.id or self._lease_ids.take())
        self._propose(pending)

    def _limit_set(self, pending: Pending) -> None:
        limit = cast(LimitSetRequest, pending.request).limit
        if has_budget(limit):
            pending.request = BudgetLimitSetRequest(limit)
        elif is_extended(limit) or limit.keys or limit.stored_bytes:
            # This entry also measures the initial usage more accurately. See `UsageCounter.skips_compacted`.
            pending.request = ExtendedLimitSetRequest(limit)
        self._propose(pending)

    def _downgrade(self, pending: Pending) -> None:
        request = cast(DowngradeRequest, pending.request)
        if request.action is not DowngradeAction.CANCEL:
            check_rollback_target(request.version)
        self._replies.respond(pending, DowngradeResponse(self._queues.header()))

    def _switch(self, pending: Pending) -> None:
        if self._queues.members.cluster_version.log_version < LOG_VERSION_STANDBY:
            raise NotCapable("a cutover needs the current data formats; start all members first")
        self._propose(pending)

    def _fence(self, pending: Pending) -> None:
        """Propose a fence.

        Any error that is not classified as SAFE causes the client to abandon its fencing guarantee.
        """
        fence_of(cast(FenceRequest, pending.request))
        members = self._queues.members
        if not members.versions:
            raise Unhealthy(
                "this member cannot propose a write-fencing request; try another member"
            )
        if members.log_version < LOG_VERSION_FENCES:
            # On the data of an old release, the fences are cleared when the last member announces its upgrade.
            raise NotCapable("fences need every member to have started with this release")
        if members.write_refusal:
            raise CannotEncrypt(members.write_refusal)
        self._queues.proposals.enable_fencing()
        self._queues.proposals.add(pending)

    def _propose(self, pending: Pending) -> None:
        if self._queues.members.write_refusal:
            raise CannotEncrypt(self._queues.members.write_refusal)
        if self._hidden.is_active and self._hidden.try_hold_write(pending, self._propose):
            return
        if not self._limits.is_active or self._limits.charge_write(pending):
            self._queues.proposals.add(pending)

    def _range(self, pending: Pending) -> None:
        request = cast(RangeRequest, pending.request)
        checks.check_range(request)
        if request.serializable:
            self._queues.reads.add(pending)
        else:
            self._linearizable(pending)

    def _page(self, pending: Pending) -> None:
        check_page(cast(PageRequest, pending.request))
        self._from_store(pending)

    def _linearizable(self, pending: Pending) -> None:
        pending.is_confirmed = True
        self._queues.rounds.add(pending)

    def _from_store(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        if getattr(pending.request, "serializable", True):
            self._queues.reads.add(pending)
        else:
            self._linearizable(pending)

    def _list_leases(self, pending: Pending) -> None:
        if self._queues.awaits_leader:
            # etcd serves this request even without a quorum.
            self._current_if_possible(pending, self._from_store)
        else:
            self._linearizable(pending)

    def _current_if_possible(self, pending: Pending, step: Step) -> None:
        """Run ``step`` once all currently committed entries are applied.

        If there is no quorum, fall back to local state.
        """
        deadline = pending.started + self._options.election_timeout_seconds
        gate = self._queues.gate
        gate.confirm(
            pending.started, deadline, lambda _: gate.run(step, pending), awaits_leader=False
        )

    def _change_users(self, pending: Pending) -> None:
        """Propose a user or role change, after filling in the fields that only the gateway is allowed to set."""
        request = pending.request
        if type(request) is AuthEnableRequest:
            pending.request = AuthEnableRequest(secrets.token_bytes(_TOKEN_KEY_BYTES))
        elif type(request) is UserAddRequest and request.no_password:
            pending.request = UserAddRequest(request.name, no_password=True)
        elif type(request) is UserAddRequest:
            self._hash_password(pending)
            return
        elif type(request) is UserChangePasswordRequest and request.password:
            self._change_password(pending)
            return
        self._propose(pending)

    def _change_password(self, pending: Pending) -> None:
        """Catch up before hashing, because an outdated hash would make an unchanged password look new."""
        gate = self._queues.gate
        gate.confirm(
            pending.started,
            pending.deadline,
            lambda _: gate.run(self._hash_password, pending),
            awaits_leader=gate.awaits_leader,
        )

    def _hash_password(self, pending: Pending) -> None:
        self._queues.logins.hash(pending, partial(self._queues.gate.run, self._propose))
        self._queues.to_apply.extend(self._queues.logins.take())

    def _forward_to_leader(self, pending: Pending) -> None:
        checks.check_request(pending.request)
        self._queues.lease_forwarder.add(pending)

    def _member_list(self, pending: Pending) -> None:
        if cast(MemberListRequest, pending.request).linearizable:
            self._linearizable(pending)
        else:
            self.respond_with_members(pending)

    def respond_with_members(self, pending: Pending) -> None:
        """Respond with the current member list."""
        header = ResponseHeader(0, self._queues.info.term)
        self._replies.respond(pending, MemberListResponse(header, self._queues.members.members))

    def _alarm(self, pending: Pending) -> None:
        request = cast(AlarmRequest, pending.request)
        if request.action is AlarmAction.GET:
            self._linearizable(pending)
        else:
            checks.check_alarm(request)
            self._propose(pending)

    def _move_leader(self, pending: Pending) -> None:
        transfer = self._queues.maintenance.move_leader(
            pending, self._queues.info, self._queues.members
        )
        if transfer is not None:
            self._queues.to_raft.append(transfer)

    def _overview(self, pending: Pending) -> None:
        self._queues.to_apply.append(self._queues.overviews.query(pending))

    def _top(self, pending: Pending) -> None:
        self._queues.to_apply.append(self._queues.top.query(pending))

    def _defragment(self, pending: Pending) -> None:
        self._queues.to_apply.append(self._queues.maintenance.defragment(pending))

    def _read_snapshot(self, pending: Pending) -> None:
        if cast(SnapshotReadRequest, pending.request).id:
            self._request_snapshot(pending)
        else:
            self._current_if_possible(pending, self._request_snapshot)

    def _request_snapshot(self, pending: Pending) -> None:
        serving_state = self._queues.gate.serving_state
        indexes = serving_state.needed_index, serving_state.info.unconfirmed_index
        self._queues.to_apply.append(self._queues.maintenance.read_snapshot(pending, *indexes))
