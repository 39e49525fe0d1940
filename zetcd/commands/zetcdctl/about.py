"""Commands that describe zetcdctl itself: version, help, options and completion."""

from __future__ import annotations

import sys
from typing import Final

import click
lazy from click.shell_completion import get_completion_class

from zetcd import __version__
from zetcd.commands.zetcdctl.cli import command, emit, global_options
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.common.version import API_MINOR

_SHELLS: Final = ("bash", "zsh", "fish")


@command("version", short_help="Prints the version")
def version() -> None:
    """Print the zetcdctl version and the API version."""
    emit(f"zetcdctl version: {__version__}\nAPI version: {API_MINOR}\n".encode())


@command("options", short_help="Lists the global flags")
@click.pass_context
def options(context: click.Context) -> None:
    """List the global flags, which apply to all commands."""
    formatter = context.make_formatter()
    rows = [
        (record[0], f"{record[1]}")
        for option in global_options(with_environment=True)
        for record in (option.get_help_record(context),)
        if record is not None
    ]
    formatter.write("The following options can be passed to any command:\n\n")
    formatter.write_dl(rows)
    emit(formatter.getvalue().encode())


@command("help", short_help="Help about any command")
@click.argument("arguments", nargs=-1, metavar="[COMMAND ...]")
@click.pass_context
def show_help(context: click.Context, arguments: tuple[str, ...]) -> None:
    """Show help for a command.

    If no command is specified, all available commands are listed.
    """
    shown = context.find_root()
    for name in arguments:
        group = shown.command
        found = group.full_name(shown, name) if isinstance(group, CtlGroup) else None
        below = group.get_command(shown, found) if isinstance(group, CtlGroup) and found else None
        if below is None:
            if shown.parent is None:
                sys.stderr.write(f"Unknown help topic {' '.join(arguments)!r}\n")
            break
        shown = click.Context(below, parent=shown, info_name=found)
    emit(f"{shown.get_help()}\n".encode())


@command("completion", short_help="Generates a shell completion script")
@click.argument("arguments", nargs=-1, metavar="SHELL")
def completion(arguments: tuple[str, ...]) -> None:
    """Print the completion script for bash, zsh or fish.

    To enable completion, source the script in your shell.
    """
    if len(arguments) != 1:
        raise bad_arguments(
            f"completion command requires exactly one argument, which must be one of: {', '.join(_SHELLS)}"
        )
    shell = arguments[0]
    found = get_completion_class(shell) if shell in _SHELLS else None
    if found is None:
        raise CtlError(f"completion for {shell} is not implemented yet")
    context = click.get_current_context().find_root()
    emit(found(context.command, {}, "zetcdctl", "_ZETCDCTL_COMPLETE").source().encode() + b"\n")
