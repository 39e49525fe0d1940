"""Makes reads linearizable. A single ReadIndex request serves all the reads that arrived before it was sent.

Reads are grouped into rounds, and a round's read index is only requested after all of its reads have arrived. Once that
index has been applied, each read sees every write that was acknowledged before the read began (Raft §8). A read that
arrives while a round is in flight must wait for the next round, because the current one could miss a write acknowledged
in the meantime.

    collecting --take--> round --result--> waiting for apply --reached--> served

Invariants
    - Every request to the raft actor, even a retry, has a unique id. A response that was delayed by a paused process
      can therefore never be mistaken for the response to a later request.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from zetcd.common.scalars import Index
from zetcd.gateway.pending import Pending
from zetcd.messages.node import ReadIndex, ReadIndexResult

#: Delay before retrying a round that the raft actor rejected because there was no leader or the leader changed.
RETRY_SECONDS: Final = 0.02


@dataclass(slots=True)
class _Round:
    """A group of reads that share a read index."""

    pendings: list[Pending]
    #: The ids of this round's ReadIndex requests. All of them were sent after the round's last read arrived.
    request_ids: list[int] = field(default_factory=list)
    send_at: float = 0.0


class ReadRounds:
    """Tracks a gateway's linearizable reads while they wait for a read index."""

    def __init__(self, resend_seconds: float) -> None:
        """Initialize with no reads. A round that gets no response is retried after ``resend_seconds``."""
        self._resend_seconds = resend_seconds
        self._collecting: list[Pending] = []
        self._round: _Round | None = None
        self._last_request_id = 0
        #: These counters are reported in the gateway's status.
        self.rounds_count = 0
        self.repeated_count = 0

    def add(self, pending: Pending) -> None:
        """Add a read to the next round."""
        self._collecting.append(pending)

    def take(self, now: float) -> ReadIndex | None:
        """Return the ReadIndex request to send now, if any."""
        current = self._round
        if current is not None and now < current.send_at:
            return None
        if current is None or not any(pending.is_open for pending in current.pendings):
            current = self._next_round()
            if current is None:
                return None
        self.repeated_count += bool(current.request_ids)
        self._last_request_id += 1
        current.request_ids.append(self._last_request_id)
        current.send_at = now + self._resend_seconds
        return ReadIndex(self._last_request_id)

    def _next_round(self) -> _Round | None:
        """Start a round with the collected reads, or return None if there are none."""
        pendings = [pending for pending in self._collecting if pending.is_open]
        self._collecting = []
        self._round = _Round(pendings) if pendings else None
        self.rounds_count += bool(pendings)
        return self._round

    def result(self, result: ReadIndexResult, now: float) -> tuple[Index, list[Pending]] | None:
        """Handle a ReadIndex result.

        Return the index, along with the reads that can run once that index has been applied.
        """
        current = self._round
        if current is None or result.request_id not in current.request_ids:
            return None
        if result.error:
            # Ignore failures of earlier attempts, because the latest attempt may still succeed.
            if result.request_id == current.request_ids[-1]:
                current.send_at = now + RETRY_SECONDS
            return None
        self._round = None
        return result.index, current.pendings

    def resend(self, now: float) -> None:
        """Resend the ReadIndex request immediately, because the raft actor has restarted or the leader has changed."""
        if self._round is not None:
            self._round.send_at = now

    def wake_at(self) -> float:
        """Return the time at which `take` should next be called.

        Return infinity if there is nothing to do until new input arrives.
        """
        if self._round is not None:
            return self._round.send_at
        return 0.0 if self._collecting else float("inf")
