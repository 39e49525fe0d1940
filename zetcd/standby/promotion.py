"""Implements ``zetcd standby promote``, which promotes one cluster without involving the other cluster."""

from __future__ import annotations

import secrets
from contextlib import closing, suppress
from time import monotonic, sleep, time
from typing import Final

from msgspec.structs import replace

from zetcd.actors.password_actor import hash_of
from zetcd.common.revisions import Recovery, clock_floor
from zetcd.common.scalars import Revision
from zetcd.config import Config
from zetcd.core.auth.grants import ROOT
from zetcd.core.standby import FORCED_REVISIONS, has_claim
from zetcd.errors import NotConnected
from zetcd.health.verdict import Standby
from zetcd.messages.auth import User
from zetcd.messages.standby import (
    Outcome,
    Phase,
    ReplayRequest,
    StandbyQuery,
    StandbyStatus,
    SwitchAction,
    SwitchRequest,
)
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.command import (
    RETRY_HINT,
    TIMEOUT_SECONDS,
    CommandFailed,
    PrintLine,
    confirmed_status,
)
from zetcd.standby.two_primaries import claim
from zetcd.supervision.status_query import query_status

#: The longest it can take for a source failure to show up in the health verdict.
_DETECTION_SECONDS: Final = 8.0
_DEFAULT: Final = Recovery()
_NOT_STOPPED_WARNING: Final = (
    "The other cluster will not be stopped, so make sure that "
    "clients use only one of the two clusters."
)


def promote(
    config: Config,
    report: PrintLine,
    *,
    loses_writes: bool,
    is_rehearsal: bool = False,
    recovery: Recovery = _DEFAULT,
) -> None:
    """Report what data a promotion would lose, then promote the cluster if ``loses_writes`` is set.

    Raise `CommandFailed` if the promotion does not complete.
    """
    with closing(MemberSocket(config)) as member:
        record = confirmed_status(member).record
        if not record.is_standby and record.phase is Phase.OPEN:
            # The earlier promotion may have been interrupted before it recorded its claim.
            lacks_claim = record.is_forced and not has_claim(record)
            warning = f" {_NOT_STOPPED_WARNING}" if lacks_claim else ""
            report(f"This cluster is already the primary.{warning}")
            return
        waits = loses_writes and not is_rehearsal
        standby = _standby(config, report, waits=waits) if record.is_standby else None
        status = member.request(StandbyQuery(wants_leases=True), TIMEOUT_SECONDS)
        report(_losses(status, standby, _first_revision(status, recovery)))
        if not loses_writes:
            raise CommandFailed(
                "No changes were made. If the other cluster is reachable, use zetcd standby cutover to switch "
                "without losing data. Otherwise, rerun this command with --lose-writes. Add --rehearsal as well "
                "if the other cluster must keep serving clients."
            )
        _ensure_administrator(config, member, report)
        asked = _first_revision(status, recovery)
        status = _force(member, status, asked)
        report(
            f"Promoted after revision {status.record.revision}. This cluster is now the primary."
        )
        raised = _reached(status, asked, report, is_timed=recovery.bump is None)
        is_lost = not record.is_standby or (standby is not None and standby.is_source_lost)
        if is_rehearsal:
            report(f"This is a rehearsal. {_NOT_STOPPED_WARNING}")
        elif not is_lost:
            report(
                "Either the source is still responding, or no replicator has reported it as unreachable. "
                f"{_NOT_STOPPED_WARNING}"
            )
        else:
            _commit_claim(member, claim(status.record, raised))
            report(
                "If the old primary comes back, it will be stopped by the first replicator that "
                "can reach both clusters. However, replicators cannot stop an etcd cluster. "
                "Do not let clients use the old primary until you have reseeded it."
            )


def _standby(config: Config, report: PrintLine, *, waits: bool) -> Standby | None:
    """Return the standby's health. If ``waits`` is set, first give the standby time to detect a source failure."""

    def current() -> Standby | None:
        status = query_status(config).status
        return status.verdict.standby if status and status.verdict else None

    end, standby = monotonic() + _DETECTION_SECONDS, current()
    if waits and not (standby and standby.is_source_lost):
        report(
            f"Checking whether the source is still responding. This may take up to {_DETECTION_SECONDS:.0f} s."
        )
        while monotonic() < end and not (standby and standby.is_source_lost):
            sleep(0.2)
            standby = current()
    return standby


def _staleness(standby: Standby | None) -> str:
    """Return a sentence describing how stale the standby's data is."""
    if standby is None:
        return "The age of that revision is unknown."
    if standby.is_following and not standby.is_source_lost:
        return (
            f"It is {standby.lag_seconds:,.1f} s behind the source. The actual lag may be higher, because a "
            f"source failure in the last {_DETECTION_SECONDS:.0f} s would not have been detected yet."
        )
    return (
        f"This cluster was last known to be up to date {standby.lag_seconds:,.0f} s ago. The actual lag may be "
        "higher if the replicators have restarted."
    )


def _first_revision(status: StandbyStatus, recovery: Recovery) -> Revision:
    """Return where the promoted cluster starts. It keeps its own id and log, so its term needs no jump."""
    start = recovery.start(status.revision, 0, time())
    return max(start.revision, status.revision + FORCED_REVISIONS)


def _reached(
    status: StandbyStatus, asked: Revision, report: PrintLine, *, is_timed: bool
) -> Revision:
    """Return the revision that the promotion has reached, and warn if clients could see it fall."""
    raised = max(asked, status.record.revision + FORCED_REVISIONS)
    if is_timed and raised > clock_floor(time() + 1):
        report(
            f"Revision {raised} is ahead of this machine's clock. If you recover an older copy before the clock has "
            "caught up, pass the highest revision that this cluster has reached by then as --above-revision."
        )
    return raised


def _losses(status: StandbyStatus, standby: Standby | None, revision: Revision) -> str:
    return (
        f"This cluster is at revision {status.revision}. {_staleness(standby)}\n"
        f"Any later writes to cluster {status.record.peer:x} will be lost, "
        "including recent changes to leases and users.\n"
        f"The revision will rise to about {revision} and the history be compacted, "
        "forcing all watchers to relist.\n"
        f"The {len(status.leases):,} existing leases will not be renewable, "
        "so lock holders will detect that they have lost their locks."
    )


def _ensure_administrator(config: Config, member: MemberSocket, report: PrintLine) -> None:
    """Create the ``root`` user if `admission` enabled authentication before any administrator was copied."""
    status = member.request(StandbyQuery(wants_users=True), TIMEOUT_SECONDS)
    record, stored = status.record, status.users
    if not record.is_standby or stored is None or not stored.is_enabled:
        return
    if any(ROOT in each.roles for each in stored.users):
        return
    password = secrets.token_hex(16)
    root = User(ROOT, hash_of(password, config.bcrypt_cost), (ROOT,))
    others = (each for each in stored.users if each.name != ROOT)
    users = replace(stored, revision=record.users_revision + 1, users=(*others, root))
    # Print the password before creating the user. If the response were lost, a rerun would find that the user exists
    # and never print the password.
    report(
        "Authentication was enabled on the source, but the source's users had not yet been copied to this "
        f"cluster. Log in with --user {ROOT}:{password}, change that password, and recreate the other users."
    )
    status = member.request(
        ReplayRequest(record.peer, status.revision, users=users), TIMEOUT_SECONDS
    )
    if status.outcome is not Outcome.DONE:
        raise CommandFailed(
            f"Could not confirm that user {ROOT} was created: {status.reason}. {RETRY_HINT}"
        )


def _force(member: MemberSocket, status: StandbyStatus, revision: Revision) -> StandbyStatus:
    record = status.record
    # If this cluster is a primary that is on hold for a cutover, demote it first. Its standby has been lost, but may
    # already have served clients.
    for action in [SwitchAction.DEMOTE] * (not record.is_standby) + [SwitchAction.FORCE]:
        at = revision if action is SwitchAction.FORCE else status.revision
        request = SwitchRequest(action, record.attempt, record.peer, at)
        status = member.request(request, TIMEOUT_SECONDS)
        if status.outcome is not Outcome.DONE:
            raise CommandFailed(f"Could not confirm the promotion: {status.reason}. {RETRY_HINT}")
    return status


def _commit_claim(member: MemberSocket, request: SwitchRequest) -> None:
    end = monotonic() + TIMEOUT_SECONDS
    while monotonic() < end:
        with suppress(NotConnected):
            if member.request(request).record.attempt >= request.attempt:
                return
        sleep(0.1)
    raise CommandFailed(
        "This cluster is now the primary, but it could not record that it has replaced the other cluster. Make "
        "sure that the other cluster remains stopped."
    )
