"""Commands for preparing or canceling a downgrade to the previous release."""

from __future__ import annotations

import sys
import time

import click

from zetcd.commands.zetcdctl.cli import Cli, command, duration, emit
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.status import POLL_SECONDS, survey
from zetcd.health.verdict.downgrade import READY, WAITING
from zetcd.messages.cluster import DowngradeAction, DowngradeRequest, DowngradeResponse
from zetcd.messages.request_text import printable


@click.group("downgrade", cls=CtlGroup, short_help="Downgrade related commands")
def downgrade() -> None:
    """Prepare a downgrade to the previous release of zetcd."""


def _query(cli: Cli, action: DowngradeAction, arguments: tuple[str, ...]) -> DowngradeResponse:
    wanted = 0 if action is DowngradeAction.CANCEL else 1
    if len(arguments) != wanted:
        what = "the target version as its argument" if wanted else "no arguments"
        raise bad_arguments(f"downgrade {action.name.lower()} command requires {what}")
    return cli.client.call(
        DowngradeRequest(action, *arguments), DowngradeResponse, timeout=cli.timeout_of_long_call()
    )


@command("validate", short_help="Checks whether the cluster can be downgraded to the given version")
@click.argument("arguments", nargs=-1, metavar="TARGET_VERSION")
@click.pass_obj
def validate(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Check whether a downgrade is possible.

    This command validates the target version. It makes no changes.
    """
    _query(cli, DowngradeAction.VALIDATE, arguments)
    emit(b"Downgrade validate success\n")


@command(
    "enable",
    short_help="Prepares a downgrade to the given version and waits until the cluster is ready",
)
@click.argument("arguments", nargs=-1, metavar="TARGET_VERSION")
@click.option(
    "--wait",
    type=duration,
    default="10m",
    metavar="DURATION",
    help="how long to wait for all members to be ready (0 returns immediately)",
)
@click.pass_obj
def enable(cli: Cli, arguments: tuple[str, ...], wait: float) -> None:
    """Prepare the cluster for a downgrade.

    Members discard anything that the previous release cannot read. If the command exits before they are ready, run it
    again to resume waiting.
    """
    if not _query(cli, DowngradeAction.ENABLE, arguments).is_enabled:
        emit(b"Nothing to prepare: the cluster writes only formats that the target version reads\n")
    elif wait:
        emit(_wait_until_ready(cli, wait).encode() + b"\n")
    else:
        emit(b"Downgrade enable success; zetcdctl status says when it is ready\n")


def _wait_until_ready(cli: Cli, seconds: float) -> str:
    """Wait until the cluster is ready to downgrade, and return the confirmation message.

    Progress is printed to stderr.
    """
    deadline, said = time.monotonic() + seconds, ""
    while True:
        # Check the verdicts from all members, because the leader may already be running the previous release.
        verdicts = [each.verdict for each in survey(cli) if each.verdict is not None]
        found = {each.code: printable(each.text) for one in verdicts for each in one.findings}
        if READY in found and WAITING not in found:
            return found[READY]
        reason = found.get(WAITING, "No endpoint is reporting a downgrade in progress.")
        if time.monotonic() >= deadline:
            raise CtlError(
                f"{reason} Preparation continues in the background; run this command again to keep waiting"
            )
        if reason != said:
            sys.stderr.write(f"Waiting: {reason}\n")
            said = reason
        time.sleep(POLL_SECONDS)


@command("cancel", short_help="Cancels a downgrade")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def cancel(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Cancel the downgrade and remain on the current release.

    After you cancel, earlier releases will no longer accept the cluster's data.
    """
    _query(cli, DowngradeAction.CANCEL, arguments)
    emit(b"Downgrade cancel success\n")


for _each in (validate, enable, cancel):
    downgrade.add_command(_each)
