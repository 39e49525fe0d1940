"""Runs the store comparisons defined in `zetcd.core.repair.divergence`, and handles their I/O.

This module is part of the snapshot actor. The leader runs the comparison rounds and proposes the steps needed to build
a new digest. Every member computes the hashes that the leader requests and records the result of each round. A member
whose store differs from the majority reports the store as damaged. Any other mismatch raises the CORRUPT alarm, and the
leader proposes the alarm in every round until it takes effect. This module must never modify the store directly.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd.actors.repair.hash_jobs import HashJobs
from zetcd.common.scalars import Index, NodeID, Revision
from zetcd.config import Config
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.running_digest import load_digest
from zetcd.core.apply.tables import load_members
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.state import load_consistent_index, load_state
from zetcd.core.repair.divergence import (
    ComparisonOutcome,
    Comparisons,
    RandomSource,
    Round,
    RoundResult,
    Schedule,
)
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmAction, AlarmMember, AlarmRequest, AlarmType
from zetcd.messages.codec import encode
from zetcd.messages.damage import DamageFound, Part
from zetcd.messages.digest import DigestQuery, DigestResult
from zetcd.messages.node import (
    ActorRole,
    HashQuery,
    HashReply,
    LeaderInfo,
    MetricSample,
    Origin,
    ProposalBatch,
    Propose,
    Role,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.copy_marks import confirm_copy, is_copy
from zetcd.telemetry.metrics import sample

#: How often to retry opening the store while waiting for the apply actor to create it.
_STORE_RETRY_SECONDS: Final = 0.5
#: How long the leader pauses between steps when building the digest. This limits the work to 10% of the apply actor's
#: time.
_STEP_PAUSE_SECONDS: Final = 0.025
#: How long to wait before proposing a digest step again, in case the proposal was lost.
_STEP_RETRY_SECONDS: Final = 1.0
#: The minimum number of members required for a comparison.
_MEMBERS_MIN: Final = 2
#: A float can represent every integer up to this value exactly.
_ROUND_SEED_MAX: Final = 1 << 53


class DivergenceCheck:
    """Compares this member's store with those of the other members.

    The owning actor passes in `LeaderInfo`, `HashQuery`, `HashReply` and `DigestResult` messages. It calls
    `members_changed` for each `MemberTable`, and calls `advance` once per event loop iteration.
    """

    def __init__(  # noqa: PLR0913 - one each for what it uses
        self,
        config: Config,
        incarnation: int,
        files: CheckpointFiles,
        *,
        clock: Clock,
        rng: RandomSource,
        send_to_raft: Callable[[Message], bool],
        send_to_apply: Callable[[Message], bool],
        report_damage: Callable[[DamageFound], None],
        on_result: Callable[[DigestResult], None] = lambda _: None,
    ) -> None:
        self._node_id = config.member_id()
        self._origin = Origin(self._node_id, ActorRole.SNAPSHOT, 0, incarnation, config.start_id)
        self._files = files
        self._jobs = HashJobs(clock)
        self._schedule = Schedule(config.corrupt_check_time, rng)
        self._send = send_to_raft
        self._send_to_apply = send_to_apply
        self._report_damage = report_damage
        self._on_result = on_result
        self._comparisons = Comparisons()
        self._is_on = config.corrupt_check_time > 0
        #: The time at which the leader will next check how much of the digest has been built.
        self._step_at = float("inf")
        #: The start position of the most recently proposed digest step.
        self._stepped: tuple[int, bytes] | None = None
        #: The time at which to retry the most recently proposed digest step.
        self._step_retry_at = 0.0
        #: The members taking part in the current round.
        self._members: tuple[NodeID, ...] = ()
        #: The members that had an active CORRUPT alarm when the current round started.
        self._alarmed_members: tuple[NodeID, ...] = ()
        #: Whether the digest being compared in the current round is fully built.
        self._is_complete = False
        #: The Unix time at which all members' stores last matched, or 0 if this process has not seen a match yet.
        self.passed_time = 0
        #: Whether the latest comparison left this member's store an unconfirmed copy.
        self.is_copy = False
        #: The comparison round in progress. Always None unless this member is the leader.
        self._round: Round | None = None
        #: Round ids start at a random value, so that a delayed response meant for a previous process does not match a
        #: new round.
        self._last_round_id = int(rng.random() * _ROUND_SEED_MAX)
        self._last_batch_id = 0
        #: The store's compact revision at the start of the round.
        self._compact_revision: Revision = 0
        #: The last compact revision for which a comparison was logged.
        self._compared_revision: Revision = 0
        self._is_leading = False
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    # --- input -----------------------------------------------------------------------------------

    def leader_info(self, info: LeaderInfo, now: float) -> None:
        """Start or stop running comparison rounds when this member gains or loses leadership."""
        is_leading = info.role is Role.LEADER
        if is_leading and not self._is_leading:
            self._schedule.start(now)
            self._step_at = now
        elif not is_leading:
            self._schedule.stop()
            self._round = None
        self._is_leading = is_leading

    def members_changed(self, now: float) -> None:
        """Handle a member table update, which may enable or disable the digest or add a member to compare with."""
        self._step_at = now

    def query(self, query: HashQuery, now: float) -> None:
        """Respond to the leader's query immediately, reporting how far the hash computation has progressed."""
        self._send(self._jobs.request(query, now))

    def handle_response(self, response: HashReply, now: float) -> None:
        """Handle a response from another member, or forward the digest reported by the local apply actor."""
        if response.sender == self._node_id:
            response = replace(response, is_copy=is_copy(self._files))
        self._deliver(response, now)

    def result(self, result: DigestResult) -> None:
        """Record the leader's comparison result, and report damage if this member's store differs."""
        self._comparisons.record(result)
        self._on_result(result)
        if result.is_passed:
            self.passed_time = int(time.time())
        if result.is_complete and self._node_id in result.agreeing:
            confirm_copy(self._files, result.index)
        self.is_copy = is_copy(self._files)
        suspect_from = dict(result.differing).get(self._node_id)
        if suspect_from is not None:
            suspect_from = max(suspect_from, self._comparisons.suspect_from(self._node_id))
            # In an idle cluster, an earlier store of this member may have agreed at the very same index.
            suspect_from = min(suspect_from, result.index)
            reason = f"its digest at index {result.index} does not match the digest reported by the majority of members"
            self._report_damage(DamageFound(Part.STORE, reason, suspect_from=suspect_from))

    # --- event loop ------------------------------------------------------------------------------

    def advance(self, backend: Backend | None, now: float) -> None:
        """Hash the next slice of the store, and advance the current comparison round.

        Args:
            backend: The store, or None if it is not available.
            now: The current monotonic time, in seconds.
        """
        if now >= self._step_at:
            self._step(backend, now)
        if now >= self._schedule.next_at:
            self._begin(backend, now)
        if backend is not None:
            response = self._jobs.advance(backend, now)
            if response is not None:
                self._deliver(response, now)
        if self._round is not None:
            self._advance_round(self._round, backend, now)

    def _step(self, backend: Backend | None, now: float) -> None:
        """Propose the next step in building the digest, unless the digest is already complete."""
        self._step_at = float("inf")
        if not self._is_leading or not self._is_on or backend is None:
            return
        with backend.read() as transaction:
            digest = load_digest(transaction, load_consistent_index(transaction))
            is_alone = len(load_members(transaction)) < _MEMBERS_MIN
        self._schedule.set_has_digest(now, has_digest=digest is not None)
        if digest is None or digest.is_complete or is_alone:
            return
        self._step_at = now + _STEP_PAUSE_SECONDS
        if (digest.position, digest.resume_key) != self._stepped or now >= self._step_retry_at:
            self._stepped = (digest.position, digest.resume_key)
            self._step_retry_at = now + _STEP_RETRY_SECONDS
            self._propose(())

    def _begin(self, backend: Backend | None, now: float) -> None:
        if backend is None:
            self._schedule.next_at = now + _STORE_RETRY_SECONDS
            return
        with backend.read() as transaction:
            state = load_state(transaction)
            revision = state.current_revision
            self._compact_revision = state.compact_revision
            members = tuple(load_members(transaction).values())
            digest = load_digest(transaction, state.consistent_index)
            alarms = load_alarms(transaction)
        # Clearing the alarm restarts the digest computation without any notification, so check its progress.
        self._step_at = min(self._step_at, now)
        if len(members) < _MEMBERS_MIN:
            self._schedule.skip(now)
            return
        self._schedule.stop()
        self._last_round_id += 1
        self._members = tuple(each.id for each in members)
        self._alarmed_members = tuple(
            each.member_id for each in alarms if each.alarm is AlarmType.CORRUPT
        )
        self._is_complete = digest is None or digest.is_complete
        index: Index = 0 if digest is None else digest.applied
        self._round = Round(self._node_id, self._last_round_id, revision, members, now, index=index)

    def _advance_round(self, current: Round, backend: Backend | None, now: float) -> None:
        for query in current.queries(now):
            # Lost queries are retried.
            if query.to != self._node_id:
                self._send(query)
            elif isinstance(query, DigestQuery):
                self._send_to_apply(query)
            else:
                current.step(self._jobs.request(query, now), now)
        result = current.result()
        if result is None:
            return
        self._round = None
        self._schedule.finished(result, now)
        self._record_result(result)
        alarms = result.comparison.suspects
        if result.applied:
            differing, alarms = self._comparisons.decide(result, self._alarmed_members)
            self._announce(result, differing)
        elif result.is_passed:
            self.passed_time = int(time.time())
        if alarms and backend is not None:
            self._raise_alarms(alarms, result.applied, backend)

    def _announce(self, result: RoundResult, differing: tuple[tuple[NodeID, Index], ...]) -> None:
        """Send a round's result to all members.

        This member is notified last, because the result may trigger a repair that terminates this process.
        """
        # `_is_complete` was read from the local store, so it can only be trusted if that store matches the others.
        is_complete = self._is_complete and self._node_id in result.agreeing
        found = (result.applied, result.agreeing, differing, is_complete)
        is_passed = is_complete and result.is_passed
        for member_id in self._members:
            if member_id != self._node_id:
                self._send(DigestResult(self._node_id, member_id, *found, is_passed))
        self.result(DigestResult(self._node_id, self._node_id, *found, is_passed))

    def _deliver(self, response: HashReply, now: float) -> None:
        """Deliver a hash response to the leader, which may be this member or a peer."""
        if response.to != self._node_id:
            self._send(response)
        elif self._round is not None:
            self._round.step(response, now)

    def _record_result(self, result: RoundResult) -> None:
        if result.comparison.outcome is ComparisonOutcome.DIFFERENT:
            suspects = [f"{each:016x}" for each in result.comparison.suspects]
            self._log.error(
                "found data inconsistency between members",
                revision=result.revision,
                members=suspects,
            )
        elif not result.is_passed:
            missing = [f"{member_id:016x}: {why}" for member_id, why in result.failures]
            self._log.info(
                "consistency check between members was incomplete, and will be repeated",
                revision=result.revision,
                reason="; ".join(missing) or "the members had compacted different revisions",
            )
        elif self._compact_revision > self._compared_revision:
            self._compared_revision = self._compact_revision
            # This log message matches etcd's wording. etcd only compares hashes after a compaction.
            self._log.info(
                "finished compaction hash check",
                number_of_hashes_checked=1,
                compact_revision=self._compact_revision,
            )

    def _raise_alarms(self, suspects: tuple[NodeID, ...], index: Index, backend: Backend) -> None:
        """Propose any alarms that are not active yet. A lost proposal is retried in the next round."""
        with backend.read() as transaction:
            active = load_alarms(transaction)
            digest = load_digest(transaction, load_consistent_index(transaction))
        if digest is not None and 0 < index < digest.begin_index:
            # The alarm was cleared during the round.
            return
        requests = tuple(
            AlarmRequest(AlarmAction.ACTIVATE, suspect, AlarmType.CORRUPT)
            for suspect in suspects
            if AlarmMember(suspect, AlarmType.CORRUPT) not in active
        )
        if requests:
            self._propose(requests)

    def _propose(self, requests: tuple[AlarmRequest, ...]) -> None:
        self._last_batch_id += 1
        batch = ProposalBatch(self._origin, self._last_batch_id, requests, is_internal=True)
        self._send(Propose(self._last_batch_id, encode(batch)))

    def wake_at(self) -> float:
        due = min(self._schedule.next_at, self._step_at, self._jobs.wake_at())
        return due if self._round is None else min(due, self._round.wake_at())

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the time at which all stores last matched, if it is known."""
        passed = self.passed_time
        return (sample("zetcd_members_compared_time_seconds", passed),) if passed else ()

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return sorted statistics on the comparison rounds that this process has led, for `zetcd status`."""
        tally = self._schedule.tally
        return (
            ("checks_different", str(tally.different)),
            ("checks_failed", str(tally.failed)),
            ("checks_last", tally.last or ("none yet" if self._is_leading else "by the leader")),
            ("checks_passed", str(tally.passed)),
        )
