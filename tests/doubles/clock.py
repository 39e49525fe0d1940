"""A clock for tests; implements `zetcd.runtime.clock.Clock`."""


class ManualClock:
    """A clock that moves only when told to; for tests and simulation."""

    def __init__(self, start: float = 0.0) -> None:
        """Start at ``start`` seconds."""
        self.seconds = start
        self.worked_seconds = 0.0
        self.waited_seconds = 0.0

    def now(self) -> float:
        """Return the seconds last set."""
        return self.seconds

    def worked(self) -> float:
        """Return the seconds last set: what is done at a moment takes no time."""
        return self.worked_seconds

    def waited(self) -> float:
        """Return the seconds last set."""
        return self.waited_seconds

    def advance(self, seconds: float) -> None:
        """Move forward by ``seconds`` (not negative)."""
        assert seconds >= 0
        self.seconds += seconds
