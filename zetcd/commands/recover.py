"""The ``zetcd recover`` and ``zetcd readdress`` commands, which are typed alike on every machine of a cluster."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from zetcd.commands.progress_bars import ProgressBars
from zetcd.commands.setup import DIR_OPTION, on_host
from zetcd.commands.survivor import config_of, default_source
from zetcd.errors import ExitCode, ZetcdError, cause_of

# The modules that read a member's files are imported lazily, because `zetcd --help` loads this module.
if TYPE_CHECKING:
    from zetcd.config import Config
    from zetcd.offline.rejoin import RecoveryChoice


def _hexadecimal(_context: click.Context, _option: click.Parameter, text: str) -> int:
    if not re.fullmatch(r"[0-9a-fA-F]{1,16}", text):
        raise click.BadParameter(f"expected 1 to 16 hexadecimal digits, got {text!r}")
    return int(text, 16)


@click.command("recover")
@click.argument("source", required=False, type=click.Path(path_type=Path, exists=True))
@click.option(
    "--history",
    required=True,
    metavar="ID",
    callback=_hexadecimal,
    help="Id of the history that has lost its quorum.",
)
@click.option(
    "--survivor",
    required=True,
    metavar="ID",
    callback=_hexadecimal,
    help="Id of the member whose data is kept.",
)
@click.option(
    "--min-index",
    required=True,
    type=click.IntRange(1),
    help="Last log entry that the survivor must have.",
)
@click.option(
    "--bump-revision",
    type=click.IntRange(1, 10**15),
    help="Amount by which to increase the revision. Default: one billion.",
)
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    help="Path to the write-ahead log directory, if it is outside the data directory.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
def recover_command(  # noqa: PLR0913 - one for each option
    *,
    source: Path | None,
    history: int,
    survivor: int,
    min_index: int,
    bump_revision: int | None,
    wal_dir: str | None,
    yes: bool,
) -> None:
    """Recover a cluster from one member's data.

    zetcd survivor prints this command. Stop all members, run the same command on every machine, and start the members.
    The survivor keeps its data. The other members move their data aside, and get the survivor's when they start.
    Nothing is deleted. SOURCE is a configuration file or a data directory, with the same default as for zetcd survivor.
    """
    from zetcd.offline.rejoin import RecoveryChoice  # noqa: PLC0415

    try:
        config = config_of(source or default_source(), wal_dir)
        _recover(
            config, RecoveryChoice(history, survivor, min_index), bump_revision, is_confirmed=yes
        )
    except (ZetcdError, OSError) as error:
        click.echo(f"Error: {cause_of(error)}", err=True)
        sys.exit((isinstance(error, ZetcdError) and error.exit_code) or ExitCode.FAILED)


def _recover(
    config: Config, choice: RecoveryChoice, bump: int | None, *, is_confirmed: bool
) -> None:
    from zetcd.offline.check.member_lock import MemberPaths  # noqa: PLC0415
    from zetcd.offline.lone_member import BUMP_REVISION, force_single_member  # noqa: PLC0415
    from zetcd.offline.rejoin import RecoveryTask, move_data_aside, task_of  # noqa: PLC0415

    paths, bump = MemberPaths.of_config(config), bump or BUMP_REVISION
    with ProgressBars() as bars:
        task, end = task_of(config, choice, bars.record)
    if task is RecoveryTask.NOTHING:
        click.echo("This command has already been run for this member. No changes were made.")
        return
    click.echo(
        f"The cluster will continue from the data of member {choice.survivor:x}.\n"
        "All writes that it lacks will be lost, even if they were acknowledged. If there is an archive, "
        'it may have them. See "Open the archive" in: zetcd manual backups\n'
        f"The revision will increase by {bump}, so clients with watches will list their keys again."
    )
    if task is RecoveryTask.SURVIVE:
        click.echo(
            f"This member is the survivor, and keeps its data, which ends at index {end.index}."
        )
    else:
        has = f", which ends at index {end.index}," if end.index else ""
        click.echo(f"This member's data{has} will be moved aside. It will rejoin with a new id.")
    if not is_confirmed:
        click.confirm("Continue?", abort=True)
    if task is RecoveryTask.SURVIVE:
        with ProgressBars() as bars:
            force_single_member(paths, bump, choice.min_index, bars.record, adds_successors=True)
        click.echo("Done. Start this member before the others.")
    else:
        kept = " and ".join(map(str, move_data_aside(paths)))
        click.echo(f"Done. The old data is in {kept}. Start this member after the survivor.")


@click.command("readdress")
@click.argument("addresses", nargs=-1, required=True, metavar="NAME=ADDRESS...")
@DIR_OPTION
def readdress_command(addresses: tuple[str, ...], directory: Path | None) -> None:
    """Tell this member the new addresses of all members.

    Run the same command on every machine. It updates the configuration and the certificates, and restarts the member.
    The cluster serves again once a majority of its members have been updated, and no data is lost. ADDRESS is a host
    name or an IP address. For a member whose ports differ from this member's, specify its whole peer URL.
    """
    with on_host(directory) as host, host.locked():
        from zetcd.setup.readdress import readdress  # noqa: PLC0415

        readdress(host, addresses)
