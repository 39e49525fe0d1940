"""The ``zetcd recover`` and ``zetcd readdress`` commands, which are typed alike on every machine of a cluster."""

from __future__ import annotations

import re
import sys
from contextlib import suppress
from pathlib import Path

import click

from zetcd.commands.progress_bars import ProgressBars
from zetcd.commands.recovery.options import OLD_LEASES_OPTION, recovery_from, recovery_options
from zetcd.commands.recovery.sources import config_of, default_source
from zetcd.commands.setup import DIR_OPTION, on_host
from zetcd.common.revisions import Recovery
from zetcd.config.urls import PEER_SCHEMES, parse_url
from zetcd.errors import ExitCode, ZetcdError, cause_of
from zetcd.messages.request_text import printable
lazy from zetcd.backup.choice import request_take_over
lazy from zetcd.commands.recovery.plan import show_plan
lazy from zetcd.common.presence import exists
lazy from zetcd.config import Config
lazy from zetcd.core.archive.hold import HOLD_NAME
lazy from zetcd.offline.check.member_lock import MemberPaths
lazy from zetcd.offline.lone_member import force_single_member
lazy from zetcd.offline.rejoin import RecoveryChoice, RecoveryTask, move_data_aside, task_of
lazy from zetcd.setup.readdress import readdress


def _hexadecimal(_context: click.Context, _option: click.Parameter, text: str | None) -> int | None:
    if text is None:
        return None
    if not re.fullmatch(r"[0-9a-fA-F]{1,16}", text):
        raise click.BadParameter(f"expected 1 to 16 hexadecimal digits, got {text!r}")
    return int(text, 16)


def _moves(
    _context: click.Context, _option: click.Parameter, texts: tuple[str, ...]
) -> tuple[tuple[int, tuple[str, ...]], ...]:
    moved: dict[int, tuple[str, ...]] = {}
    for text in texts:
        member, _, listed = text.partition("=")
        urls, taken = tuple(listed.split(",")), {url for each in moved.values() for url in each}
        with suppress(ValueError):
            is_usable = not any(parse_url(e, PEER_SCHEMES).is_any_host or e in taken for e in urls)
            if is_usable and int(member, 16) not in moved:
                moved[int(member, 16)] = urls
                continue
        raise click.BadParameter(
            f"expected ID=PEER-URLS, with each id and each URL used once, got {text!r}"
        )
    return tuple(moved.items())


@click.command("recover")
@click.argument("source", required=False, type=click.Path(path_type=Path, exists=True))
@click.argument("others", nargs=-1, type=click.Path(path_type=Path, exists=True))
@click.option(
    "--keep",
    metavar="COPY",
    help="Print the plan that continues from this member or archive folder.",
)
@click.option(
    "--archive",
    metavar="URL",
    help="Archive to compare. Default: the one that init or join recorded.",
)
@click.option(
    "--history",
    metavar="ID",
    callback=_hexadecimal,
    help="Id of the history that has lost its quorum.",
)
@click.option(
    "--survivor",
    metavar="ID",
    callback=_hexadecimal,
    help="Id of the member whose data is kept.",
)
@click.option(
    "--min-index",
    type=click.IntRange(1),
    help="Last log entry that the survivor must have.",
)
@recovery_options
@OLD_LEASES_OPTION
@click.option(
    "--moved", multiple=True, metavar="ID=URLS", callback=_moves, help="New peer URLs of a member."
)
@click.option(
    "--accept-loss",
    is_flag=True,
    help="Proceed even if this member has committed entries after --min-index.",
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
    others: tuple[Path, ...],
    keep: str | None,
    archive: str | None,
    history: int | None,
    survivor: int | None,
    min_index: int | None,
    moved: tuple[tuple[int, tuple[str, ...]], ...],
    accept_loss: bool,
    bump_revision: int | None,
    above_revision: int,
    accept_old_leases: bool,
    wal_dir: str | None,
    yes: bool,
) -> None:
    """Plan the recovery of a cluster, or carry out a step of the plan.

    Without options, this command changes nothing. It compares the members' data with the archive, and prints a plan
    and what it loses. The exit code is 1 if it withholds a plan or needs your choice. SOURCE is a configuration file
    or a data directory. It defaults to ./default.zetcd, /etc/zetcd/config.toml or the only running member. OTHERS are
    those of other members, or their reports from zetcd survivor -w json.

    With --history, --survivor and --min-index, which the plan fills in, it prepares a stopped member. The survivor
    keeps its data. The other members move theirs aside, and get the survivor's when they start. Nothing is deleted.
    """
    try:
        if {history, survivor, min_index, bump_revision} == {None} and not (
            moved or accept_loss or yes or above_revision or accept_old_leases
        ):
            sys.exit(show_plan([source, *others] if source else [], wal_dir, archive, keep))
        if history is None or survivor is None or min_index is None or others or keep or archive:
            raise click.UsageError(
                "to change a member, pass --history, --survivor and --min-index, and neither --keep, --archive nor "
                "a second source. To print a plan, run zetcd recover without options"
            )
        choice = RecoveryChoice(history, survivor, min_index, moved, accept_loss)
        recovery = recovery_from(
            bump_revision, above_revision, accepts_old_leases=accept_old_leases
        )
        _recover(config_of(source or default_source(), wal_dir), choice, recovery, is_confirmed=yes)
    except (ZetcdError, OSError) as error:
        click.echo(f"Error: {cause_of(error)}", err=True)
        sys.exit((isinstance(error, ZetcdError) and error.exit_code) or ExitCode.FAILED)


def _recover(
    config: Config, choice: RecoveryChoice, recovery: Recovery, *, is_confirmed: bool
) -> None:
    paths = MemberPaths.of_config(config)
    with ProgressBars() as bars:
        task, end = task_of(config, choice, bars.record)
    if task is RecoveryTask.NOTHING:
        click.echo("This command has already been run for this member. No changes were made.")
        return
    click.echo(
        f"The cluster will continue from the data of member {choice.survivor:x}.\n"
        "All writes that it lacks will be lost, even if they were acknowledged. If there is an archive, "
        'it may have them. See "Open the archive" in: zetcd manual backups'
    )
    if not recovery.is_move:
        click.echo(
            "The revision will jump, so watchers will list their keys again, and all leases will expire. If no "
            "write was lost, --bump-revision 0 keeps revisions, history and leases."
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
            forced = force_single_member(
                paths,
                recovery,
                choice.min_index,
                bars.record,
                adds_successors=True,
                moved=dict(choice.moved),
            )
        # On a full disk, the recovery goes on, and the verdict asks for the choice.
        with suppress(OSError):
            if exists(paths.wal_dir / HOLD_NAME):
                request_take_over(paths.wal_dir)
        for note in forced.notes:
            click.echo(f"Note: {note}", err=True)
        for each in forced.succeeded:
            click.echo(printable(f"{each.name} must rejoin at {','.join(each.peer_urls)}."))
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
        readdress(host, addresses)
