"""Fences the source cluster and runs the cleanup actions returned by `cutover.settle`.

An etcd source is fenced by raising the CORRUPT alarm, and a zetcd source by putting it on hold.
"""

from __future__ import annotations

from time import monotonic
from typing import Final

from zetcd.errors import Code, NotCapable, ZetcdError
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.cluster import HealthRequest, HealthResponse
from zetcd.messages.standby import Outcome, Phase, StandbyStatus, SwitchRequest, SwitchResponse
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.cutover import (
    HOLD_SECONDS_MAX,
    Demote,
    LiftFence,
    SourceState,
    settle,
    zetcd_request,
)
from zetcd.standby.source import CALL_SECONDS, SourceClient, SourceError

#: The bits that store the attempt number in a fence alarm's member id. The remaining bits come from the standby's
#: cluster id.
_ATTEMPT_BITS: Final = (1 << 24) - 1
#: The initial timeout for each cleanup call after a cutover attempt. It is short because clients may be blocked and a
#: different member may be able to respond.
_SETTLE_SECONDS: Final = 1.0
#: How long a newly promoted primary waits before retrying if the source's address points to a different cluster.
_OTHER_CLUSTER_RETRY_SECONDS: Final = 60.0


class SourceFence:
    """Sets, reads and lifts a standby's fences on its source cluster. Any method may raise `SourceError`."""

    def __init__(self, source: SourceClient, standby: StandbyStatus) -> None:
        self._source = source
        self._own = standby.cluster_id
        self.peer = standby.record.peer
        self._is_zetcd: bool | None = None
        #: Timeout for each call that `settle_once` makes.
        self.timeout = _SETTLE_SECONDS

    def is_zetcd(self, seconds: float = CALL_SECONDS) -> bool:
        """Return whether the source is running a version of zetcd that can pause its clients for a cutover."""
        if self._is_zetcd is None:
            try:
                self._switch(SwitchRequest(), seconds)
                self._is_zetcd = True
            except SourceError as error:
                if not error.is_unknown_call:
                    raise
                self._is_zetcd = False
        return self._is_zetcd

    def is_outdated(self) -> bool:
        """Return whether the source is running a version of zetcd that is too old to pause its clients.

        Such a source cannot be fenced with an alarm either, because the alarm would not block its native clients.
        """
        try:
            if self.is_zetcd():
                return False
            self._source.call_zetcd(HealthRequest(), HealthResponse)
        except SourceError as error:
            if error.is_unknown_call:
                return False
            if not error.text.startswith(NotCapable.text):
                raise
        return True

    def state(self, seconds: float = CALL_SECONDS) -> SourceState:
        """Read the source's fences and then its revision, in that order, and return both."""
        alarms = self._alarm(pb.AlarmRequest(), seconds).alarms
        ours = [each for each in alarms if self._is_fence(each)]
        obstacles = tuple(
            f"the source has an active {pb.AlarmType.Name(each.alarm)} alarm on member {each.memberID:x}"
            for each in alarms
            if each not in ours
        )
        if self.is_zetcd(seconds):
            return self._held(self._switch(SwitchRequest(), seconds), obstacles)
        fences = tuple(sorted(each.memberID & _ATTEMPT_BITS for each in ours))
        return SourceState(self.revision(seconds), fences, obstacles)

    def revision(self, seconds: float = CALL_SECONDS) -> int:
        """Return the source's current revision, using a linearizable read."""
        request = pb.RangeRequest(key=b"\0", count_only=True)
        header = self._source.call("KV/Range", request, pb.RangeResponse, seconds).header
        self.check_cluster(header.cluster_id)
        return header.revision

    def has_alarms(self, seconds: float) -> bool:
        """Return whether the etcd member reports any alarms. Unlike `state`, this does not write a log entry."""
        status = self._source.call(
            "Maintenance/Status", pb.StatusRequest(), pb.StatusResponse, seconds
        )
        return bool(status.errors)

    def send(self, order: int | LiftFence | Demote, seconds: float) -> str:
        """Ask the source to fence itself, lift a fence or become a standby.

        Return the reason if a zetcd source rejects the request, or an empty string otherwise.
        """
        if self.is_zetcd(seconds):
            return self._switch(zetcd_request(order, self._own), seconds).refusal
        assert not isinstance(order, Demote)
        request = pb.AlarmRequest(
            action="DEACTIVATE" if isinstance(order, LiftFence) else "ACTIVATE",
            memberID=self._own & ~_ATTEMPT_BITS
            | (order.attempt if isinstance(order, LiftFence) else order),
            alarm="CORRUPT",
        )
        self._alarm(request, seconds)
        return ""

    def check_cluster(self, cluster_id: int) -> None:
        """Raise `SourceError` if a response came from a cluster other than the source.

        This can happen after a cutover, when the source's addresses point to the former standby.
        """
        if cluster_id != self.peer:
            text = f"the response came from cluster {cluster_id:x}, but the source is cluster {self.peer:x}"
            error = SourceError(self._source.endpoint, Code.FAILED_PRECONDITION, text)
            self._source.fail_over()
            raise error

    def _is_fence(self, alarm: pb.AlarmMember) -> bool:
        return alarm.alarm == pb.CORRUPT and alarm.memberID ^ self._own <= _ATTEMPT_BITS

    def _held(self, response: SwitchResponse, obstacles: tuple[str, ...]) -> SourceState:
        is_held = response.phase is not Phase.OPEN and not response.is_standby
        if response.is_standby:
            obstacles += (f"the source is itself a standby of cluster {response.peer:x}",)
        elif is_held and response.peer != self._own:
            obstacles += (
                f"the source has paused its clients for a cutover to cluster {response.peer:x}",
            )
        fences = (response.attempt,) if is_held and response.peer == self._own else ()
        revision = response.header.revision
        return SourceState(
            revision, fences, obstacles, response.attempt, response.unconfirmed, response.is_standby
        )

    def _alarm(self, request: pb.AlarmRequest, seconds: float) -> pb.AlarmResponse:
        response = self._source.call("Maintenance/Alarm", request, pb.AlarmResponse, seconds)
        self.check_cluster(response.header.cluster_id)
        return response

    def _switch(self, request: SwitchRequest, seconds: float) -> SwitchResponse:
        cluster_id, response = self._source.call_zetcd(request, SwitchResponse, seconds)
        self.check_cluster(cluster_id)
        return response


def settle_once(
    fence: SourceFence, member: MemberSocket, status: StandbyStatus, overdue: int = 0
) -> list[str]:
    """Run the next cleanup actions for a cutover attempt, and return a description of each.

    An empty list means that there is nothing left to clean up.

    Raises:
        SourceError: the source did not respond.
        ZetcdError: the member did not respond.
    """
    try:
        return _settle(fence, member, status, overdue)
    except SourceError as error:
        if error.code is Code.DEADLINE_EXCEEDED:
            # Increase the timeout. The next call requires a new handshake and possibly a login, so it might never
            # complete within the current timeout.
            fence.timeout = min(2 * fence.timeout, CALL_SECONDS)
        raise


def _settle(
    fence: SourceFence, member: MemberSocket, status: StandbyStatus, overdue: int
) -> list[str]:
    record, seconds = status.record, fence.timeout
    fences: tuple[int, ...] = ()
    if record.phase is Phase.OPEN:
        is_zetcd = fence.is_zetcd(seconds)
        # An etcd source stays fenced once the standby has been promoted.
        if is_zetcd or (record.is_standby and fence.has_alarms(seconds)):
            fences = fence.state(seconds).fences
    done = []
    for action in settle(record, fences, overdue):
        if isinstance(action, SwitchRequest):
            response = member.request(action, seconds)
            refusal = "" if response.outcome is Outcome.DONE else response.reason
            what = action.action.name.lower()
        else:
            refusal = fence.send(action, seconds)
            what = (
                "lift the fence" if isinstance(action, LiftFence) else "make the source a standby"
            )
        done.append(f"attempt {action.attempt}: {what}: {refusal or 'done'}")
    return done


class CutoverCleaner:
    """Runs inside a replicator and cleans up if a cutover command dies before finishing."""

    def __init__(self) -> None:
        self._fence: SourceFence | None = None
        #: The last observed connection, role, attempt and phase, and the time at which they last changed.
        self._last_observed: tuple[SourceClient, bool, int, Phase] | None = None
        self._since = 0.0
        self._next_at = 0.0

    def poll(self, source: SourceClient, member: MemberSocket, status: StandbyStatus) -> list[str]:
        """Run any cleanup actions that are due, and return a description of each.

        Call this method twice per second. Failed actions are retried on the next call.
        """
        record = status.record
        seen = (source, record.is_standby, record.attempt, record.phase)
        if seen != self._last_observed or self._fence is None:
            self._last_observed = seen
            self._since = monotonic()
            self._next_at = 0.0
            self._fence = SourceFence(source, status)
        if monotonic() < self._next_at or not record.attempt or record.is_forced:
            return []
        is_old = monotonic() - self._since >= HOLD_SECONDS_MAX
        done: list[str] = []
        try:
            done = settle_once(self._fence, member, status, record.attempt * is_old)
            # Keep polling only if a delayed fence request could still cause harm. Such a request can take effect only
            # on etcd, and matters only while this cluster is a standby.
            is_over = not done and record.phase is Phase.OPEN
            if is_over and (not record.is_standby or self._fence.is_zetcd()):
                self._next_at = float("inf")
        except SourceError as error:
            # Back off if etcd's former addresses now point to this cluster, because every query would add a log entry.
            is_primary = record.phase is Phase.OPEN and not record.is_standby
            if is_primary and error.code is Code.FAILED_PRECONDITION:
                self._next_at = monotonic() + _OTHER_CLUSTER_RETRY_SECONDS
        except ZetcdError:
            pass
        return done
