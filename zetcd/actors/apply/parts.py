"""Wires up the message handlers and timers for the apply actor's auxiliary tasks."""

from __future__ import annotations

from zetcd.actors.actor import GATEWAY_ROLES, RAFT, SNAPSHOT, WATCH
from zetcd.actors.apply.leader_tasks import LeaderTasks
from zetcd.actors.apply.members import Members
from zetcd.actors.apply.pending_responses import PendingResponses
from zetcd.actors.apply.proposer import Proposer
from zetcd.actors.apply.standby import StandbyTasks
from zetcd.actors.apply.store_encryption import StoreEncryption
from zetcd.actors.parts import NEVER, Part, handlers, on, on_from, on_timed
from zetcd.core.apply import Applier
from zetcd.messages.digest import DigestQuery
from zetcd.messages.node import (
    ApplyWait,
    AuthChanged,
    LeaderInfo,
    LeaderQuery,
    ProposeRefused,
    Role,
    RunningVersions,
    WatchInterest,
)
from zetcd.messages.snapshot import FilesReplaced
from zetcd.messages.standby import HoldConfirmed, ReplicatorPresent
from zetcd.runtime.mailbox import Address, Mailbox


def responses_part(responses: PendingResponses, applier: Applier, mailbox: Mailbox) -> Part:
    """Return the part that tracks pending responses to other actors."""

    def started(neighbour: Address) -> None:
        if neighbour == WATCH:
            responses.watch_started()
        elif neighbour.role in GATEWAY_ROLES:
            responses.gateway_started(neighbour)
            mailbox.send(neighbour, AuthChanged(applier.permissions.revision))

    return Part(
        handlers(
            on_from(ApplyWait, lambda sender, wait: responses.waits.append((wait.index, sender))),
            on(WatchInterest, lambda interest: responses.watch(is_wanted=interest.is_wanted)),
            on(DigestQuery, responses.digest),
        ),
        neighbour_started=started,
    )


def standby_part(standby: StandbyTasks, duties: LeaderTasks) -> Part:
    """Return the part that serves the replicator and confirms cutover holds.

    This part must handle a leader change before ``duties`` does.
    """

    def on_leader(info: LeaderInfo) -> None:
        if (info.term, info.leader) != (duties.info.term, duties.info.leader):
            standby.leader_changed()

    def started(neighbour: Address) -> None:
        if neighbour == RAFT:
            standby.leader_changed()
        elif neighbour.role in GATEWAY_ROLES:
            standby.send_role(neighbour)

    def advance(now: float) -> None:
        if standby.is_active:
            standby.advance(now)

    return Part(
        handlers(
            on(LeaderInfo, on_leader),
            on_from(
                HoldConfirmed, lambda sender, hold: standby.gateway_confirmed(sender, hold.attempt)
            ),
            on(ReplicatorPresent, standby.replicator_present),
            on(ProposeRefused, standby.refused),
        ),
        neighbour_started=started,
        advance=advance,
        wake_at=lambda: standby.confirm_at if standby.is_active else NEVER,
    )


def leases_part(duties: LeaderTasks) -> Part:
    """Return the part that manages leases while this member is the leader."""

    def started(neighbour: Address) -> None:
        if neighbour == RAFT:
            duties.raft_started()

    return Part(
        handlers(on_timed(LeaderInfo, duties.leader_changed), on(LeaderQuery, duties.queries.step)),
        neighbour_started=started,
        advance=duties.advance,
        wake_at=lambda: 0.0 if duties.queries.has_more else duties.propose_at,
    )


def old_files_part(
    encryption: StoreEncryption | None, applier: Applier, proposer: Proposer, mailbox: Mailbox
) -> Part:
    """Return the part that has the checkpoints and the log replaced once the store uses a new key."""
    if encryption is None:
        return Part()
    replace_at, old_files = encryption.replace_files_at, encryption.old_files

    def advance(now: float) -> None:
        if now >= replace_at():
            request = old_files.request(applier.state, now)
            if request.index == applier.state.consistent_index:
                # An old checkpoint may have this index, and an idle cluster would never reach the next one.
                proposer.propose_nothing()
            mailbox.send(SNAPSHOT, request)

    return Part(
        handlers(on(FilesReplaced, old_files.replaced)), advance=advance, wake_at=replace_at
    )


def members_part(members: Members, applier: Applier, duties: LeaderTasks) -> Part:
    """Return the part that publishes this member's details and upgrades the cluster's version."""
    publication = members.publication

    def on_leader(info: LeaderInfo) -> None:
        members.leader_changed(has_leader=info.leader != 0, is_leader=info.role is Role.LEADER)

    def started(neighbour: Address) -> None:
        if neighbour == RAFT:
            members.leader_changed(has_leader=False, is_leader=False)

    def advance(now: float) -> None:
        if now >= publication.next_timer():
            members.publish(now)
        if now >= _upgrade_at(members, applier, duties):
            members.upgrade(now)

    return Part(
        handlers(on(LeaderInfo, on_leader), on(RunningVersions, members.record_versions)),
        neighbour_started=started,
        advance=advance,
        wake_at=lambda: min(publication.next_timer(), _upgrade_at(members, applier, duties)),
    )


def _upgrade_at(members: Members, applier: Applier, duties: LeaderTasks) -> float:
    """Return the time at which the version upgrade is due.

    The upgrade is deferred until all entries committed by previous leaders have been applied.
    """
    due, info = members.upgrade_at, duties.info
    is_in_term = due < NEVER and info.leader != 0 and applier.state.applied_term == info.term
    return due if is_in_term else NEVER
