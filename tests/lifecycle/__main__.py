"""Implements `make suite NAME=lifecycle`, which runs seeded cluster lifecycles and keeps the files of failed runs."""

from __future__ import annotations

from functools import partial

import click

from tests.lifecycle.run import STEP_COUNT, run_seed
from tests.lifecycle.steps import STEPS
from tests.rig.conditions import Link
from tests.rig.seeds import Suite, seeded
from tests.rig.surroundings import HELP, conditions_of


@seeded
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
    if jobs > 1 and not any(isinstance(each, Link) for each in conditions_of(surroundings)):
        raise click.UsageError(
            "--jobs needs --surroundings with a network: on loopback, ports could collide"
        )
    run = partial(run_seed, count=steps, first=first, surroundings=surroundings)
    variables = f"SURROUNDINGS={surroundings}" if surroundings else ""
    Suite("lifecycle", run, variables=variables).main(seed, count, jobs if surroundings else 0)


if __name__ == "__main__":
    main()
