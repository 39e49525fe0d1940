"""Computes store hashes requested by other members, working in small, throttled slices.

Members request these hashes only if the cluster has no running digest. That is the case until the cluster version has
been set.

Each slice uses a separate read transaction to avoid keeping pages pinned, and is followed by a pause nine times as long
as the slice. As a result, hashing uses at most 10% of the process's time, regardless of the store size.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from zetcd.common.scalars import NodeID, Revision
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.auth.digest import IncrementalDigest
from zetcd.core.mvcc.backend import Backend, ReadTransaction
from zetcd.core.mvcc.hash import HashKV
from zetcd.errors import Compacted, FutureRev
from zetcd.messages.node import HashProgress, HashQuery, HashReply
from zetcd.runtime.clock import Clock

#: The number of records to hash in one slice. This takes about two milliseconds unless the records are large.
SLICE_RECORDS: Final = 1_000
#: The length of the pause after each slice, as a multiple of the time that the slice took.
PAUSE_FACTOR: Final = 9
#: How often to poll while waiting for the store to reach the requested revision.
BEHIND_PAUSE_SECONDS: Final = 0.1
#: A job is discarded if the requesting member does not repeat its query within this time.
EXPIRY_SECONDS: Final = 20.0
#: The maximum number of concurrent hash jobs. Only the leader and a few former leaders request hashes.
JOBS_MAX: Final = 8


@dataclass(slots=True)
class _Job:
    """A hash computation requested by another member."""

    query: HashQuery
    hashing: HashKV
    requested_at: float
    progress: HashProgress = HashProgress.WORKING
    hash: int = 0
    compact_revision: Revision = 0
    users_hash: int = 0
    users_revision: int = 0
    #: The state of the user data digest, which is computed after the key history has been hashed.
    digesting: IncrementalDigest | None = None

    @property
    def is_done(self) -> bool:
        return self.progress in (HashProgress.DONE, HashProgress.COMPACTED)

    def step(self, transaction: ReadTransaction) -> bool:
        """Hash the next slice of key history or user data, and return whether the job is finished."""
        users = AuthTables(transaction)
        if self.digesting is None:
            result = self.hashing.step(transaction, records_max=SLICE_RECORDS)
            if result is None:
                return False
            self.hash = result.hash
            self.compact_revision = result.compact_revision
            self.digesting = IncrementalDigest(users)
        digested = self.digesting.step(users)
        if digested is not None:
            self.users_hash, self.users_revision = digested
        return digested is not None

    def response(self) -> HashReply:
        query = self.query
        return HashReply(
            sender=query.to,
            to=query.sender,
            round_id=query.round_id,
            progress=self.progress,
            hash=self.hash,
            compact_revision=self.compact_revision,
            users_hash=self.users_hash,
            users_revision=self.users_revision,
        )


class HashJobs:
    """Tracks the hash computations that are running in this process.

    Invariant: there is at most one job per requesting member, corresponding to that member's latest query.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: The jobs in round-robin order, keyed by the requesting member.
        self._jobs: dict[NodeID, _Job] = {}
        self._paused_until = 0.0

    def request(self, query: HashQuery, now: float) -> HashReply:
        """Start or continue the hash job for a query, and return the job's progress."""
        job = self._jobs.get(query.sender)
        if job is None or job.query.round_id != query.round_id:
            while len(self._jobs) >= JOBS_MAX:
                del self._jobs[next(iter(self._jobs))]
            job = self._jobs[query.sender] = _Job(
                query, HashKV(query.revision, has_history=True), now
            )
        job.requested_at = now
        return job.response()

    def advance(self, backend: Backend, now: float) -> HashReply | None:
        """Hash one slice unless hashing is paused. If the slice completes a job, return the job's result."""
        for responder in [key for key, job in self._jobs.items() if _is_expired(job, now)]:
            del self._jobs[responder]
        job = next((each for each in self._jobs.values() if not each.is_done), None)
        if job is None or now < self._paused_until:
            return None
        # Move the job to the back of the queue so that another job runs next.
        self._jobs[job.query.sender] = self._jobs.pop(job.query.sender)
        began = self._clock.now()
        self._step(job, backend)
        ended = self._clock.now()
        rest = (ended - began) * PAUSE_FACTOR
        if job.progress is HashProgress.BEHIND:
            rest = max(rest, BEHIND_PAUSE_SECONDS)
        self._paused_until = ended + rest
        return job.response() if job.is_done else None

    def _step(self, job: _Job, backend: Backend) -> None:
        try:
            with backend.read() as transaction:
                is_done = job.step(transaction)
        except FutureRev:
            job.progress = HashProgress.BEHIND
        except Compacted:
            job.progress = HashProgress.COMPACTED
        else:
            job.progress = HashProgress.DONE if is_done else HashProgress.WORKING

    def wake_at(self) -> float:
        if all(job.is_done for job in self._jobs.values()):
            return float("inf")
        return self._paused_until


def _is_expired(job: _Job, now: float) -> bool:
    return now - job.requested_at > EXPIRY_SECONDS
