"""Defines `zetcd bench`. The modules that run a member are imported only once the environment has been cleared."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

import click

from zetcd.commands.json_option import json_option
lazy from zetcd.commands.bench.running import Plan, run_bench

_SECONDS_MIN, _SECONDS_MAX = 0.1, 60.0
_DELAY_MS_MAX: Final = 1_000
#: The variables that could configure a temporary member, or point it to a real member's files.
_IGNORED_VARIABLES: Final = ("ETCD", "ZETCD", "RUNTIME_DIRECTORY", "NOTIFY_SOCKET")


def _delays(_context: click.Context, _option: click.Parameter, text: str | None) -> list[int]:
    words = [] if text is None else [each.strip() for each in text.split(",")]
    allowed = {str(each) for each in range(1, _DELAY_MS_MAX + 1)}
    if wrong := [each for each in words if each not in allowed]:
        raise click.BadParameter(
            f"{wrong[0]!r} is not a number of milliseconds from 1 to {_DELAY_MS_MAX}; write a list such as 10,100"
        )
    return sorted(set(map(int, words)))


def _seconds(_context: click.Context, _option: click.Parameter, seconds: float) -> float:
    # click's FloatRange accepts nan.
    if not _SECONDS_MIN <= seconds <= _SECONDS_MAX:
        raise click.BadParameter(f"{seconds:g} is not from {_SECONDS_MIN:g} to {_SECONDS_MAX:g}")
    return seconds


@click.command("bench", short_help="Measure whether zetcd helps on a disk.")
@click.argument(
    "directory", type=click.Path(exists=True, file_okay=False, writable=True, path_type=Path)
)
@click.option(
    "--etcd",
    metavar="PROGRAM",
    help="The etcd program to compare with. Default: etcd, if it is on the path.",
)
@click.option(
    "--delays",
    metavar="MS,...",
    callback=_delays,
    help="Also measure zetcd with these numbers of milliseconds added to each sync, such as 10,100.",
)
@click.option(
    "--seconds", default=8.0, show_default=True, callback=_seconds, help="Duration of each load."
)
@click.option(
    "--beside-members",
    is_flag=True,
    help="Run even if a member uses the same disk. The load slows that member down.",
)
@json_option("Print the results as JSON.")
def bench_command(
    directory: Path,
    *,
    etcd: str | None,
    delays: list[int],
    seconds: float,
    beside_members: bool,
    is_json: bool,
) -> None:
    """Measure whether zetcd helps on the disk that holds DIRECTORY, in about a minute.

    This command measures the disk's fsync latency, and then puts from one client and from 100 clients on a temporary
    member. If etcd is available, it gets the same load. A sync of a second or more counts as a stall. The command never
    contacts an existing cluster, ignores all ETCD and ZETCD variables, and removes its files afterward.
    """
    for name in [each for each in os.environ if each.startswith(_IGNORED_VARIABLES)]:
        del os.environ[name]
    run_bench(Plan(directory.resolve(), etcd, delays, seconds, beside_members), is_json=is_json)
