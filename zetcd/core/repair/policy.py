"""Decides how a member handles damaged files. This module performs no I/O.

    ==================  =================================  =====================================================
    damaged             its files are moved                refilled
    ==================  =================================  =====================================================
    a checkpoint        at once                            by a new checkpoint of the store
    the store           once its readers have ended        from a checkpoint and the log, or else by the leader
    a usable log        never: wal deletes the segments    by a checkpoint (`zetcd.actors.repair.log_repair`)
    an unusable log     while others can admit a new one   by the leader, as a new log without a vote
    ==================  =================================  =====================================================

All damage found at around the same time counts as a single incident. A member shuts down on its fourth incident within
a day, but only if the cluster can tolerate losing it or if the repairs are not helping.

A damaged page can also cause the process that reads it to crash or hang. In that case, damage to the store is only
*suspected*. The store is rebuilt, but the rebuild never counts as an incident, because a client could have caused the
crash. A process that reports a lack of descriptors or memory (`ExitCode.SHORTAGE`) raises no suspicion.
"""

from __future__ import annotations

import signal
from typing import Final, NamedTuple

import msgspec

from zetcd.common.scalars import Index
from zetcd.errors import ExitCode
from zetcd.messages.damage import DamageFound, LogDamage, Part, RepairCondition
from zetcd.messages.node import ActorRole

#: A read error is treated as damage once it has persisted for this long.
PERSISTENT_ERROR_SECONDS: Final = 10.0
#: All damage found within this period counts as a single incident, because the scrubber can take this long to read
#: every file.
_INCIDENT_SECONDS: Final = 3_600.0
#: The member may give up on repairs if more than this number of separate damage incidents occur within
#: `WINDOW_SECONDS`.
REPAIRS_MAX: Final = 3
WINDOW_SECONDS: Final = 86_400.0
#: Maximum number of repairs retained in the ledger, including those that do not count toward `REPAIRS_MAX`.
_REMEMBERED_MAX: Final = 32
#: Damage to the store is suspected if a reader process crashes or hangs twice within this period.
_SECOND_FAILURE_SECONDS: Final = 600.0
#: Reader failures within this period after a rebuild do not trigger another rebuild, since the first one evidently did
#: not help.
_REBUILT_SECONDS: Final = 3_600.0

_GATEWAYS: Final = frozenset({ActorRole.GATEWAY, ActorRole.ETCD_GATEWAY})
_READERS: Final = _GATEWAYS | {ActorRole.APPLY, ActorRole.WATCH, ActorRole.SNAPSHOT}
#: Maps each kind of damaged file to the actors that must be stopped while the file is moved aside.
HELD: Final = {
    Part.STORE: _READERS,
    Part.LOG: frozenset({ActorRole.RAFT, ActorRole.WAL, ActorRole.SNAPSHOT}),
    Part.CHECKPOINT: frozenset[ActorRole](),
}


class DamageReport(NamedTuple):
    """A report of confirmed or suspected damage."""

    damage: DamageFound
    is_certain: bool = True


class Repair(msgspec.Struct):
    """The ledger entry for a single repair."""

    part: Part
    #: The start time of the repair, as a Unix timestamp.
    began: float
    #: Whether this repair counts toward `REPAIRS_MAX`. Only the first repair in each incident is counted.
    counts: bool
    is_done: bool = False
    #: The damage that triggered the repair, or None if the member is just waiting for a snapshot.
    found: DamageReport | None = None
    #: Whether the damaged files still need to be moved aside.
    is_pending: bool = False
    #: Whether the log is being repaired in place rather than replaced. If so, the member keeps serving clients as long
    #: as the log is usable.
    keeps_log: bool = False
    #: Whether the rebuilt store still needs to pass a scrub, to rule out damage inherited from the checkpoint.
    is_unproven: bool = False


class Suspicion(NamedTuple):
    """A period during which the log may have held a wrong entry."""

    #: The first entry that may have been wrong.
    first: Index
    #: When the repair that removed the entry began, or None until that repair has finished.
    ended: float | None = None


class Ledger(msgspec.Struct):
    """The repair state that is persisted across restarts."""

    #: The recorded repairs, oldest first.
    repairs: list[Repair] = []
    #: A description of the damage that caused the member to give up on repairs, or an empty string if it has not given
    #: up.
    gave_up: str = ""

    def suspect_index(self) -> Index:
        """Return the first log entry that may be wrong, or 0 if the log is trusted."""
        return next((each.first for each in self.suspicions() if each.ended is None), 0)

    def suspicions(self) -> list[Suspicion]:
        """Return the periods during which the log was suspect, oldest first.

        The log is suspect from the second divergence within a day until its next repair has finished.
        """
        found = []
        index = 0
        diverged_at = float("-inf")
        for each in self.repairs:
            if each.part is Part.LOG and each.is_done and index:
                found.append(Suspicion(index, each.began))
                index = 0
            elif each.found is not None and each.found.damage.suspect_from is not None:
                if index or each.began < diverged_at + WINDOW_SECONDS:
                    index = max(1, each.found.damage.suspect_from)
                diverged_at = each.began
        return [*found, Suspicion(index)] if index else found


class ObservedState(NamedTuple):
    """The latest state reported by the running actors. Fields keep their defaults until a report arrives."""

    applied: Index | None = None
    #: Number of other voters in the store's member table.
    other_voters: int | None = None
    #: See `LeaderInfo.serves_from`.
    serves_from: Index | None = None
    log_counts: bool = False
    wants_snapshot: bool = False
    is_checkpoint_missing: bool = False
    #: Whether the wal actor has reported ``log_damage`` and ``last_index`` yet.
    has_log: bool = False
    log_damage: LogDamage | None = None
    last_index: Index = 0
    #: Whether the current snapshot actor has scrubbed the entire store without finding any damage.
    is_scrubbed: bool = False
    #: Whether another voter is serving clients, and can therefore supply all the data.
    has_peer_source: bool = False
    #: Whether a majority would remain available after losing both this member and any other members that are about to
    #: give up on repairs.
    has_spare_quorum: bool = False
    #: See `PeerActive`.
    has_active_leader: bool = False
    has_active_candidate: bool = False
    #: See `HashReply.is_copy`.
    is_copy: bool = False

    @property
    def serves(self) -> bool:
        """Whether the store has applied enough of the log (up to ``serves_from``) to serve clients."""
        applied, goal = self.applied, self.serves_from
        return applied is not None and goal is not None and applied >= goal


class Move(NamedTuple):
    """Describes damaged files that need to be moved aside."""

    found: DamageReport
    has_peer_source: bool = False
    #: Whether the damage recurred after a rebuild. If so, format 1 checkpoints may also be damaged, because they copy
    #: pages without verifying them.
    suspects_pages: bool = False
    #: The last log index needed to rebuild the store, or 0 if the wal actor has not reported it.
    last_index: Index = 0


class RepairPolicy:
    """Makes the repair decisions for a member. All times are Unix timestamps."""

    def __init__(self, ledger: Ledger, guessed_voters: int, confirmed_voters: int = 0) -> None:
        """Resume the repairs in ``ledger``. ``guessed_voters`` is the number of other voters in the configuration."""
        self.ledger = ledger
        self._guessed_voters = guessed_voters
        #: The number of other voters as of the last time the store was caught up with the log.
        self.confirmed_voters = confirmed_voters
        self._observed = ObservedState()
        self._failed_at = float("-inf")
        for repair in self._open(Part.LOG):
            # Do not replace the log yet, because the leader that would have admitted the new log may no longer be
            # available.
            repair.is_pending = False

    # --- events ---------------------------------------------------------------------------------

    def record_damage(self, found: DamageReport, now: float) -> bool:
        """Record a damage report, and return whether the damage is new."""
        part, is_log = found.damage.part, found.damage.part is Part.LOG
        for each in self._open(part):
            if is_log or (each.is_pending and each.found and _covers(each.found, found)):
                return False
        repair = Repair(
            part,
            now,
            found.is_certain and self._is_new_incident(part, now),
            found=found,
            is_pending=not is_log,
            keeps_log=is_log,
            is_unproven=part is Part.STORE and found.is_certain,
        )
        self._add(repair)
        return True

    def _is_new_incident(self, part: Part, now: float) -> bool:
        for each in reversed(self.ledger.repairs):
            is_again = each.part is part is Part.STORE and each.found and each.found.is_certain
            if is_again or each.began <= now - _INCIDENT_SECONDS:
                return True
            if each.counts:
                return False
        return True

    def _add(self, repair: Repair) -> None:
        repairs, now = self.ledger.repairs, repair.began
        if len(repairs) >= _REMEMBERED_MAX:
            repairs.remove(
                min(repairs, key=lambda each: (each.is_pending, _counts_toward_limit(each, now)))
            )
        repairs.append(repair)

    def record_moved(self, move: Move) -> None:
        """Record that the damaged files have been moved aside, so the actors that use them can restart."""
        for each in self.ledger.repairs:
            if each.found == move.found:
                each.is_pending = False

    def forget_finished(self) -> None:
        """Discard the completed repairs after an administrator has deleted the ledger file."""
        self.ledger.repairs = [each for each in self.ledger.repairs if not each.is_done]
        certain = [each for each in self.ledger.repairs if each.found and each.found.is_certain]
        if certain:
            certain[0].counts = True

    def suspected_damage(
        self, role: ActorRole, exit_code: int, now: float, *, hung: bool
    ) -> DamageReport | None:
        """Return the damage that may have caused an actor to exit, or None if no damage is suspected.

        ``hung`` indicates that the actor was killed because it stopped responding.
        """
        if role not in _READERS or (role, -exit_code) == (ActorRole.GATEWAY, signal.SIGABRT):
            # Ignore SIGABRT in the gateway. A native client can cause libzmq to abort, and clients must not be able to
            # trigger a rebuild.
            return None
        name = role.name.lower()
        if -exit_code in (signal.SIGBUS, signal.SIGSEGV, signal.SIGABRT):
            reason = f"{name} died of {signal.Signals(-exit_code).name}"
            return DamageReport(DamageFound(Part.STORE, reason), -exit_code == signal.SIGBUS)
        if not hung and (exit_code != ExitCode.FAILED or role in _GATEWAYS):
            return None
        before, self._failed_at = self._failed_at, now
        rebuilds = [each.began for each in self.ledger.repairs if each.part is Part.STORE]
        is_rebuilt = any(began > now - _REBUILT_SECONDS for began in rebuilds)
        if is_rebuilt or before < now - _SECOND_FAILURE_SECONDS:
            return None
        reason = f"processes that read the store keep failing (most recent: {name})"
        return DamageReport(DamageFound(Part.STORE, reason), is_certain=False)

    def observe(self, seen: ObservedState, now: float) -> tuple[Repair, ...]:
        """Record the actors' latest state, and return the repairs that have now finished."""
        self._observed = seen
        if seen.wants_snapshot and not self.is_open(Part.STORE):
            self._add(Repair(Part.STORE, now, counts=False))
        if seen.other_voters is not None:
            if seen.serves:
                self.confirmed_voters = seen.other_voters
            # During a rebuild, ignore a report that there are no other voters. The store may date from a time when this
            # member was the only one in the cluster.
            if seen.other_voters or (seen.applied and not self.is_open(Part.STORE)):
                self._guessed_voters = seen.other_voters
        if seen.is_scrubbed and not self._is_pending(Part.STORE):
            for each in self.ledger.repairs:
                each.is_unproven = False
        if (lost := self._lost_log()) is not None and self._can_be_readmitted():
            for each in self._open(Part.LOG):
                each.found = DamageReport(DamageFound(Part.LOG, lost.reason))
                each.is_pending = True
                each.keeps_log = False
        return self._finish(seen)

    def _finish(self, seen: ObservedState) -> tuple[Repair, ...]:
        is_whole = {
            Part.CHECKPOINT: not seen.is_checkpoint_missing,
            Part.STORE: seen.serves and not seen.wants_snapshot,
            Part.LOG: seen.serves and seen.log_counts and seen.has_log and not seen.log_damage,
        }
        parts = [each for each in Part if is_whole[each] and not self._is_pending(each)]
        done = tuple(repair for each in parts for repair in self._open(each))
        for repair in done:
            repair.is_done = True
        return done

    # --- decisions ------------------------------------------------------------------------------

    def _lost_log(self) -> LogDamage | None:
        """Return the damage to the log if it cannot be repaired locally, or None otherwise."""
        damage, applied = self._observed.log_damage, self._observed.applied
        if damage is None or damage.is_usable or damage.may_pass or applied is None:
            return None
        return None if 0 < damage.needed_index <= applied else damage

    def _can_be_readmitted(self) -> bool:
        # With two voters, hearing from a candidate is sufficient, because the candidate can win the election alone once
        # this member has a new log.
        return self._observed.has_active_leader or (
            self._observed.has_active_candidate and self.other_voters == 1
        )

    def held_actors(self) -> frozenset[ActorRole]:
        """Return the actors that must remain stopped until the damaged files have been moved aside."""
        pending = (each.part for each in self.ledger.repairs if each.is_pending)
        return frozenset[ActorRole]().union(*(HELD[each] for each in pending))

    def next_move(self, running: frozenset[ActorRole]) -> Move | None:
        """Return the damaged files that can be moved aside now, given which actors are still ``running``."""
        for part in (Part.LOG, Part.STORE, Part.CHECKPOINT):
            for each in self._open(part):
                if each.is_pending and each.found is not None and not HELD[part] & running:
                    return self._move(each.found, each.began)
        return None

    def _move(self, found: DamageReport, began: float) -> Move:
        seen = self._observed
        is_back = sum(each.is_unproven for each in self.ledger.repairs) > 1
        # If damage is only suspected, the store may be intact. Should the log also be damaged, the member may need that
        # store to keep voting. Peer reports can be several seconds out of date, so rely on them only after repeated
        # failures.
        may_risk_vote = seen.has_spare_quorum and self._has_store_failed_before(began)
        has_source = seen.has_peer_source if found.is_certain else may_risk_vote
        return Move(
            found,
            has_source or seen.has_active_leader,
            is_back and self.other_voters > 0,
            seen.last_index,
        )

    def _has_store_failed_before(self, began: float) -> bool:
        """Return whether another store or reader failure occurred shortly before ``began``, the repair start time."""
        since = began - _REBUILT_SECONDS
        return self._failed_at > since or any(
            each.part is Part.STORE and since < each.began < began for each in self.ledger.repairs
        )

    def stop_reason(self, now: float) -> str:
        """Return the reason why the member must shut down, or an empty string if it can keep running."""
        ledger = self.ledger
        recent = [each for each in ledger.repairs if _counts_toward_limit(each, now)]
        if len(recent) > REPAIRS_MAX and not recent[-1].is_done and (last := recent[-1].found):
            failed = [each for each in recent if each.is_unproven or not each.is_done]
            is_futile = sum(each.part is Part.STORE for each in failed) > REPAIRS_MAX
            if is_futile or self._observed.has_spare_quorum:
                ledger.gave_up = f"{last.damage.part}: {last.damage.reason}"
        # Do not shut down until the damaged store has been moved aside. Otherwise, deleting the ledger would put that
        # store back into use.
        if ledger.gave_up and not self._is_pending(Part.STORE):
            return (
                f"damage was found more than {REPAIRS_MAX} times in a day, so this member is giving up on "
                "repairs. Unless the damage occurred before an upgrade, the member's disk or memory is faulty. "
                f"Most recent damage: {ledger.gave_up}"
            )
        lost = self._lost_log()
        if lost is not None and not lost.is_unreadable and not self.other_voters:
            return f"there is no other member from which to restore the log: {lost.reason}"
        return ""

    # --- queries --------------------------------------------------------------------------------

    @property
    def other_voters(self) -> int:
        """The best available estimate of the number of other voters."""
        return self.confirmed_voters or self._guessed_voters

    def _open(self, part: Part) -> list[Repair]:
        return [each for each in self.ledger.repairs if each.part is part and not each.is_done]

    def _is_pending(self, part: Part) -> bool:
        return any(each.is_pending for each in self._open(part))

    def is_open(self, part: Part) -> bool:
        """Return whether ``part`` is currently being repaired."""
        return bool(self._open(part))

    @property
    def part(self) -> Part | None:
        """The part (log or store) whose repair prevents this member from serving clients, or None."""
        damage = self._observed.log_damage
        is_replaced = any(not each.keeps_log for each in self._open(Part.LOG))
        if is_replaced or (damage is not None and not damage.is_usable):
            return Part.LOG
        return Part.STORE if self.is_open(Part.STORE) else None

    @property
    def needs_damaged_files(self) -> bool:
        """Whether the files that were moved aside must be kept, because they may be the only copy of the data.

        The files may be needed even if the ledger has no record of the corresponding repair.
        """
        seen = self._observed
        if seen.wants_snapshot:
            # Allow the damaged files to be deleted if a peer has the data, because their disk space may be needed for
            # the snapshot.
            return not (seen.has_peer_source and seen.log_counts)
        return self.part is not None or not (seen.serves and seen.log_counts)

    def condition(self, now: float) -> RepairCondition:
        """Return the repair status to report to the other members."""
        recent = [each for each in self.ledger.repairs if each.began > now - WINDOW_SECONDS]
        return RepairCondition(
            self.part.value if self.part else "",
            self._observed.wants_snapshot,
            tuple(each.part.value for each in recent if each.is_done),
            sum(each.counts for each in recent) >= REPAIRS_MAX,
            is_log_suspect=self.ledger.suspect_index() > 0,
            is_copy=self._observed.is_copy,
        )


def _counts_toward_limit(repair: Repair, now: float) -> bool:
    return repair.counts and repair.began > now - WINDOW_SECONDS


def _covers(known: DamageReport, found: DamageReport) -> bool:
    """Return whether moving aside the files for the ``known`` damage also takes care of the ``found`` damage."""
    return known.damage.file == found.damage.file and known.is_certain >= found.is_certain
