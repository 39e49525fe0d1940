"""Defines the ``zetcd backup`` command group."""

from __future__ import annotations

import click

from zetcd.commands.backup import archiving, checking, folders, restoring
from zetcd.commands.output import prepare_streams


@click.group(
    name="backup",
    commands=[*archiving.COMMANDS, *checking.COMMANDS, *folders.COMMANDS, *restoring.COMMANDS],
)
def backup_group() -> None:
    """Archive a member's log and restore from the archive.

    You can restore to any revision, or to any point in time with one-second precision.

    An archive can be stored in a directory or an object store, for example /backups/prod, file:///backups/prod,
    s3://bucket/prod, gs://… or az://….
    """
    prepare_streams()
