"""`make lifecycle`: runs lifecycles of clusters from seeds, and keeps the files of those that fail."""

from __future__ import annotations

import shutil
import tempfile
import time
import traceback
from pathlib import Path

import click

from tests.lifecycle.run import STEP_COUNT, run_lifecycle
from tests.lifecycle.steps import STEPS


@click.command()
@click.option("--seed", default=1, help="The first seed.")
@click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
@click.option(
    "--steps", default=STEP_COUNT, type=click.IntRange(0), help="Steps of each lifecycle."
)
@click.argument("first", nargs=-1, type=click.Choice(list(STEPS)))
def main(seed: int, count: int, steps: int, first: tuple[str, ...]) -> None:
    """Run lifecycles of clusters. Each begins with the steps that are named."""
    failed = [each for each in range(seed, seed + count) if not _passes(each, steps, first)]
    click.echo(f"{count - len(failed)} of {count} seeds passed")
    if failed:
        raise SystemExit(f"failed: {failed}; replay one with: make lifecycle SEED={failed[0]}")


def _passes(seed: int, steps: int, first: tuple[str, ...]) -> bool:
    directory = Path(tempfile.mkdtemp(prefix=f"zetcd-lifecycle-{seed}-"))
    began = time.monotonic()
    click.echo(f"seed {seed}:", nl=False)
    try:
        run_lifecycle(seed, directory, lambda text: click.echo(f" {text},", nl=False), steps, first)
    except Exception:  # noqa: BLE001 - a lifecycle that breaks has failed, and the next one follows
        click.echo(f" FAILED; its files are in {directory}\n{traceback.format_exc()}")
        return False
    click.echo(f" passed in {time.monotonic() - began:.0f} s")
    shutil.rmtree(directory)
    return True


if __name__ == "__main__":
    main()
