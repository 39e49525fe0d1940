"""Implements ``make disk-faults``, which injects faults into real block devices (see `faults.devices`).

The rounds are short, and include process kills and power loss.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from bench.systems.device import FILE_SYSTEMS
from tests.robustness.faults.devices import DeviceTrouble, draw_incident
from tests.robustness.round import Report, run_round
from tests.robustness.series import series_command

#: Seeds 1 to 10 share a cluster on ext4, seeds 11 to 20 share a cluster on XFS, and so on.
_SEEDS_PER_CLUSTER: Final = 10


def run_seeds(seeds: Sequence[int], directory: Path, say: Callable[[str], object]) -> Report:
    """Run several rounds on one cluster, then check the history that its clients recorded."""
    file_system = FILE_SYSTEMS[_cluster_of(seeds[0]) % len(FILE_SYSTEMS)]
    fault = DeviceTrouble(*map(draw_incident, seeds), file_system=file_system, say=say)
    return run_round(fault, seeds[0], directory)


def _cluster_of(seed: int) -> int:
    return (seed - 1) // _SEEDS_PER_CLUSTER


if __name__ == "__main__":
    series_command("disks", run_seeds, _cluster_of)()
