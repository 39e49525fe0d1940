"""How busy the machine was with other things, before, during and after a run.

A loop of known work is the measure: if its CPU time grows, the processor is slower than it was, because the host
gave it to others, a neighbour shares the core, or it is too hot. The kernel adds what it knows: time that the host took
(steal), and tasks that are ready to run while nothing of ours is.
"""

from __future__ import annotations

import os
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.results import Noise

_STEAL_FIELD = 8
_TICK = os.sysconf("SC_CLK_TCK")
#: One look: the fastest of a few loops, of a third of a millisecond each. The first ones fill the caches.
_LOOPS = 5
_STEPS = 5_000
#: Between two looks during a run: less than half a percent of a core.
_LOOK_SECONDS = 0.5
#: Before and after a run, the tasks that are ready are counted this often.
_TASK_LOOKS = 10
_TASK_LOOK_SECONDS = 0.01


def loop_seconds() -> float:
    """Return the CPU time of the loop, at its fastest out of a few tries."""
    return min(_one_loop() for _ in range(_LOOPS))


def _one_loop() -> float:
    began = time.thread_time()
    value = 0
    for number in range(_STEPS):
        value = (31 * value + number) & 0xFFFF
    return time.thread_time() - began


def steal_seconds() -> float:
    """Return the processor time that the host has given to others since it started this machine."""
    fields = Path("/proc/stat").read_text().partition("\n")[0].split()
    return int(fields[_STEAL_FIELD]) / _TICK


def others_ready() -> float:
    """Return how many tasks run or wait for a processor, beside this one: the mean of a tenth of a second."""
    seen = []
    for _ in range(_TASK_LOOKS):
        ready = Path("/proc/loadavg").read_text().split()[3].partition("/")[0]
        seen.append(max(0, int(ready) - 1))
        time.sleep(_TASK_LOOK_SECONDS)
    return statistics.mean(seen)


class NoiseMeter:
    """Looks around a run; remembers the fastest loop of the whole session, to which all others are compared."""

    def __init__(self) -> None:
        self._fastest = loop_seconds()
        #: Of the last run.
        self.noise = Noise()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Look before, during and after what happens inside; `noise` says what was seen.

        Nothing inside may fork without an exec: a thread of this process looks meanwhile.
        """
        ready_before, before = others_ready(), loop_seconds()
        steal, during = steal_seconds(), [before]
        is_over = threading.Event()

        def look() -> None:
            while not is_over.wait(_LOOK_SECONDS):
                during.append(loop_seconds())

        looking = threading.Thread(target=look, daemon=True)
        looking.start()
        try:
            yield
        finally:
            is_over.set()
            looking.join()
        stolen, after = steal_seconds() - steal, loop_seconds()
        self._fastest = min(self._fastest, after, *during)
        # The first look was before the run.
        meanwhile = statistics.median(during[1:] or [before])
        self.noise = Noise(
            before / self._fastest,
            meanwhile / self._fastest,
            after / self._fastest,
            ready_before,
            others_ready(),
            stolen,
        )
