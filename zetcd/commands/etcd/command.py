"""Defines the `zetcd etcd` subcommand, whose implementation is imported lazily."""

from __future__ import annotations

import os

import click

from zetcd.commands.lean_start import collector_paused, import_now, import_structlog_without_rich
lazy from zetcd.commands.etcd.running import run_as_etcd


class _RawArgsCommand(click.Command):
    """A command that parses its own arguments, because etcd's flags follow Go's syntax rather than click's."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Pass all arguments through unparsed."""
        ctx.params["arguments"] = tuple(args)
        return []


@click.command(
    "etcd", cls=_RawArgsCommand, add_help_option=False, short_help="Run a node using etcd's flags."
)
def etcd_command(arguments: tuple[str, ...]) -> None:
    """Run a node using etcd's configuration options.

    The node accepts etcd's flags, environment variables or YAML configuration file, and runs until it receives SIGTERM
    or SIGINT.
    """
    with collector_paused():
        import_structlog_without_rich()
        import_now(run_as_etcd)
    run_as_etcd(arguments, os.environ)
