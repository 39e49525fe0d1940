"""Defines the commands about an archive's default folder: ``folders``, ``choose`` and ``take-over``."""

from pathlib import Path
from typing import Final

import click
lazy import msgspec

from zetcd.commands.backup.options import (
    CLUSTER,
    DATA_DIR,
    FILE,
    METADATA,
    WAL_DIR,
    WRITE_CHECK,
    ArchiveSource,
    exit_on_error,
    member_config,
)
from zetcd.commands.json_option import json_option
from zetcd.errors import InvalidArgument
lazy from zetcd.backup.catalog import archives_in, exact_name, report_of, select_archives
lazy from zetcd.backup.choice import choose, request_take_over
lazy from zetcd.common.presence import exists
lazy from zetcd.core.archive.choice import FolderReport


@click.command("folders")
@click.argument("url")
@CLUSTER
@json_option("Print the output as one line of JSON.")
@WRITE_CHECK
@click.option(
    "--missing-ok", is_flag=True, help="Treat a directory that does not exist as an empty archive."
)
@click.option(
    "--output",
    default="-",
    type=click.Path(dir_okay=False, allow_dash=True),
    help="Write to this file instead of standard output.",
)
@click.option(
    "--bytes-max",
    type=click.IntRange(1024),
    help="Leave out the least recently changed folders until the JSON fits in this size.",
)
@METADATA
def folders_command(  # noqa: PLR0913 - one for each option
    url: str,
    cluster: str,
    *,
    is_json: bool,
    write_check: bool,
    missing_ok: bool,
    output: str,
    bytes_max: int | None,
    may_ask_metadata: bool,
) -> None:
    """Show the folders at URL that have data, and which one a restore would take.

    The exit code is 0 whenever the archive could be read, even if it is empty or has no default. --cluster narrows the
    decision as it does for a restore, but all folders are listed. No key is needed.
    """
    with exit_on_error():
        there = []
        if not missing_ok or ":/" in url or exists(Path(url)):
            source = ArchiveSource(url, may_ask_metadata=may_ask_metadata)
            there = archives_in(source.checked_store() if write_check else source.store())
        report = report_of(there, cluster)
        report = report.within(bytes_max) if bytes_max else report
        with click.open_file(output, "w") as file:
            click.echo(msgspec.json.encode(report).decode() if is_json else _text_of(report), file)


def _text_of(report: FolderReport) -> str:
    lines = [
        f"{each.name}  revision {each.last_revision or 'unknown'}, {each.last_time or 'time unknown'}"
        for each in report.folders
    ]
    return "\n".join([*lines, f"default: {report.default or 'none'} ({report.reason})"])


@click.command("choose")
@click.argument("url")
@click.argument("cluster", metavar="FOLDER")
@METADATA
def choose_command(url: str, cluster: str, *, may_ask_metadata: bool) -> None:
    """Choose the folder that restores default to.

    FOLDER is a name that zetcd backup folders shows. The choice stands until another folder grows or appears, so first
    stop the archivers of the other clusters. This command does not delete anything.
    """
    with exit_on_error():
        there = archives_in(ArchiveSource(url, may_ask_metadata=may_ask_metadata).store())
        found = select_archives(there, url, cluster)
        if len(found) > 1:
            names = ", ".join(each.name for each in found)
            raise InvalidArgument(f"FOLDER must be one of {names}, not {cluster!r}")
        choose(found[0].archive, (each.archive for each in there))
    click.echo(
        f"Restores now default to {exact_name(found[0].archive)}, until another folder grows or appears."
    )


@click.command("take-over")
@click.argument("config_file", type=FILE, required=False)
@DATA_DIR
@WAL_DIR
def take_over_command(
    config_file: Path | None, data_dir: Path | None, wal_dir: Path | None
) -> None:
    """Make a recovered cluster the default of its archive.

    Run this command on a member after you have restored a snapshot or forced a new cluster, if that cluster replaces
    the archived one. The member's archiver chooses the cluster's folder as soon as it has begun it.
    """
    with exit_on_error():
        request_take_over(Path(member_config(config_file, data_dir, wal_dir).wal_dir))
    click.echo(
        "This member's archiver will make the cluster's new folder the default for restores."
    )


COMMANDS: Final = (folders_command, choose_command, take_over_command)
