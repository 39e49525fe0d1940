"""Implements `make lifecycle`, which runs seeded cluster lifecycles and keeps the files of failed runs."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import click

from bench.systems.network import in_own_process
from tests.lifecycle.run import STEP_COUNT, passes
from tests.lifecycle.steps import STEPS
from tests.surroundings.description import HELP, surroundings_of


@click.command()
@click.option("--seed", default=1, help="The first seed.")
@click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
@click.option(
    "--steps", default=STEP_COUNT, type=click.IntRange(0), help="Steps of each lifecycle."
)
@click.option("--surroundings", default="", help=HELP)
@click.option("--jobs", default=1, type=click.IntRange(1), help="Lifecycles at a time.")
@click.argument("first", nargs=-1, type=click.Choice(list(STEPS)))
def main(
    *, seed: int, count: int, steps: int, surroundings: str, jobs: int, first: tuple[str, ...]
) -> None:
    """Run cluster lifecycle tests.

    Each lifecycle starts with the steps that are given as arguments.
    """
    if surroundings_of(surroundings) is None and jobs > 1:
        raise click.UsageError("--jobs needs --surroundings: on loopback, ports could collide")
    seeds = range(seed, seed + count)
    run = partial(passes, steps=steps, first=first, surroundings=surroundings)
    with ThreadPoolExecutor(jobs) as pool:
        results = pool.map(partial(in_own_process, run), seeds) if surroundings else map(run, seeds)
        failed = [each for each, has_passed in zip(seeds, results, strict=True) if not has_passed]
    click.echo(f"{count - len(failed)} of {count} seeds passed")
    if failed:
        replay = f"SEED={failed[0]}" + (f" SURROUNDINGS={surroundings}" if surroundings else "")
        raise SystemExit(f"failed: {failed}; replay one with: make lifecycle {replay}")


if __name__ == "__main__":
    main()
