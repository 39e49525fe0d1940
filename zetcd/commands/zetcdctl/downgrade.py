"""etcdctl's downgrade commands. They only check the target, because a rollback needs no preparation."""

from __future__ import annotations

import click

from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.messages.cluster import DowngradeAction, DowngradeRequest, DowngradeResponse


@click.group("downgrade", cls=CtlGroup, short_help="Downgrade related commands")
def downgrade() -> None:
    """Check the target of a rollback. A rollback to the previous release of zetcd needs no preparation."""


def _query(cli: Cli, action: DowngradeAction, arguments: tuple[str, ...]) -> None:
    wanted = 0 if action is DowngradeAction.CANCEL else 1
    if len(arguments) != wanted:
        what = "the target version as its argument" if wanted else "no arguments"
        raise bad_arguments(f"downgrade {action.name.lower()} command requires {what}")
    cli.client.call(DowngradeRequest(action, *arguments), DowngradeResponse)


@command("validate", short_help="Checks whether the cluster can be downgraded to the given version")
@click.argument("arguments", nargs=-1, metavar="TARGET_VERSION")
@click.pass_obj
def validate(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Check whether a downgrade is possible.

    This command validates the target version. It makes no changes.
    """
    _query(cli, DowngradeAction.VALIDATE, arguments)
    emit(b"Downgrade validate success\n")


@command("enable", short_help="Confirms that a downgrade to the given version needs no preparation")
@click.argument("arguments", nargs=-1, metavar="TARGET_VERSION")
@click.pass_obj
def enable(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Confirm that a downgrade needs no preparation.

    The target must be the previous release, which reads everything that this one writes. Nothing is changed.
    """
    _query(cli, DowngradeAction.ENABLE, arguments)
    emit(b"Nothing to prepare: the cluster writes only formats that the target version reads\n")


@command("cancel", short_help="Succeeds without changing anything")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def cancel(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Succeed without changing anything, because `downgrade enable` leaves nothing to cancel."""
    _query(cli, DowngradeAction.CANCEL, arguments)
    emit(b"Downgrade cancel success\n")


for _each in (validate, enable, cancel):
    downgrade.add_command(_each)
