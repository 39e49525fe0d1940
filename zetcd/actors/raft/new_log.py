"""Messages that explain why a member is not serving yet and what to do about it.

These messages never recommend deleting data.

A member with a new Raft log writes the explanation to its log output. Any member that has no leader shows the
explanation in ``/readyz``. This module only provides the messages; `zetcd.core.raft.recovery` decides when a member
with a new log counts toward the quorum.
"""

from __future__ import annotations

from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.actors.actor import gateway_addresses
from zetcd.actors.raft.history_log import describe, dismiss_command
from zetcd.actors.raft.peers import Peers
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.raft.recovery import RecoveryStatus
from zetcd.messages.node import LeaderInfo, Role
from zetcd.runtime.mailbox import Mailbox

#: How long to wait before the first warning, so that nothing is logged during normal cluster startup.
_WARNING_DELAY_SECONDS: Final = 5.0
#: The same delay for a member that has a leader, and normally just needs time to catch up.
_ADMISSION_SECONDS: Final = 60.0
_INTERVAL_SECONDS: Final = 30.0
_REPORT_SECONDS: Final = 1.0

_FOUNDERS_MISSING: Final = "waiting for all initial members to connect before the first election"
_FOUNDERS_ADVICE: Final = (
    "start the missing members, and check that their peer URLs resolve and are reachable. If the cluster has "
    "been in service before, keep every data directory, because one of them may contain the only copy of the "
    "data. Take the following step only if the cluster has never been in service and a member cannot be "
    "started: leave that member out of initial-cluster, and bootstrap the cluster in new data directories"
)
#: This advice is only given when the member's log contains no data.
_JOIN_ADVICE: Final = (
    "If the other members have a leader, then this member's initial-cluster setting is outdated and produced "
    "the wrong ids. In that case, move this member's empty data directory aside and start the member with "
    "initial-cluster-state=existing"
)
_OLDER_HISTORY: Final = (
    "not bootstrapping a cluster: this member has a new log, but already belongs to an existing "
    "cluster. It cannot vote until it has caught up with that cluster's leader, and there is no leader"
)
_NO_LEADER: Final = (
    "this member is new, or has lost its data directory. It cannot vote until it has caught up with a "
    "leader, and there is no leader"
)
_NO_LEADER_ADVICE: Final = (
    "start the missing members. If a majority of the members have lost their data directories, stop all members "
    "and recover the cluster from a member that still has its data (zetcdutl force-new-cluster) or from a "
    "backup (see zetcd manual backups)"
)
_NEVER_STARTED_ADVICE: Final = (
    "If the cluster has never been in service, move this member's empty data directory aside, and start it "
    "without join and with initial-cluster-state=new"
)
_OUTDATED: Final = (
    "this member's log is outdated: another member knows of a newer one. It cannot vote until it has "
    "caught up with a leader, and there is no leader"
)
_OUTDATED_ADVICE: Final = (
    "start the missing members. If the disks of a majority were restored from backups, keep the members running "
    "and run zetcd recover, which prints a plan"
)
_RESTORED_ALONE: Final = (
    "refusing writes and linearizable reads: this member was restored from a backup, but other members "
    "have been serving different data"
)
_RESTORED_ALONE_ADVICE: Final = (
    "to roll back to the backup, stop the other members and restore the same file on each of them, using the "
    "same options and new data directories. To keep the other members' data instead, first confirm that they "
    "have a leader (zetcdctl status), and only then move this member's data directory aside and restart this "
    "member"
)
_RESTORED_DIFFERENTLY: Final = (
    "cannot bootstrap the cluster or accept writes: the members were not all restored from the same "
    "backup. Restored data is not replicated to empty members"
)
_RESTORED_DIFFERENTLY_ADVICE: Final = (
    "stop the members that are empty or were restored from the wrong backup. On each of them, restore or import "
    "the same file as on the other members, using the same options and a new data directory. Do not start a "
    "restored member without its data, because the empty members would then bootstrap an empty cluster"
)
_NOT_ADMITTED: Final = (
    "this member's log is new, and the leader has not admitted it yet: it has no vote"
)
_NOT_ADMITTED_ADVICE: Final = (
    "wait for this member to catch up. If the problem persists, start any members that are down"
)


def _is_any_restored(core: RawNode, waiting: RecoveryStatus) -> bool:
    """Return whether this log was rejected by a restored initial member that is still waiting for its peers."""
    heard = [each for each in map(core.greeting_of, waiting.refusing) if each is not None]
    return any(each.history.digest and not each.history.logs for each in heard)


class NewLogNotice:
    """Periodically logs why a member with a new log cannot vote yet.

    While there is no leader, the warning also lists the missing members.
    """

    def __init__(self, peers: Peers, mailbox: Mailbox, config: Config, now: float) -> None:
        """``peers`` provides the members' names, and ``mailbox`` is used to notify the gateways."""
        self._peers = peers
        self._config = config
        self._log = structlog.get_logger()
        self._next_warning = now + _WARNING_DELAY_SECONDS
        self._admission_due = now + _ADMISSION_SECONDS
        self._mailbox = mailbox
        self._gateways = gateway_addresses(config)
        #: The most recent notification sent to the gateways. It is resent periodically in case a gateway has restarted.
        self._reported = LeaderInfo(0, 0, Role.FOLLOWER)
        self._next_report = now

    def report(self, core: RawNode, info: LeaderInfo, now: float) -> None:
        """Periodically log the missing members, and report them to the gateways."""
        waiting = core.recovery_status()
        missing: tuple[str, ...] = ()
        if not info.leader:
            missing = self._missing_members(core, waiting, now)
            status = core.status()
            unconfirmed = status.last_index if status.last_index > status.committed else 0
            self._report_missing(replace(info, missing=missing, unconfirmed_index=unconfirmed), now)
        due = max(self._next_warning, self._admission_due if core.leader else 0.0)
        if waiting is None or now < due or core.history.divergence is not None:
            return
        self._next_warning = now + _INTERVAL_SECONDS
        if core.leader:
            self._log.warning(
                _NOT_ADMITTED, leader=f"{core.leader:016x}", mend=_NOT_ADMITTED_ADVICE
            )
        elif core.history.is_outdated:
            self._log.warning(_OUTDATED, missing=missing, mend=_OUTDATED_ADVICE)
        elif (older := core.history.older) is not None:
            dismiss = dismiss_command(self._config, older.history)
            self._log.warning(
                _OLDER_HISTORY,
                member=f"{older.sender:016x}",
                its_history=describe(older.history),
                its_commit_index=older.commit,
                mend=f"{_NO_LEADER_ADVICE}. {_JOIN_ADVICE}. To bootstrap an empty cluster anyway, stop both "
                f"this member and the peer identified in this warning, then run {dismiss}",
            )
        elif waiting.refusing and (waiting.restored_revision or _is_any_restored(core, waiting)):
            self._explain_restore(core, waiting)
        elif waiting.is_bootstrapping and not waiting.refusing:
            advice = _FOUNDERS_ADVICE + ("" if waiting.restored_revision else f". {_JOIN_ADVICE}")
            self._log.warning(_FOUNDERS_MISSING, missing=missing, mend=advice)
        else:
            advice = _NO_LEADER_ADVICE + ("" if core.committed else f". {_NEVER_STARTED_ADVICE}")
            self._log.warning(_NO_LEADER, missing=missing, mend=advice)

    def _explain_restore(self, core: RawNode, waiting: RecoveryStatus) -> None:
        """Log why the members that were restored from a snapshot cannot form a cluster with the others.

        A member can only join a cluster after that cluster has started serving.
        """
        heard = [each for each in map(core.greeting_of, waiting.refusing) if each is not None]
        others = self._names(waiting.refusing)
        if waiting.restored_revision and any(each.has_begun for each in heard):
            self._log.warning(_RESTORED_ALONE, others=others, mend=_RESTORED_ALONE_ADVICE)
            return
        empty = [each.sender for each in heard if each.is_empty]
        if not waiting.restored_revision:
            empty.append(core.node_id)
        self._log.warning(
            _RESTORED_DIFFERENTLY,
            others=others,
            empty=self._names(tuple(empty)),
            mend=_RESTORED_DIFFERENTLY_ADVICE,
        )

    def _missing_members(
        self, core: RawNode, waiting: RecoveryStatus | None, now: float
    ) -> tuple[str, ...]:
        """Return the members that this member is waiting for.

        During bootstrap, this member waits for the initial members that have not accepted its log yet. At other times,
        it waits for the voters that are unreachable.
        """
        if waiting is not None and waiting.missing and not waiting.refusing:
            return self._names(waiting.missing)
        there = {core.node_id, *self._peers.connected(now)}
        return self._names(tuple(each for each in core.status().voters if each not in there))

    def _report_missing(self, info: LeaderInfo, now: float) -> None:
        if info != self._reported or now >= self._next_report:
            self._reported = info
            self._next_report = now + _REPORT_SECONDS
            for gateway in self._gateways:
                self._mailbox.send(gateway, info)

    def facts(self, core: RawNode) -> tuple[tuple[str, str], ...]:
        """Return the `zetcd status` fields that show which peers this member is waiting for while its log is new."""
        waiting = core.recovery_status()
        if waiting is None:
            return ()
        return (("waits_for", " ".join(self._names(waiting.missing)) or "a leader"),)

    def _names(self, members: tuple[NodeID, ...]) -> tuple[str, ...]:
        known = {each.id: each.name for each in self._peers.table.table.members}
        return tuple(sorted(known.get(each) or f"{each:016x}" for each in members))
