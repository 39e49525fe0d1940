"""The command-line interface for faults that reuse one cluster for several seeds.

Reusing the cluster saves most of the time that a round would take.
"""

from __future__ import annotations

import itertools
import shutil
import signal
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

import click

from tests.robustness.round import Report, Verdict

#: A function that runs several seeds on one cluster in the given directory and reports its progress.
RunSeeds = Callable[[Sequence[int], Path, Callable[[str], object]], Report]


def series_command(name: str, run: RunSeeds, cluster_of: Callable[[int], int]) -> click.Command:
    """Build a command in which seeds share a cluster if ``cluster_of`` maps them to the same number."""

    @click.command()
    @click.option("--seed", default=1, help="The first seed.")
    @click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
    def main(seed: int, count: int) -> None:
        """Run test rounds, keeping the files of failed clusters."""
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        groups = itertools.groupby(range(seed, seed + count), cluster_of)
        clusters = [list(seeds) for _, seeds in groups]
        passed = sum(len(seeds) for seeds in clusters if _passes(name, run, seeds))
        click.echo(f"{passed} of {count} seeds passed")
        raise SystemExit(passed < count)

    return main


def _passes(name: str, run: RunSeeds, seeds: list[int]) -> bool:
    directory = Path(tempfile.mkdtemp(prefix=f"zetcd-{name}-{seeds[0]}-"))
    report = run(seeds, directory, click.echo)
    click.echo(
        f"seeds {seeds[0]} to {seeds[-1]}, {report.fault}: {report.verdict.value} in "
        f"{report.seconds:.0f} s; {report.operations} answers; {'; '.join(report.notes)}"
    )
    if report.verdict is not Verdict.PASSED:
        click.echo("\n".join([*(report.violations or [report.reason]), f"kept in {directory}"]))
        return False
    shutil.rmtree(directory)
    return True
