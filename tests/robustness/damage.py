"""``make damage``: rounds of seeded damage to one member's files (`faults.bit_rot`), many on one cluster."""

from __future__ import annotations

import os
import shutil
import signal
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final
from unittest.mock import patch

import click

from tests.robustness.faults.bit_rot import BitRot
from tests.robustness.round import Report, Verdict, run_round
from zetcd.keys.encryption import KEY_FILE_VARIABLE

#: Seeds 1 to 20 share a cluster, 21 to 40 an encrypted one, and so on.
_SEEDS_PER_CLUSTER: Final = 20


def run_seeds(
    seeds: Sequence[int],
    directory: Path,
    say: Callable[[str], object],
    *,
    begins_with_index: bool = False,
) -> Report:
    """Run the rounds of one cluster, and check what its clients have seen."""
    key_file = directory / "disk.keys" if _cluster_of(seeds[0]) % 2 else None
    fault = BitRot(seeds, key_file, say, begins_with_index=begins_with_index)
    # The check of the stopped members needs the key.
    with patch.dict(os.environ, {KEY_FILE_VARIABLE: str(key_file)} if key_file else {}):
        return run_round(fault, seeds[0], directory)


def _cluster_of(seed: int) -> int:
    return (seed - 1) // _SEEDS_PER_CLUSTER


@click.command()
@click.option("--seed", default=1, help="The first seed.")
@click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
def main(seed: int, count: int) -> None:
    """Run rounds, and keep the files of the clusters that fail."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    clusters: dict[int, list[int]] = {}
    for each in range(seed, seed + count):
        clusters.setdefault(_cluster_of(each), []).append(each)
    passed = sum(len(seeds) for seeds in clusters.values() if _passes(seeds))
    click.echo(f"{passed} of {count} seeds passed")
    raise SystemExit(passed < count)


def _passes(seeds: list[int]) -> bool:
    directory = Path(tempfile.mkdtemp(prefix=f"zetcd-damage-{seeds[0]}-"))
    report = run_seeds(seeds, directory, click.echo)
    click.echo(
        f"seeds {seeds[0]} to {seeds[-1]}, {report.fault}: {report.verdict.value} in "
        f"{report.seconds:.0f} s; {report.operations} answers; {'; '.join(report.notes)}"
    )
    if report.verdict is not Verdict.PASSED:
        click.echo("\n".join([*(report.violations or [report.reason]), f"kept in {directory}"]))
        return False
    shutil.rmtree(directory)
    return True


if __name__ == "__main__":
    main()
