"""Implements the ``zetcd check`` command, including its progress display, output formats and exit codes."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Final

import click
lazy import msgspec
lazy from rich.console import Console
lazy from rich.markup import escape
lazy from rich.table import Table

from zetcd.commands.json_option import json_option
from zetcd.commands.progress_bars import ProgressBars
from zetcd.errors import ConfigError, DataDirMismatch, DiskFailed, ExitCode, MissingEncryptionKey
lazy from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
lazy from zetcd.config import load_config
lazy from zetcd.offline.check.check import CheckOptions, check_member
lazy from zetcd.offline.check.member_lock import MemberPaths
lazy from zetcd.offline.check.report import CheckReport, CheckResult

_FILE: Final = click.Path(path_type=Path, dir_okay=False)
_DIRECTORY: Final = click.Path(path_type=Path, file_okay=False)
_STYLES: Final = {"ok": "green", "corrupt": "bold red", "skipped": "yellow"}


@click.command(name="check")
@click.argument("config_file", required=False, type=_FILE)
@click.option(
    "--data-dir", type=_DIRECTORY, help="Data directory to check. Use this instead of CONFIG_FILE."
)
@json_option("Print the report as a JSON object.")
@click.option(
    "--from",
    "base",
    default="newest",
    show_default=True,
    type=click.Choice(["newest", "oldest"]),
    help="Checkpoint to replay the log from. Starting from the oldest checkpoint takes longer, but can "
    "detect more corruption.",
)
@click.option("--scratch", type=_DIRECTORY, help="Directory in which to create temporary stores.")
def check_command(
    config_file: Path | None,
    data_dir: Path | None,
    base: str,
    scratch: Path | None,
    *,
    is_json: bool,
) -> None:
    """Verify a stopped member's log, checkpoints and store.

    This command also checks that the log, checkpoints and store are consistent with each other. It does not modify any
    data. The exit code is 0 if all checks pass, 1 if something could not be checked, 4 if corruption is found, and 7 if
    the member is still running.
    """
    paths = _paths(config_file, data_dir)
    prefers_oldest = base == "oldest"
    try:
        with ProgressBars() as shown:
            options = CheckOptions(
                prefers_oldest=prefers_oldest, scratch=scratch, progress=shown.record
            )
            report = check_member(paths, options)
    except (DataDirMismatch, MissingEncryptionKey) as error:
        click.echo(f"cannot run the check: {error.detail}", err=True)
        sys.exit(error.exit_code)
    except (OSError, DiskFailed) as error:
        click.echo(f"cannot run the check: {error}", err=True)
        sys.exit(ExitCode.FAILED)
    if is_json:
        click.echo(to_json(report))
    else:
        _print(report)
    sys.exit(exit_code_of_report(report))


def exit_code_of_report(report: CheckReport) -> ExitCode:
    """Return the exit code for a report. The code is 0 only if every check ran and passed."""
    if report.verdict is CheckResult.CORRUPT:
        return ExitCode.CORRUPTION
    return ExitCode.OK if report.verdict is CheckResult.OK else ExitCode.FAILED


def to_json(report: CheckReport) -> str:
    """Format the report as a JSON object."""
    return msgspec.json.format(msgspec.json.encode(report), indent=2).decode()


def report_table(report: CheckReport) -> Table:
    """Return the report as a human-readable table."""
    title = f"{report.data_dir}  member {report.member_id or 'unknown'}  {report.verdict.value}"
    table = Table(title=escape(title), title_justify="left")
    table.add_column("part", no_wrap=True)
    table.add_column("verdict")
    table.add_column("found", overflow="fold")
    for part in report.parts:
        verdict = part.verdict.value
        found = "\n".join([part.summary, *(f"  {each}" for each in part.differences)])
        style = _STYLES[verdict]
        table.add_row(part.name, f"[{style}]{verdict}[/]", escape(found))
    return table


def _print(report: CheckReport) -> None:
    # Use a fixed width when the output is piped, so that the findings are not truncated.
    console = Console(width=None if sys.stdout.isatty() else 160)
    console.print(report_table(report))


def _paths(config_file: Path | None, data_dir: Path | None) -> MemberPaths:
    if config_file is not None and data_dir is not None:
        raise click.UsageError("CONFIG_FILE and --data-dir cannot be used together")
    if data_dir is not None:
        return MemberPaths.of_data_dir(data_dir)
    try:
        config = load_config(config_file, checks_place=True)
        if config.encryption_key_file:
            os.environ[KEY_FILE_VARIABLE] = config.encryption_key_file
        return MemberPaths.of_config(config)
    except ConfigError as error:
        click.echo(str(error), err=True)
        sys.exit(ExitCode.CONFIG)
