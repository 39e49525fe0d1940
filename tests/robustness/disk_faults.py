"""Implements ``make suite NAME=disk-faults``, which injects faults into real block devices (see `faults.devices`).

The rounds are short, and include process kills and power loss.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bench.systems.device import FILE_SYSTEMS
from tests.rig.seeds import Say, Suite, seeded
from tests.robustness.faults.devices import DeviceTrouble, draw_incident
from tests.robustness.round import run_round


def run_seeds(seeds: Sequence[int], directory: Path, say: Say) -> None:
    """Run several rounds on one cluster, then check the history that its clients recorded."""
    file_system = FILE_SYSTEMS[_SUITE.cluster_of(seeds[0]) % len(FILE_SYSTEMS)]
    fault = DeviceTrouble(*map(draw_incident, seeds), file_system=file_system, say=say)
    run_round(fault, seeds[0], directory).assert_passed(say)


_SUITE: Final = Suite("disk-faults", run_seeds, seeds_per_cluster=10)

if __name__ == "__main__":
    seeded(_SUITE.main)()
