"""Determines whether this gateway's clients can write, by monitoring their writes or by sending a probe.

A probe is an empty batch that is encrypted, proposed, committed and acknowledged like any other batch. It requires no
user, creates no revision or audit log line, and is supported by every release. The quota and the audit log are checked
separately, without adding a log entry or raising an alarm.

The listener is not tested by connecting to it. The kernel would accept the connection whatever the gateway's state, and
the member has no client certificate to present.

Invariants
    - Errors caused by the client do not count as write failures. These include invalid requests, missing permissions,
      exceeded limits and short deadlines.
    - While there is no leader, no probes are sent and failures are ignored, because the verdict already reports the
      missing leader.
    - An idle gateway proposes one entry every `IDLE_SECONDS`.
"""

from __future__ import annotations

from typing import Final

from zetcd.errors import (
    CannotAudit,
    CannotEncrypt,
    Code,
    KeyHidden,
    RetryClass,
    Timeout,
    ZetcdError,
)
from zetcd.gateway.audit.lines import is_read
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending
from zetcd.gateway.routing.request_queues import RequestQueues
from zetcd.health.serving import Obstacle, Requirement
from zetcd.health.verdict.evidence import Cause
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, PutTTLRequest, TxnRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest

#: A probe is sent if no proposal has completed for this long.
IDLE_SECONDS: Final = 300.0
#: A write problem is reported once it has lasted this long. This is also the minimum interval between probes. A
#: timed-out request is ignored if the client's deadline was shorter than this.
SUSTAINED_SECONDS: Final = 2.0
#: The delay between unanswered probes, as a fraction of how long proposals have gone unanswered.
_PAUSE_SHARE: Final = 0.1
#: Maximum delay between unanswered probes.
_PAUSE_SECONDS_MAX: Final = 60.0
#: Number of consecutive failures after which writes are considered to be failing.
_FAILURES_MIN: Final = 3
#: Failures that are further apart than this do not count as consecutive.
_GAP_SECONDS_MAX: Final = 30.0
#: How long a failed write takes precedence over successful probes. This is necessary because probes can succeed while
#: real writes fail.
_FAILURE_SECONDS: Final = 5.0
#: How often to check that the audit log can be opened, if the audit log is required.
_AUDIT_SECONDS: Final = 5.0
#: A cutover is considered stuck once it has paused clients for this long. Replicators normally unblock the clients 3 s
#: after a cutover crashes.
_HELD_SECONDS: Final = 8.0
_NEVER: Final = float("inf")

_WRITES: Final = frozenset(
    {
        PutRequest,
        PutTTLRequest,
        DeleteRangeRequest,
        TxnRequest,
        LeaseGrantRequest,
        LeaseRevokeRequest,
    }
)
_OWN_CODES: Final = (Code.CANCELED, Code.RESOURCE_EXHAUSTED, Code.FAILED_PRECONDITION)


class WriteCheck:
    """Tracks whether writes through a gateway are succeeding."""

    def __init__(self, options: GatewayOptions, queues: RequestQueues) -> None:
        self._queues = queues
        self._audit = options.audit
        self._timeout_seconds = options.request_timeout_seconds
        self._audit_at = 0.0
        #: The values of the proposal queue's counters at the last check.
        self._batches = self._results = self._written = 0
        #: Only writes that started after this time, and in the current term, are taken into account.
        self._since = _NEVER
        self._term = 0
        self._last_result_at = self._probed_at = 0.0
        #: The time since which proposals have been pending without any of them completing.
        self._waits_since = _NEVER
        #: The number of writes that have failed since the last success.
        self._failures = 0
        #: The times of the first and the most recent write failure since the last success.
        self._first_failed_at = self._last_failed_at = 0.0
        #: The error message of the most recent failed write.
        self._error = ""
        #: The time at which the ongoing write problem was first detected.
        self._detected_at = _NEVER
        #: The cutover attempt that is pausing clients.
        self._held_attempt = 0
        #: The time at which that attempt was first detected.
        self._held_since = _NEVER

    def failed(self, pending: Pending, error: ZetcdError, now: float) -> None:
        """Record the error of a failed request."""
        if pending.started < self._since or not _is_write_failure(pending, error):
            return
        if not self._failures or now - self._last_failed_at > _GAP_SECONDS_MAX:
            self._failures = 0
            self._first_failed_at = now
        self._failures += 1
        self._last_failed_at = now
        self._error = error.text

    def check(self, now: float, listeners: str = "") -> tuple[Cause, str] | None:
        """Send a probe if one is due, and return the reason why clients cannot write, or None if they can.

        Args:
            now: the monotonic time in seconds. The check runs about twice a second.
            listeners: the reason why clients cannot connect, or an empty string if they can.
        """
        if self._audit is not None and now >= self._audit_at:
            self._audit_at = now + _AUDIT_SECONDS
            self._audit.backlog.probe()
        self._count(now)
        self._record_hold(now)
        if self._is_probe_due(now):
            self._probed_at = now
            self._waits_since = min(self._waits_since, now)
            self._queues.to_raft.append(self._queues.proposals.probe())
        found = (Cause.LISTENER, listeners) if listeners else self._cause(now)
        self._detected_at = _NEVER if found is None else min(self._detected_at, now)
        return found if now - self._detected_at >= SUSTAINED_SECONDS else None

    def _count(self, now: float) -> None:
        """Record the outcomes of the proposals since the last check."""
        to, proposals = self._queues, self._queues.proposals
        if proposals.results_count != self._results:
            self._last_result_at = now
            self._waits_since = _NEVER
        elif proposals.batches_count != self._batches:
            self._waits_since = min(self._waits_since, now)
        if proposals.written_count != self._written:
            self._failures = 0
        self._batches = proposals.batches_count
        self._results = proposals.results_count
        self._written = proposals.written_count
        is_serving = (
            to.info.leader != 0 and to.gate.serving_state.obstacle(Requirement.FORWARDING) is None
        )
        if not is_serving or not to.gate.is_primary or to.members.write_refusal:
            self._reset_failures(_NEVER, now)
        elif self._since == _NEVER or to.info.term != self._term:
            self._reset_failures(now, now)

    def _record_hold(self, now: float) -> None:
        serving_state = self._queues.gate.serving_state
        if serving_state.obstacle(Requirement.PRIMARY) is not Obstacle.HELD:
            self._held_since = _NEVER
        elif serving_state.record.attempt != self._held_attempt:
            self._held_attempt = serving_state.record.attempt
            self._held_since = now

    def _reset_failures(self, since: float, now: float) -> None:
        """Discard earlier failures after a leader change.

        Earlier failures no longer apply, because the new leader has just committed an entry and older proposals may
        have been lost.
        """
        self._since = since
        self._term = self._queues.info.term
        self._last_result_at = now
        self._waits_since = _NEVER
        self._failures = 0

    def _is_probe_due(self, now: float) -> bool:
        if self._waits_since != _NEVER:
            waited = now - self._waits_since
            pause = min(max(SUSTAINED_SECONDS, waited * _PAUSE_SHARE), _PAUSE_SECONDS_MAX)
            return now >= max(self._waits_since, self._probed_at) + pause
        if self._are_writes_failing():
            return now >= self._last_failed_at + _FAILURE_SECONDS
        return now >= self._last_result_at + IDLE_SECONDS

    def _are_writes_failing(self) -> bool:
        return (
            self._failures >= _FAILURES_MIN
            and self._last_failed_at - self._first_failed_at >= SUSTAINED_SECONDS
            and self._last_result_at < self._last_failed_at + _FAILURE_SECONDS
        )

    def _cause(self, now: float) -> tuple[Cause, str] | None:
        if now - self._held_since >= _HELD_SECONDS:
            return Cause.HELD, ""
        if self._audit is not None and self._audit.backlog.is_blocked:
            return Cause.AUDIT, ""
        # Check the quota only if the store is up to date, because a pending compaction may free space.
        if self._queues.gate.is_clear and (refusal := self._queues.quota.refusal_of_any_put()):
            return Cause.QUOTA, refusal
        if self._are_writes_failing():
            return Cause.UNKNOWN, self._error
        if now - self._waits_since >= self._timeout_seconds:
            return Cause.UNKNOWN, Timeout.text
        return None


def _is_write_failure(pending: Pending, error: ZetcdError) -> bool:
    """Return whether an error indicates that writes are failing.

    Client errors are ignored, and so are failures whose causes are checked separately.
    """
    if error.is_deterministic or error.retry is RetryClass.NEVER or error.code in _OWN_CODES:
        return False
    if type(error) in (CannotAudit, CannotEncrypt, KeyHidden):
        return False
    deadline = pending.client_deadline
    if deadline is not None and deadline - pending.started < SUSTAINED_SECONDS:
        return False
    return type(pending.request) in _WRITES and not is_read(pending.request)
