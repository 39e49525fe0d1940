"""Schedules comparison rounds and counts their outcomes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol

from zetcd.core.repair.divergence.round import ComparisonOutcome, RoundResult

#: Jitter, as a fraction of the interval. It prevents clusters that share a disk from computing hashes at the same time.
JITTER_SHARE: Final = 0.25
#: The time between digest comparisons, as a fraction of the check interval. Comparing digests is cheap, and doing it
#: this often ensures that a mismatch is detected within one interval.
DIGEST_SHARE: Final = 0.25
#: Delay before retrying a round that was disrupted by a compaction.
RETRY_PAUSE_SECONDS: Final = 1.0
#: Maximum number of times a disrupted round is retried.
RETRIES_MAX: Final = 3


class RandomSource(Protocol):
    """A random number generator used for jitter, such as `random.Random`."""

    def random(self) -> float:
        """Return a random number in the range [0, 1)."""


@dataclass(slots=True)
class Tally:
    """Counts the outcomes of the rounds run by this process, for status reporting."""

    passed: int = 0
    #: Number of rounds in which a member's hash was missing or could not be compared.
    failed: int = 0
    different: int = 0
    #: A description of the latest round's outcome, or an empty string if no round has run yet.
    last: str = ""


class Schedule:
    """Decides when the leader starts a comparison round.

    Invariant: only the leader starts rounds. Except for retries, rounds are separated by at least ``interval_seconds``
    minus the jitter. When digests are compared, this minimum is multiplied by `DIGEST_SHARE`.
    """

    __slots__ = ("_interval_seconds", "_retries", "_rng", "has_digest", "next_at", "tally")

    def __init__(self, interval_seconds: float, rng: RandomSource) -> None:
        """Initialize the schedule in the follower state. An interval of 0 disables comparisons."""
        self._interval_seconds = interval_seconds
        self._rng = rng
        self._retries = 0
        #: Whether newly scheduled rounds will compare digests.
        self.has_digest = False
        #: The start time of the next round. This is infinity on a follower, while a round is running, or if comparisons
        #: are disabled.
        self.next_at = float("inf")
        self.tally = Tally()

    def start(self, now: float) -> None:
        """Schedule the first round to start one interval after this member becomes the leader."""
        self._retries = 0
        self._plan(now)

    def set_has_digest(self, now: float, *, has_digest: bool) -> None:
        """Record whether the store has a digest, and reschedule the next round if that has changed."""
        if has_digest != self.has_digest:
            self.has_digest = has_digest
            if self.next_at < float("inf"):
                self._plan(now)

    def stop(self) -> None:
        """Suspend scheduling, because this member is no longer the leader or a round is in progress."""
        self.next_at = float("inf")

    def skip(self, now: float) -> None:
        """Skip this round because there are no other members, and schedule the next one."""
        self.tally.last = "alone"
        self._plan(now)

    def finished(self, result: RoundResult, now: float) -> None:
        """Record the outcome of a round and schedule the next one."""
        tally = self.tally
        if result.should_retry and self._retries < RETRIES_MAX:
            self._retries += 1
            self.next_at = now + RETRY_PAUSE_SECONDS
            if result.comparison.outcome is not ComparisonOutcome.DIFFERENT:
                return
        else:
            self._retries = 0
            self._plan(now)
        tally.last = describe(result)
        if result.comparison.outcome is ComparisonOutcome.DIFFERENT:
            tally.different += 1
        elif result.is_passed:
            tally.passed += 1
        else:
            tally.failed += 1

    def _plan(self, now: float) -> None:
        if not self._interval_seconds:
            self.next_at = float("inf")
            return
        share = 1 + JITTER_SHARE * (2 * self._rng.random() - 1)
        if self.has_digest:
            share *= DIGEST_SHARE
        self.next_at = now + self._interval_seconds * share


def describe(result: RoundResult) -> str:
    """Summarize the result of a round in a few words."""
    where = f"at revision {result.revision}"
    failures = [f"{member_id:016x}: {reason}" for member_id, reason in result.failures]
    if result.comparison.outcome is ComparisonOutcome.DIFFERENT:
        suspects = [f"{each:016x}" if each else "unknown" for each in result.comparison.suspects]
        return f"DIFFERENT {where}, member {', '.join(suspects)}"
    if result.is_passed:
        return f"passed {where}, {result.compared_count} members"
    return f"failed {where}: {'; '.join(failures) or 'compact revisions differ'}"
