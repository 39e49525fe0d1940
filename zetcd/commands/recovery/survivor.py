"""The ``zetcd survivor`` command, which reports how much data each member can recover.

It gives no advice, because it does not read the archive. ``zetcd recover`` does, and accepts its reports.
"""

import sys
from pathlib import Path
from typing import Final

import click
import msgspec

from zetcd.commands.json_option import json_option
from zetcd.commands.progress_bars import ProgressBars
from zetcd.commands.recovery.sources import (
    default_source,
    format_table,
    member_row,
    plan_command,
    read_source,
)
from zetcd.common.presence import is_dir
from zetcd.errors import ExitCode, ZetcdError, cause_of
from zetcd.messages.request_text import printable
lazy from zetcd.offline.candidates import merge_candidates

_COLUMNS: Final = ("MEMBER", "STATE", "LAST ENTRY", "TERM", "RECOVERED FROM")


@click.command("survivor")
@click.argument("sources", nargs=-1, type=click.Path(path_type=Path, exists=True))
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    help="Path to the write-ahead log directory, if it is outside the data directory.",
)
@json_option("Print the report as JSON.")
def survivor_command(sources: tuple[Path, ...], wal_dir: str | None, *, is_json: bool) -> None:
    """Report how much data each member can recover, the best one first. To get a plan, run zetcd recover.

    This command changes nothing, and works even if the member cannot start. With -w json, it writes the report that
    zetcd recover reads on another machine. SOURCES are configuration files, data directories and such reports. They
    default to ./default.zetcd, /etc/zetcd/config.toml or the only running member. A running member also reports on the
    members that it can reach. The exit code is 1 if the cluster has a quorum, or if no member can be named the best.
    """
    command = plan_command(sources, wal_dir)
    try:
        sources = sources or (default_source(),)
        if wal_dir is not None and sum(is_dir(each) for each in sources) != 1:
            raise click.UsageError(
                "--wal-dir requires SOURCES to include exactly one data directory"
            )
        with ProgressBars() as bars:
            found = merge_candidates([read_source(each, wal_dir, bars) for each in sources])
    except (ZetcdError, OSError) as error:
        click.echo(f"Error: {cause_of(error)}", err=True)
        sys.exit((isinstance(error, ZetcdError) and error.exit_code) or ExitCode.FAILED)
    if is_json:
        click.echo(msgspec.json.format(msgspec.json.encode(found), indent=2))
    else:
        lines = (
            *format_table([_COLUMNS, *map(member_row, found.members)]),
            "",
            *(["The cluster still has a quorum."] if found.has_quorum else []),
            "To compare these copies with the archive and get a plan, run:",
            f"    {command}",
        )
        click.echo("\n".join(map(printable, lines)))
    sys.exit(ExitCode.OK if found.survivor else ExitCode.FAILED)
