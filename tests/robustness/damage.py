"""Implements ``make damage``, which corrupts files on some or all members (see `faults.bit_rot`).

Each round has its own seed, and many rounds run on the same cluster.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final
from unittest.mock import patch

from tests.robustness.faults.bit_rot import BitRot
from tests.robustness.round import Report, run_round
from tests.robustness.series import series_command
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE

#: Seeds 1 to 20 share one cluster, seeds 21 to 40 share an encrypted cluster with on-disk stores, and so on.
_SEEDS_PER_CLUSTER: Final = 20


def run_seeds(
    seeds: Sequence[int],
    directory: Path,
    say: Callable[[str], object],
    *,
    begins_with_index: bool = False,
) -> Report:
    """Run several rounds on one cluster, then check the history that its clients recorded."""
    key_file = directory / "disk.keys" if _cluster_of(seeds[0]) % 2 else None
    fault = BitRot(seeds, key_file, say, begins_with_index=begins_with_index)
    # The encryption key is needed to check the members' files after they have stopped.
    with patch.dict(os.environ, {KEY_FILE_VARIABLE: str(key_file)} if key_file else {}):
        return run_round(fault, seeds[0], directory)


def _cluster_of(seed: int) -> int:
    return (seed - 1) // _SEEDS_PER_CLUSTER


if __name__ == "__main__":
    series_command("damage", run_seeds, _cluster_of)()
