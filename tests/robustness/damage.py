"""Implements ``make suite NAME=damage``, which corrupts files on some or all members (see `faults.bit_rot`).

Each round has its own seed, and many rounds run on the same cluster.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from unittest.mock import patch

from tests.rig.seeds import Say, Suite, seeded
from tests.robustness.faults.bit_rot import BitRot
from tests.robustness.round import Report, run_round
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE


def run_seeds(
    seeds: Sequence[int], directory: Path, say: Say, *, begins_with_index: bool = False
) -> Report:
    """Run several rounds on one cluster, then check the history that its clients recorded."""
    key_file = directory / "disk.keys" if _SUITE.cluster_of(seeds[0]) % 2 else None
    fault = BitRot(seeds, key_file, say, begins_with_index=begins_with_index)
    # The encryption key is needed to check the members' files after they have stopped.
    with patch.dict(os.environ, {KEY_FILE_VARIABLE: str(key_file)} if key_file else {}):
        report = run_round(fault, seeds[0], directory)
    report.assert_passed(say)
    return report


#: Every second cluster is encrypted and has its stores on disk.
_SUITE: Final = Suite("damage", run_seeds, seeds_per_cluster=20)

if __name__ == "__main__":
    seeded(_SUITE.main)()
