"""The simulator's clock, event queue, per-component random number generators and trace.

All activity goes through the event queue, and all randomness is derived from the seed, so a given seed always produces
exactly the same sequence of events.
"""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from contextlib import ExitStack
from heapq import heappop, heappush
from typing import Final

from tests.doubles.clock import ManualClock

#: The first seed that runs the log's background work. Regressions and mutants rely on the schedules of lower seeds.
FIRST_BACKGROUND_SEED: Final = 2001


class Violation(AssertionError):
    """Raised when an invariant is violated."""


class World(ExitStack):
    """Provides simulated time, randomness and the event trace. Closing it ends all background tasks."""

    def __init__(
        self,
        seed: int,
        *,
        is_traced: bool = False,
        is_mild: bool = False,
        is_upgraded: bool = False,
    ) -> None:
        super().__init__()
        self.seed = seed
        #: Whether regressions and mutants rely on this seed, so that its choice of faults must not change.
        self.has_fixed_schedule = seed <= 2000
        #: Whether logs prepare, name and delete their segments in the background, as they do in production.
        self.has_log_background = seed >= FIRST_BACKGROUND_SEED and not is_mild
        #: In a mild run, clocks do not drift, frames have no extreme delays, all nodes know each other's addresses, and
        #: disks are never partially lost.
        self.is_mild = is_mild
        #: Whether the cluster is bootstrapped with the released version and upgraded during the run.
        self.is_upgraded = is_upgraded
        self.clock = ManualClock()
        #: The number of events processed so far, used to order events that have the same timestamp.
        self.step = 0
        self._scheduled = 0
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._is_traced = is_traced
        self._digest = hashlib.blake2b(digest_size=16)
        self.counts: dict[str, int] = {}

    @property
    def now(self) -> float:
        return self.clock.seconds

    def rng(self, concern: str) -> random.Random:
        """Return a random number generator for one component, independent of all other generators."""
        return random.Random(f"{self.seed}/{concern}")

    def at(self, time: float, action: Callable[[], None]) -> None:
        """Schedule ``action`` to run at ``time``."""
        self._scheduled += 1
        now = self.clock.seconds
        heappush(self._events, (max(now, time), self._scheduled, action))

    def after(self, seconds: float, action: Callable[[], None]) -> None:
        """Schedule ``action`` to run after a delay of ``seconds``."""
        self.at(self.now + seconds, action)

    def run_until(self, time: float, is_done: Callable[[], bool] | None = None) -> bool:
        """Process events until ``time`` or until ``is_done`` is true, and return True in the latter case."""
        events, clock = self._events, self.clock
        while events and events[0][0] <= time:
            clock.seconds, _, action = heappop(events)
            self.step += 1
            action()
            if is_done is not None and is_done():
                return True
        self.clock.seconds = max(self.now, time)
        return False

    def note(self, kind: str, text: str) -> None:
        """Count an event, add it to the digest, and print it if tracing is enabled."""
        self.counts[kind] = self.counts.get(kind, 0) + 1
        self._digest.update(f"{self.now!r} {kind} {text}\n".encode())
        if self._is_traced:
            print(f"{self.now:10.6f} {kind:<10} {text}")

    def note_bytes(self, content: bytes) -> None:
        """Add bytes to the digest without counting or printing them."""
        self._digest.update(content)

    @property
    def digest(self) -> str:
        """A 16-byte hash of the trace. Runs with the same digest are identical."""
        return self._digest.hexdigest()


class NodeClock:
    """A node's monotonic clock, which starts at an arbitrary value after each reboot."""

    def __init__(self, world: World, offset: float, rate: float) -> None:
        self._world = world
        self.offset = offset
        #: The clock's speed relative to true time.
        self.rate = rate

    def now(self) -> float:
        return self._world.clock.seconds * self.rate + self.offset

    def cpu_seconds(self) -> float:
        return self._world.clock.cpu_seconds()

    def run_queue_seconds(self) -> float:
        return self._world.clock.run_queue_seconds()
