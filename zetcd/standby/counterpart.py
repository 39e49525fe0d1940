"""Polls the other cluster for its role and acts on the decisions made by `two_primaries`.

Polling continues even when the local cluster is a primary.
"""

from __future__ import annotations

from contextlib import suppress
from time import monotonic
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.errors import NotConnected
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.standby import (
    ClusterRoleRequest,
    ClusterRoleResponse,
    Conflict,
    Counterpart,
    Outcome,
    StandbyQuery,
    StandbyRecord,
    StandbyStatus,
    SwitchRequest,
    SwitchResponse,
)
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.source import SourceClient, SourceError
from zetcd.standby.two_primaries import ClusterState, conflict_between, own_step_down, step_down

#: How often to reconnect. An expired certificate would go unnoticed on a connection that stayed open.
_CONNECTION_SECONDS: Final = 5.0
#: The polling interval after access is denied or a conflict is found. In these cases, each poll costs a login attempt
#: or a log entry.
_SLOW_SECONDS: Final = 2.0
#: The polling interval when the source URLs point to etcd or back to this cluster. The latter happens after a migration
#: from etcd.
_IDLE_SECONDS: Final = 10.0


class CounterpartProbe:
    """A replicator's view of the cluster specified by ``--from``."""

    def __init__(self, config: Config) -> None:
        security = config.client_transport_security
        self._requires_certificates = security.requires_certificates
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self._connected_at = self._next_at = 0.0
        #: The result of the latest poll, or None if the other cluster's state is unknown.
        self.last_result: Counterpart | None = None

    def poll(self, source: SourceClient, member: MemberSocket) -> None:
        """Compare the roles of the two clusters, and stop any primary that has been replaced.

        Call this method twice per second.
        """
        now, reason = monotonic(), ""
        if now < self._next_at:
            return
        if now - self._connected_at > _CONNECTION_SECONDS:
            source.close()
            self._connected_at = now
        try:
            found = self._compare(source, member)
        except NotConnected:
            found = None
        except SourceError as error:
            obstacle = (
                ReplicationObstacle.DENIED if error.is_denial else ReplicationObstacle.UNREACHABLE
            )
            found, reason = Counterpart(obstacle=obstacle.value), str(error)
            self._pause(_SLOW_SECONDS if error.is_denial else 0.0)
        if reason and found != self.last_result:
            self._log.warning("cannot query the other cluster's role", reason=reason)
        self.last_result = found

    def _pause(self, seconds: float) -> None:
        self._next_at = monotonic() + seconds

    def _compare(self, source: SourceClient, member: MemberSocket) -> Counterpart | None:
        own = _side_of(member.request(StandbyQuery()))
        other = _other_side(source, own)
        if other is None or other.cluster_id == own.cluster_id:
            source.fail_over()
            self._pause(_IDLE_SECONDS)
            return None if other is None else Counterpart(other.cluster_id)
        if conflict_between(own, other) is Conflict.NONE:
            return Counterpart(other.cluster_id)
        # Confirm the conflict before acting on it. The local member may be lagging, or the clusters may have swapped
        # roles between the two queries.
        status = member.request(SwitchRequest())
        if status.outcome is not Outcome.DONE or status.record != own.record:
            return self.last_result
        conflict = conflict_between(_side_of(status), other)
        if not self._stop_replaced(source, member, status, other):
            self._pause(_SLOW_SECONDS)
        with suppress(SourceError):
            source.call_zetcd(ClusterRoleRequest(own.cluster_id, conflict), ClusterRoleResponse)
        return Counterpart(other.cluster_id, conflict=conflict)

    def _stop_replaced(
        self, source: SourceClient, member: MemberSocket, status: StandbyStatus, other: ClusterState
    ) -> bool:
        """Send the next step-down request to the cluster that was replaced, and return whether it succeeded."""
        own = _side_of(status)
        is_protected = status.is_auth_enabled or self._requires_certificates
        if request := step_down(other, own):
            old, new = other, own
            refusal = source.call_zetcd(request, SwitchResponse)[1].refusal
        elif request := own_step_down(
            own, other, is_verified=source.is_verified, is_protected=is_protected
        ):
            old, new = own, other
            refusal = member.request(request).reason
        else:
            return False
        self._log.warning(
            "stopping a primary that its standby has replaced",
            old=f"{old.cluster_id:x}",
            new=f"{new.cluster_id:x}",
            step=request.action.name.lower(),
            result=refusal or "done",
        )
        return not refusal


def _side_of(status: StandbyStatus) -> ClusterState:
    return ClusterState(status.cluster_id, status.record, status.revision)


def _other_side(source: SourceClient, own: ClusterState) -> ClusterState | None:
    """Return the other cluster's state, or None if its role cannot be determined."""
    response = source.call_if_served(ClusterRoleRequest(), ClusterRoleResponse)
    if response is None:
        return _side_without_role(source, own)
    cluster_id, role = response
    record = StandbyRecord(
        role.is_standby,
        role.peer,
        role.attempt,
        role.phase,
        revision=role.changed_at,
        is_forced=role.is_forced,
    )
    return ClusterState(cluster_id, record, role.header.revision)


def _side_without_role(source: SourceClient, own: ClusterState) -> ClusterState | None:
    """Infer the state of a cluster that does not report its role (etcd).

    Such a cluster is assumed to be a primary if it serves a linearizable read.
    """
    # A successful read proves nothing after a cutover, because etcd still serves reads while it is fenced.
    if not own.accepts_writes or (own.record.revision and not own.record.is_forced):
        return None
    try:
        request = pb.RangeRequest(key=b"\0", count_only=True)
        header = source.call("KV/Range", request, pb.RangeResponse).header
    except SourceError:
        return None
    return ClusterState(header.cluster_id, StandbyRecord(), header.revision, has_role=False)
