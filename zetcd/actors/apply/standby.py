"""Serves a standby's local socket, sends the cluster's role to the gateways, and confirms cutover holds."""

from __future__ import annotations

from typing import Final

import structlog
import zmq
from msgspec.structs import replace

from zetcd.actors.actor import gateway_addresses
from zetcd.actors.apply.leader_tasks import LeaderTasks
from zetcd.actors.apply.proposer import Proposer
from zetcd.actors.state_text import role_facts
from zetcd.common.version import LOG_VERSION_STANDBY, first_release_with
from zetcd.config import Config
from zetcd.core.apply import Applier, ApplyOutput
from zetcd.core.apply.recovery import with_promotion_bump
from zetcd.core.apply.standby import keys_page, stored_users
from zetcd.core.apply.standby_record import NO_RECORD
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.view import View
from zetcd.core.standby import unconfirmed
from zetcd.errors import error_of
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.node import ProposeRefused, Requirement
from zetcd.messages.standby import (
    KeysQuery,
    LocalRequest,
    LocalResponse,
    Outcome,
    ReplayedLease,
    ReplayResponse,
    ReplicatorPresent,
    RoleChanged,
    StandbyChange,
    StandbyQuery,
    StandbyStatus,
    SwitchAction,
    SwitchRequest,
    SwitchResponse,
)
from zetcd.messages.state import ClusterRole
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.standby_socket import SOCKET_NAME

_REQUESTS: Final = UnionDecoder(LocalRequest)
_Response = ReplayResponse | SwitchResponse
_RESPONSES: Final = UnionDecoder(_Response)
_REQUIREMENT: Final = Requirement(LOG_VERSION_STANDBY, first_release_with(LOG_VERSION_STANDBY))
#: How often to resend the proposal confirming that this member is on hold for a cutover, in case the proposal was lost.
_CONFIRM_RETRY_SECONDS: Final = 0.2
#: The maximum number of pending proposals. Proposals whose clients have given up are dropped first.
_WAITING_MAX: Final = 64
_REQUESTS_PER_ITERATION: Final = 8
#: The number of bytes that the log entry and its frame add to the size of a request.
_ENTRY_OVERHEAD_BYTES: Final = 4_096


class StandbyTasks:
    """Performs the apply actor's standby-related tasks.

    The standby tasks are inactive until the cluster has a role record or a replicator.
    """

    def __init__(
        self,
        config: Config,
        mailbox: Mailbox,
        applier: Applier,
        *,
        backend: Backend,
        proposer: Proposer,
        leader_tasks: LeaderTasks,
    ) -> None:
        self._config = config
        self._mailbox = mailbox
        self._applier = applier
        self._backend = backend
        self._proposer = proposer
        self._leader_tasks = leader_tasks
        self._member_id = config.member_id()
        self._cluster_id = config.cluster_id()
        self._socket: zmq.Socket[bytes] | None = None
        #: Whether the cluster is a standby, has taken part in a cutover, or has a replicator.
        self.is_active = applier.role.record != NO_RECORD
        #: The clients that are waiting for a response, keyed by batch id.
        self._waiting: dict[int, bytes] = {}
        #: Maps each gateway to the latest cutover attempt for which it has confirmed the hold.
        self._confirmed: dict[Address, int] = dict.fromkeys(gateway_addresses(config), 0)
        #: The time at which this member should propose its confirmation of the cutover hold, if the confirmation is
        #: still missing.
        self.confirm_at = 0.0
        self._logged = applier.role.record

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        assert self._socket is not None
        return self._socket

    def replicator_present(self, _: ReplicatorPresent) -> None:
        """Enable the local socket even on a primary, because the replicator may have to demote the cluster."""
        self.is_active = True

    def bind(self, context: zmq.Context[zmq.Socket[bytes]]) -> None:
        socket = self._socket = context.socket(zmq.ROUTER)
        socket.setsockopt(zmq.LINGER, 0)
        socket.setsockopt(zmq.RCVHWM, _REQUESTS_PER_ITERATION)
        socket.setsockopt(zmq.SNDHWM, _REQUESTS_PER_ITERATION)
        socket.bind(f"ipc://{self._config.runtime_dir}/{SOCKET_NAME}")

    def advance(self, now: float) -> None:
        """Serve requests on the local socket, and confirm any pending cutover hold."""
        if now >= self.confirm_at:
            self._confirm(now)
        for _ in range(_REQUESTS_PER_ITERATION):
            if self._socket is None or not self._socket.poll(0):
                return
            frames = self._socket.recv_multipart(zmq.NOBLOCK)
            self._handle_request(frames[0], frames[-1])

    def role(self) -> ClusterRole:
        """Return the cluster's role as recorded in the store."""
        record = self._applier.role.record
        return ClusterRole(record.is_standby, record.phase, record.peer)

    # --- cluster role -------------------------------------------------------------------------------

    def send_role(self, gateway: Address) -> None:
        """Send the cluster's role record, if any, to a gateway."""
        if self._applier.role.record != NO_RECORD:
            index = self._applier.state.consistent_index
            self._mailbox.send(gateway, RoleChanged(self._applier.role.record, index))

    def role_changed(self, now: float) -> None:
        """Handle a change to the role record. Call this before sending the results of any later entry."""
        self.is_active = True
        self.confirm_at = min(self.confirm_at, now + _CONFIRM_RETRY_SECONDS)
        self._leader_tasks.leader_changed(self._leader_tasks.info, now)
        for gateway in self._confirmed:
            self.send_role(gateway)
        before, record = self._logged, self._applier.role.record
        self._logged = record
        if (before.is_standby, before.phase) != (record.is_standby, record.phase):
            structlog.get_logger().info(
                "cluster role is set",
                **role_facts(self.role()),
                attempt=record.attempt,
                revision=self._applier.state.current_revision,
            )

    def gateway_confirmed(self, gateway: Address, attempt: int) -> None:
        """Record that a gateway has confirmed a cutover hold.

        A restarted gateway finds out about the cutover hold when it makes its first read index request.
        """
        if attempt > self._confirmed[gateway]:
            self._confirmed[gateway] = attempt
            self.confirm_at = 0.0

    def _confirm(self, now: float) -> None:
        record = self._applier.role.record
        if not unconfirmed(record, (self._member_id,)):
            self.confirm_at = float("inf")
            return
        self.confirm_at = now + _CONFIRM_RETRY_SECONDS
        if all(each == record.attempt for each in self._confirmed.values()):
            request = SwitchRequest(
                SwitchAction.CONFIRM, record.attempt, record.peer, member_id=self._member_id
            )
            self._proposer.propose(request, _REQUIREMENT)

    # --- local socket -------------------------------------------------------------------------------

    def _handle_request(self, client: bytes, body: bytes) -> None:
        try:
            request = _REQUESTS.decode(body)
        except DECODE_ERRORS as error:
            self._respond(client, self._status(Outcome.REFUSED, f"invalid request: {error}"))
            return
        if type(request) is StandbyQuery:
            status = self._status(wants_leases=request.wants_leases)
            if request.wants_users:
                with self._backend.read() as transaction:
                    status = replace(status, users=stored_users(transaction))
            self._respond(client, status)
        elif type(request) is KeysQuery:
            with self._backend.read() as transaction:
                page = keys_page(View(transaction), request)
            self._respond(client, page)
        else:
            self._propose(client, request, len(body))

    def _propose(self, client: bytes, request: StandbyChange, size: int) -> None:
        if size > self._replay_bytes_max:
            reason = (
                f"a batch of changes from the source is {size} bytes, but raft.peer-frame-bytes-max allows at "
                f"most {self._replay_bytes_max}"
            )
            self._respond(client, self._status(Outcome.DIFFERS, reason))
        elif self._applier.version.current.log_version < LOG_VERSION_STANDBY:
            reason = (
                f"the cluster's version has not reached {_REQUIREMENT.release} yet; "
                "all members must be started first"
            )
            self._respond(client, self._status(Outcome.UNKNOWN, reason))
        elif batch_id := self._send(request):
            self._waiting[batch_id] = client
            if len(self._waiting) > _WAITING_MAX:
                self._abandon_request(next(iter(self._waiting)), "too many pending requests")
        else:
            reason = "either the raft process is not running or the members have no encryption key in common"
            self._respond(client, self._status(Outcome.UNKNOWN, reason))

    def _send(self, request: StandbyChange) -> int:
        batch, applier = self._proposer.batch_of(request, _REQUIREMENT), self._applier
        return self._proposer.send(with_promotion_bump(batch, applier.role.record, applier.state))

    @property
    def _replay_bytes_max(self) -> int:
        raft = self._config.raft
        capacity = min(
            raft.peer_frame_bytes_max - raft.append_bytes_max, raft.uncommitted_bytes_max
        )
        return capacity - _ENTRY_OVERHEAD_BYTES

    def committed(self, output: ApplyOutput) -> None:
        """Respond to the clients whose requests have been applied."""
        for due in output.results:
            is_own = due.origin == self._proposer.origin
            client = self._waiting.pop(due.results.batch_id, None) if is_own else None
            if client is None:
                continue
            response = _RESPONSES.decode(due.results.bodies[0])
            if type(response) is ReplayResponse:
                self._respond(client, self._status(response.outcome, response.reason))
            else:
                outcome = Outcome.REFUSED if response.refusal else Outcome.DONE
                self._respond(client, self._status(outcome, response.refusal))

    def refused(self, refusal: ProposeRefused) -> None:
        """Respond to a client whose request was rejected by the raft actor."""
        self._abandon_request(refusal.batch_id, error_of(refusal.error).text)

    def leader_changed(self) -> None:
        """Report an unknown outcome to all waiting clients, because their proposals may have been lost."""
        self.confirm_at = 0.0
        for batch_id in list(self._waiting):
            self._abandon_request(batch_id, "the leader has changed")

    def _abandon_request(self, batch_id: int, reason: str) -> None:
        client = self._waiting.pop(batch_id, None)
        if client is not None:
            self._respond(client, self._status(Outcome.UNKNOWN, reason))

    def _respond(self, client: bytes, response: LocalResponse) -> None:
        # A ROUTER socket drops the response if the client is not reading.
        self.inbox.send_multipart([client, encode(response)], zmq.NOBLOCK)

    def _status(
        self, outcome: Outcome = Outcome.DONE, reason: str = "", *, wants_leases: bool = False
    ) -> StandbyStatus:
        applier = self._applier
        leases = applier.lessor.leases.values() if wants_leases else ()
        return StandbyStatus(
            outcome=outcome,
            reason=reason,
            record=applier.role.record,
            revision=applier.state.current_revision,
            compact_revision=applier.state.compact_revision,
            cluster_id=self._cluster_id,
            member_id=self._member_id,
            leader=self._leader_tasks.info.leader,
            members=applier.members,
            alarms=applier.alarms.list_alarms(),
            leases=tuple([ReplayedLease(each.id, each.granted_ttl) for each in leases]),
            is_auth_enabled=applier.permissions.is_enabled,
            replay_bytes_max=self._replay_bytes_max,
        )
