"""Measures interference from other activity on the machine before, during and after a run.

The main indicator is a calibration loop that does a fixed amount of work. If its CPU time increases, the processor has
slowed down because the host is running other guests, another task is sharing the core, or it is overheating. The kernel
provides two more indicators: steal time, and the number of runnable tasks while the benchmark is idle.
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
#: Each sample is the fastest of several calibration loops, which take a third of a millisecond each. The first loops
#: warm up the caches.
_LOOPS = 5
_STEPS = 5_000
#: Interval between samples during a run. At this rate, sampling uses less than 0.5% of a core.
_LOOK_SECONDS = 0.5
#: Number of times the runnable task count is sampled before and after a run.
_TASK_LOOKS = 10
_TASK_LOOK_SECONDS = 0.01


def loop_seconds() -> float:
    """Return the CPU time of the calibration loop, using the best of several runs."""
    return min(_one_loop() for _ in range(_LOOPS))


def _one_loop() -> float:
    began = time.thread_time()
    value = 0
    for number in range(_STEPS):
        value = (31 * value + number) & 0xFFFF
    return time.thread_time() - began


def steal_seconds() -> float:
    """Return the total steal time since boot, which is the CPU time that the host gave to other guests."""
    fields = Path("/proc/stat").read_text().partition("\n")[0].split()
    return int(fields[_STEAL_FIELD]) / _TICK


def others_ready() -> float:
    """Return the number of other running or runnable tasks, averaged over a tenth of a second."""
    seen = []
    for _ in range(_TASK_LOOKS):
        ready = Path("/proc/loadavg").read_text().split()[3].partition("/")[0]
        seen.append(max(0, int(ready) - 1))
        time.sleep(_TASK_LOOK_SECONDS)
    return statistics.mean(seen)


class NoiseMeter:
    """Measures noise around each run, relative to the fastest calibration loop seen in the session."""

    def __init__(self) -> None:
        self._fastest = loop_seconds()
        #: The noise measured for the most recent run.
        self.noise = Noise()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Measure noise before, during and after the `with` block, and store the result in `noise`.

        Sampling runs in a background thread, so code in the block must not fork without calling exec.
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
        # Skip the first sample, which was taken before the run.
        meanwhile = statistics.median(during[1:] or [before])
        self.noise = Noise(
            before / self._fastest,
            meanwhile / self._fastest,
            after / self._fastest,
            ready_before,
            others_ready(),
            stolen,
        )
