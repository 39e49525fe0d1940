"""Records each client request along with its timing and outcome."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING

from zetcd.common.scalars import Index, NodeID
from zetcd.errors import RetryClass, ZetcdError

if TYPE_CHECKING:
    from tests.simulation.connections import Answer, Request


class Outcome(Enum):
    """The outcome of a call from the client's point of view."""

    PENDING = "pending"
    OK = "ok"
    #: The request was not applied and never will be.
    REFUSED = "refused"
    #: The request may already have been applied, may be applied later, or may never be applied.
    UNKNOWN = "unknown"


@dataclass(slots=True, eq=False)
class Call:
    """A single client request and its result."""

    request: Request
    node: str
    node_id: NodeID
    is_native: bool
    #: The global simulation time at which the request was sent.
    began: float
    #: The highest committed index when the request was sent. A linearizable call must take effect at or after this
    #: index.
    first_index: Index
    #: If the member is still catching up on a new disk, the index that was committed when it lost the old one.
    #: Otherwise 0.
    lacked_index: Index
    answer: Answer | None = None

    @property
    def outcome(self) -> Outcome:
        if self.answer is None:
            return Outcome.PENDING
        if not isinstance(self.answer, ZetcdError):
            return Outcome.OK
        return Outcome.UNKNOWN if self.answer.retry is RetryClass.AMBIGUOUS else Outcome.REFUSED

    def __str__(self) -> str:
        protocol = "native" if self.is_native else "gRPC"
        return (
            f"{self.request!r:.2000} ({protocol}, {self.node}, sent at {self.began:.6f} "
            f"after index {self.first_index}) was answered by {self.answer!r:.900}"
        )
