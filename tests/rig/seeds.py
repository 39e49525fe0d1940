"""Runs the seeds of a long suite, prints their progress, and keeps the files of those that fail."""

from __future__ import annotations

import itertools
import shutil
import signal
import tempfile
import time
import traceback
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
import pytest

from bench.systems.network import in_own_process
from zetcd.runtime.lmdb.memory_directory import remove_orphans

Say = Callable[[str], object]
_COULD_NOT_RUN = 2


def seeded(main: Callable[..., None]) -> click.Command:
    """Make a command of a function that takes ``seed`` and ``count``."""
    seed = click.option("--seed", default=1, help="The first seed.")
    count = click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
    return count(seed(click.command()(main)))


@dataclass(frozen=True)
class Suite:
    """A long suite, which ``make suite`` runs under the name ``target``."""

    target: str
    #: Runs the seeds of one cluster in an empty directory. It raises if a guarantee is violated, and calls
    #: `pytest.skip` if this machine cannot run it.
    run: Callable[[Sequence[int], Path, Say], object]
    #: With 20, seeds 1 to 20 share one cluster, which saves most of the time that each of them would take.
    seeds_per_cluster: int = 1
    #: The variables of make that a replay needs in addition to the seed.
    variables: str = ""

    def main(self, seed: int, count: int, processes: int = 0) -> None:
        """Run ``count`` seeds, and exit if one fails.

        If ``processes`` is not 0, each cluster is run by a new process, and that many run at a time.
        """
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        grouped = itertools.groupby(range(seed, seed + count), self.cluster_of)
        clusters = [list(seeds) for _, seeds in grouped]
        with ThreadPoolExecutor(processes or 1) as pool:
            apart = partial(pool.map, partial(in_own_process, self._passes))
            results = apart(clusters) if processes else map(self._passes, clusters)
            failed = [each for each, is_ok in zip(clusters, results, strict=True) if not is_ok]
        click.echo(f"{count - sum(map(len, failed))} of {count} seeds passed")
        if failed:
            replay = f"make suite NAME={self.target} SEED={failed[0][0]} COUNT={len(failed[0])} {self.variables}"
            raise SystemExit(f"failed: {list(itertools.chain(*failed))}; replay with: {replay}")

    def cluster_of(self, seed: int) -> int:
        return (seed - 1) // self.seeds_per_cluster

    def _passes(self, seeds: list[int]) -> bool:
        directory = Path(tempfile.mkdtemp(prefix=f"zetcd-{self.target}-{seeds[0]}-"))
        name = f"seeds {seeds[0]} to {seeds[-1]}" if seeds[1:] else f"seed {seeds[0]}"
        began = time.monotonic()

        def say(text: str) -> None:
            click.echo(f"{name}, {time.monotonic() - began:3.0f} s: {text}")

        try:
            self.run(seeds, directory, say)
        except pytest.skip.Exception as reason:
            shutil.rmtree(directory)
            say(str(reason))
            raise SystemExit(_COULD_NOT_RUN) from None
        except Exception:  # noqa: BLE001 - a seed that breaks has failed, and the next one follows
            say(f"FAILED; its files are in {directory}\n{traceback.format_exc()}")
            return False
        finally:
            remove_orphans(abandoned=directory)
        say("passed")
        shutil.rmtree(directory)
        return True
