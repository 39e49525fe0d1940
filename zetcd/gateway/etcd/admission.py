"""Turns away the etcd API calls that this member should not take, in the way that suits each client.

`zetcd.health.serving` says which calls those are, and `ClientRedirector` makes a client repeat one.

Invariant: until its first leader, a member ends no watch or keep-alive stream of etcd's gRPC clients for good.
"""

from __future__ import annotations

from typing import Final

from zetcd.errors import (
    NoLeader,
    Timeout,
    TimeoutWaitAppliedIndex,
    Unhealthy,
    WaitedForLeader,
    ZetcdError,
)
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.client_redirector import ClientRedirector, keeps_retrying
from zetcd.gateway.etcd.statuses import status_of
from zetcd.gateway.pending import Pending
from zetcd.gateway.request_pipeline import RequestPipeline
from zetcd.gateway.transport.grpc.head import Head, is_clientv3, is_own_client
from zetcd.gateway.transport.http import HTTP_TOKENS
from zetcd.health.serving import Requirement

_LOGIN_PATH: Final = "/etcdserverpb.Auth/Authenticate"
_LEASE_LIST_PATH: Final = "/etcdserverpb.Lease/LeaseLeases"
#: clientv3 gives up a watch if the login before it fails with one of etcd's errors, and a single renewal likewise.
_FRAGILE_PATHS: Final = (_LOGIN_PATH, "/etcdserverpb.Lease/LeaseKeepAlive")


def needs_leader(head: Head) -> bool:
    """Return whether a call asks to fail while its member has no leader."""
    return head.get("hasleader") == "true"


def _retries_at_start(token: int, head: Head) -> bool:
    """Return whether a call can be postponed, instead of failing with ``no leader``, while its member is starting.

    etcd's libraries reopen a stream after any other ``UNAVAILABLE``. zetcd's clients fail over through ``no leader``.
    """
    is_retried = head.method.client_streams or keeps_retrying(token, head)
    return is_retried and token < HTTP_TOKENS and not is_own_client(head)


class Admission:
    """Rejects calls at a member that is starting, has no leader, or has stepped aside."""

    def __init__(
        self, service: RequestPipeline, calls: CallTransport, redirector: ClientRedirector
    ) -> None:
        self._service = service
        self._state = service.serving_state
        self._calls = calls
        self._redirector = redirector

    def lacks_leader(self, head: Head, now: float) -> bool:
        """Return whether a call requires a leader, and there is neither one nor a handover to one."""
        service = self._service
        is_leaderless = not (service.has_leader or service.leader_absence.is_handover(now))
        return is_leaderless and needs_leader(head)

    def turn_away(
        self,
        token: int,
        head: Head,
        need: Requirement,
        now: float,
        deadline: float | None = None,
        *,
        message: bytes = b"",
    ) -> bool:
        """Reject a new call that should go elsewhere or that lacks its leader, and return whether it was rejected."""
        if self._state.sends_away(need) and self.redirect(token, head, now, deadline):
            return True
        lacks_leader = self.lacks_leader(head, now)
        if not lacks_leader and self.try_send_to_leader(
            token, head, need, now, deadline, message=message
        ):
            return True
        if self._state.is_starting and need is not Requirement.STATUS:
            # A watch has no deadline, so it would stay for good at a member that is cut off.
            cannot_wait = lacks_leader or (need is Requirement.WATCH and is_clientv3(head))
            if cannot_wait and _retries_at_start(token, head):
                self._redirector.postpone(token, head, now)
                return True
        if lacks_leader:
            self._calls.finish(token, status_of(NoLeader()))
        return lacks_leader

    def try_send_to_leader(
        self,
        token: int,
        head: Head,
        need: Requirement,
        now: float,
        deadline: float | None,
        *,
        message: bytes = b"",
    ) -> bool:
        """Send away a call that would wait here for a leader, if its client repeats it. Return whether it was."""
        if head.method.path == _LEASE_LIST_PATH:
            need = Requirement.LOCAL  # Without a quorum, the router lists the local leases.
        if not (self._state.waits_for_leader(need) and keeps_retrying(token, head)):
            return False
        is_overdue = self._service.leader_absence.has_timed_out
        if is_own_client(head):
            # This client stays with one member, and must not move during an ordinary election. It moves by
            # itself when a login takes too long, and explains that better than a refusal.
            is_refused = is_overdue and head.method.path != _LOGIN_PATH
            if is_refused:
                self._calls.finish(token, status_of(NoLeader()))
            return is_refused
        if head.method.client_streams:
            # clientv3 reopens a keep-alive stream any number of times, but waits 0.5 s, which exceeds a usual start.
            if is_overdue:
                self._redirector.postpone(token, head, now)
            return is_overdue
        # It spreads its other calls over all members, and repeats each 100 times, which must last until the deadline.
        if not (is_overdue or self._state.is_starting):
            return False
        self._redirector.postpone_until_deadline(token, head, message, now, deadline)
        return True

    def redirect(self, token: int, head: Head, now: float, deadline: float | None) -> bool:
        """Steer a client away from this member, which has stepped aside, and return whether its call was rejected."""
        reason = self._state.step_aside_reason()
        if not self._state.is_damaged:
            return self._redirector.divert(token, head, reason, now, deadline)
        self._redirector.refuse(token, head, reason, now)
        return True

    def try_repeat(self, token: int, pending: Pending, error: ZetcdError, now: float) -> bool:
        """Make clientv3 repeat a login or a renewal that has failed only because this member is not ready for it."""
        head, state = pending.credentials, self._state
        if not isinstance(head, Head) or head.method.path not in _FRAGILE_PATHS or state.is_damaged:
            return False
        is_early = state.is_starting and isinstance(error, (NoLeader, Timeout, WaitedForLeader))
        is_unready = is_early or isinstance(error, (Unhealthy, TimeoutWaitAppliedIndex))
        if not (is_unready and 0 < token < HTTP_TOKENS and is_clientv3(head)):
            return False
        if state.sends_away(Requirement.CURRENT):
            return self.redirect(token, head, now, pending.client_deadline)
        self._redirector.postpone(token, head, now)
        return True
