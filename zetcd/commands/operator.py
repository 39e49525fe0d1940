"""The ``zetcd operator`` command."""

from __future__ import annotations

import sys

import click

from zetcd.commands.lean_start import import_now
from zetcd.common.extras import install_command
from zetcd.errors import ExitCode
lazy from zetcd.config.rules import parse_time
lazy from zetcd.operator.effects.loop import run
lazy from zetcd.operator.world import Timeouts


def _seconds(_context: click.Context, _option: click.Parameter, text: str) -> float:
    try:
        seconds = parse_time(text)
    except ValueError:
        seconds = 0
    if seconds < 1:
        raise click.BadParameter(
            f"{text!r}: expected a duration of at least 1s, such as 30s or 10m"
        )
    return seconds


@click.command("operator", context_settings={"show_default": True})
@click.option(
    "--namespace",
    default="",
    help="Only manage clusters in this namespace. Default: all namespaces.",
)
@click.option(
    "--image-repository",
    default="localhost/zetcd",
    help="Image repository to use when a cluster spec sets a version but no image.",
)
@click.option(
    "--settle",
    default="30s",
    callback=_seconds,
    metavar="DURATION",
    help="Before restarting or removing a member, wait until all other members have been ready for at least "
    "this long.",
)
@click.option(
    "--patience",
    default="10m",
    callback=_seconds,
    metavar="DURATION",
    help="How long to wait for a member to start before replacing it.",
)
@click.option(
    "--overlap",
    default="24h",
    callback=_seconds,
    metavar="DURATION",
    help="How long clients have to pick up the changes from each step of a certificate authority rotation.",
)
@click.option(
    "--resync",
    default="30s",
    callback=_seconds,
    metavar="DURATION",
    help="How often to check an idle cluster.",
)
def operator_command(namespace: str, image_repository: str, **waits: float) -> None:
    """Run the Kubernetes operator.

    The operator authenticates with its pod's service account if one is available, and uses $KUBECONFIG otherwise. It
    runs until it receives SIGTERM or SIGINT.
    """
    try:
        import_now(run)
    except ModuleNotFoundError as error:
        click.echo(
            f"zetcd operator requires {error.name}; install it with: {install_command('operator')}",
            err=True,
        )
        sys.exit(ExitCode.FAILED)
    sys.exit(run(namespace, image_repository, Timeouts(**waits)))
