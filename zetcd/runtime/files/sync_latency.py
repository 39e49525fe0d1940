"""Measures how long a disk takes to make a small write durable."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from pathlib import Path
from typing import Final

_SAMPLES_MAX: Final = 50
#: No further sync starts once the earlier ones have taken this long.
_SECONDS_MAX: Final = 2.0


def median_sync_seconds(directory: Path) -> float:
    """Return the median time of an fdatasync in ``directory``."""
    return statistics.median(sample_syncs(directory))


def sample_syncs(directory: Path) -> list[float]:
    """Return the seconds of some fdatasyncs in ``directory``. Like the log, the probe overwrites allocated space."""
    samples: list[float] = []
    with tempfile.TemporaryFile(dir=directory) as file:
        while len(samples) < _SAMPLES_MAX and sum(samples) < _SECONDS_MAX:
            os.pwrite(file.fileno(), os.urandom(4096), 0)
            began = time.monotonic()
            os.fdatasync(file.fileno())
            samples.append(time.monotonic() - began)
    return samples
