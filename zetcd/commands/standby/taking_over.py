"""The ``zetcd standby cutover`` and ``zetcd standby promote`` commands."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from zetcd.commands.backup.options import FILE, refusing
from zetcd.commands.standby.options import with_source

if TYPE_CHECKING:
    from zetcd.config import Config
    from zetcd.standby.source import SourceOptions


@contextmanager
def _explaining() -> Iterator[None]:
    from zetcd.standby.command import NotDone  # noqa: PLC0415 - `zetcd --help` must answer at once

    try:
        yield
    except NotDone as error:
        raise click.ClickException(str(error)) from None


@click.command("cutover")
@with_source
@click.option(
    "--check",
    is_flag=True,
    help="List any problems that would prevent a cutover, without making changes.",
)
def cutover_command(config: Config, source: SourceOptions, *, check: bool) -> None:
    """Switch over to the standby without losing any writes.

    Clients are paused for less than 2 seconds. If the cutover cannot finish in that time, it is aborted and the source
    cluster resumes serving requests. After a cutover, an etcd source remains fenced, while a zetcd source becomes the
    new standby.

    Run this command on the host of one standby member. It is safe to kill and rerun at any point. The exit code is 0
    once this cluster is the primary, and 1 if it is not the primary or its data differs from the source's.
    """
    from zetcd.commands.standby.etcd_process import etcd_behind  # noqa: PLC0415
    from zetcd.standby.takeover import Cutover  # noqa: PLC0415

    edited_at = click.get_current_context().params["config_file"].stat().st_mtime
    with (
        _explaining(),
        closing(Cutover(config, source, click.echo, etcd_behind(config), edited_at)) as cutover,
    ):
        if check:
            cutover.check()
        else:
            cutover.run()


@click.command("promote")
@click.argument("config_file", type=FILE)
@click.option(
    "--lose-writes",
    is_flag=True,
    help="Confirm the promotion. Without this flag, the command only shows what could be lost.",
)
@click.option(
    "--rehearsal",
    is_flag=True,
    help="Never stop the source cluster, even if it is unreachable at the time of the promotion.",
)
def promote_command(config_file: Path, *, lose_writes: bool, rehearsal: bool) -> None:
    """Promote a standby to primary after losing the source.

    Any writes that the standby has not received are lost. All watchers must relist their keys, and all leases expire.
    If the lost source is a zetcd cluster and later comes back online, the replicators stop it. A source that is still
    reachable at the time of the promotion is never stopped. You can also use this command to unblock a primary whose
    standby was lost during a cutover.
    """
    from zetcd.config import load_config  # noqa: PLC0415
    from zetcd.standby.promotion import promote  # noqa: PLC0415

    with refusing(), _explaining():
        promote(
            load_config(config_file), click.echo, loses_writes=lose_writes, is_rehearsal=rehearsal
        )
