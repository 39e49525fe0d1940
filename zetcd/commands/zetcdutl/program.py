"""The ``zetcdutl`` entry point. Extends `zetcd.commands.zetcdutl` with a ``restore`` command for archives."""

from __future__ import annotations

import click

from zetcd.commands.backup.restoring import restore_command
from zetcd.commands.flag_commands import FlagCommand
from zetcd.commands.zetcdutl import main as utl
from zetcd.runtime.processes.core_files import forbid_core_files
from zetcd.runtime.processes.stop_signals import exit_on_sigterm

utl.add(
    FlagCommand(
        "restore",
        params=[
            click.Argument(["url"]),
            *(each for each in restore_command.params if each.name != "url"),
        ],
        callback=restore_command.callback,
        help="Create a data directory from the archive at URL. This is equivalent to zetcd backup restore.",
    )
)


def main() -> None:
    """Run zetcdutl with the arguments in ``sys.argv``."""
    exit_on_sigterm()
    forbid_core_files()
    utl.main()


if __name__ == "__main__":
    main()
