"""Per-method ``grpc_server_*`` metrics for call counts and durations."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from zetcd.errors import Code
from zetcd.telemetry.metrics import Histogram


class HandlingTimes:
    """A histogram of call durations in seconds, measured from the request headers to the end of the call.

    Durations are recorded only if ``metrics = "extensive"``.
    """

    __slots__ = ("clock", "histogram")

    def __init__(self, clock: Callable[[], float]) -> None:
        """Create an empty histogram. ``clock`` must return the monotonic time in seconds."""
        self.clock = clock
        self.histogram = Histogram.of("grpc_server_handling_seconds")


@dataclass(slots=True, eq=False)
class MethodMetrics:
    """Counters for the calls and messages of one gRPC method. Only the transports update these counters."""

    started: int = 0
    messages_received: int = 0
    messages_sent: int = 0
    #: The number of completed calls, indexed by status code.
    handled: list[int] = field(default_factory=lambda: [0] * len(Code))
    #: The call duration histogram, or None if durations are not being measured.
    times: HandlingTimes | None = None

    def begin(self) -> float:
        """Record the start of a call, and return the start time to pass to `end`."""
        self.started += 1
        return 0.0 if self.times is None else self.times.clock()

    def end(self, code: Code, began_at: float) -> None:
        """Record the completion of a call."""
        self.handled[code] += 1
        if self.times is not None:
            self.times.histogram.observe(self.times.clock() - began_at)
