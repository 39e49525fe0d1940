"""Reads a process's CPU time, memory usage, file descriptor count and thread count from the kernel."""

from __future__ import annotations

import mmap
import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.process_list import stat_fields

#: Indexes into the result of `stat_fields`. psutil is not used because it reads /proc/stat, which is hidden in hardened
#: systemd units.
_CPU_TICKS: Final = slice(11, 13)
_THREADS: Final = 17
_TICKS_PER_SECOND: Final = os.sysconf("SC_CLK_TCK")
#: The shortest sampling interval that gives a meaningful CPU percentage.
_PERCENT_SECONDS_MIN: Final = 0.4
#: The usual interval between memory measurements. They are expensive because the kernel has to walk all of the
#: process's pages.
_MEMORY_SECONDS: Final = 30.0
#: If the mapped pages, such as the store's, change by this much, they are measured sooner.
_MAPPED_STEP_BYTES: Final = 1 << 20
#: Even then, the pause after a measurement is this many times as long as the measurement.
_MEMORY_PAUSE_FACTOR: Final = 500


class ProcessMetrics(NamedTuple):
    """Resource usage metrics for a single process."""

    #: CPU usage between the last two samples, as a percentage of one core.
    cpu_percent: float = 0.0
    cpu_seconds: float = 0.0
    rss_bytes: int = 0
    #: The proportional set size (PSS), in which each shared page is split among the processes that share it.
    memory_bytes: int = 0
    fds: int = 0
    threads: int = 0


class ProcessSampler:
    """Periodically samples a process's resource usage."""

    def __init__(self, pid: int, now: float) -> None:
        """Monitor the process ``pid``, which started at the monotonic time ``now``."""
        self._pid = pid
        self._sampled_at = self._cpu_at = now
        self._metrics = ProcessMetrics()
        self._memory_at = float("-inf")
        self._pause_seconds = 0.0
        self._mapped_bytes = 0
        #: The proportional set size minus the anonymous memory, as of the last measurement.
        self._shared_bytes = 0

    def sample_cpu(self, now: float) -> None:
        """Update only the CPU metrics and start a new sampling interval. This is much cheaper than `sample`."""
        seconds = now - self._cpu_at
        if seconds < _PERCENT_SECONDS_MIN:
            return
        with suppress(OSError):
            cpu_seconds = sum(map(int, stat_fields(self._pid)[_CPU_TICKS])) / _TICKS_PER_SECOND
            percent = max(0.0, 100 * (cpu_seconds - self._metrics.cpu_seconds) / seconds)
            self._metrics = self._metrics._replace(cpu_percent=percent, cpu_seconds=cpu_seconds)
            self._cpu_at = now

    def sample(self, now: float) -> ProcessMetrics:
        """Sample the process and return its metrics.

        If the process has exited or was sampled too recently, return the previous values instead.
        """
        if now - self._sampled_at < _PERCENT_SECONDS_MIN:
            return self._metrics
        self.sample_cpu(now)
        with suppress(OSError):
            directory = Path(f"/proc/{self._pid}")
            pages = (directory / "statm").read_bytes().split()
            rss_bytes, mapped_bytes = (int(each) * mmap.PAGESIZE for each in pages[1:3])
            self._metrics = self._metrics._replace(
                rss_bytes=rss_bytes,
                memory_bytes=self._memory_bytes(now, rss_bytes, mapped_bytes),
                fds=len(os.listdir(directory / "fd")),  # noqa: PTH208 - no Path for each connection
                threads=int(stat_fields(self._pid)[_THREADS]),
            )
            self._sampled_at = now
        return self._metrics

    def _memory_bytes(self, now: float, rss_bytes: int, mapped_bytes: int) -> int:
        """Return the proportional set size. Between measurements, add the growth of private memory to the last one."""
        private_bytes = rss_bytes - mapped_bytes
        has_changed = abs(mapped_bytes - self._mapped_bytes) >= _MAPPED_STEP_BYTES
        if now >= self._memory_at + (self._pause_seconds if has_changed else _MEMORY_SECONDS):
            started = time.thread_time()
            self._shared_bytes = self._proportional_bytes(rss_bytes) - private_bytes
            pause = _MEMORY_PAUSE_FACTOR * (time.thread_time() - started)
            self._pause_seconds = min(pause, _MEMORY_SECONDS)
            self._memory_at, self._mapped_bytes = now, mapped_bytes
        return max(0, self._shared_bytes + private_bytes)

    def _proportional_bytes(self, rss_bytes: int) -> int:
        """Return the proportional set size if it is available, or the resident set size otherwise."""
        try:
            lines = Path(f"/proc/{self._pid}/smaps_rollup").read_text().splitlines()
        except OSError:
            return rss_bytes
        (share,) = (line.split()[1] for line in lines if line.startswith("Pss:"))
        return int(share) * 1024
