"""A clock for tests; implements `zetcd.runtime.clock.Clock`."""


class ManualClock:
    """A manually advanced clock for tests and simulation."""

    def __init__(self, start: float = 0.0) -> None:
        """Create a clock whose initial time is ``start`` seconds."""
        self.seconds = start
        self.worked_seconds = 0.0
        self.waited_seconds = 0.0

    def now(self) -> float:
        """Return the current simulated time, in seconds."""
        return self.seconds

    def cpu_seconds(self) -> float:
        """Return the work time that the caller last set. Simulated work takes no time by itself."""
        return self.worked_seconds

    def run_queue_seconds(self) -> float:
        """Return the wait time that the caller last set."""
        return self.waited_seconds

    def advance(self, seconds: float) -> None:
        """Advance the clock by ``seconds``, which must not be negative."""
        assert seconds >= 0
        self.seconds += seconds
