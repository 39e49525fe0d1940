"""The ``zetcd standby cutover`` and ``zetcd standby promote`` commands."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import click

from zetcd.commands.backup.options import FILE, exit_on_error
from zetcd.commands.flag_commands import GoRange
from zetcd.commands.recovery.options import ABOVE_OPTION, recovery_from
from zetcd.commands.standby.options import with_source
from zetcd.common.revisions import DEFAULT_BUMP
lazy from zetcd.commands.standby.etcd_process import etcd_behind
lazy from zetcd.config import Config, load_config
lazy from zetcd.standby.command import CommandFailed
lazy from zetcd.standby.promotion import promote
lazy from zetcd.standby.source import SourceOptions
lazy from zetcd.standby.takeover import Cutover


@contextmanager
def _report_errors() -> Iterator[None]:
    try:
        yield
    except CommandFailed as error:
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

    Run this command on the host of one standby member. You can safely kill the command at any point and run it again.
    The exit code is 0 once the standby has become the primary. The exit code is 1 if the standby has not become the
    primary, or if its data differs from the source's.
    """
    edited_at = click.get_current_context().params["config_file"].stat().st_mtime
    with (
        _report_errors(),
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
@click.option(
    "--bump-revision",
    type=GoRange(DEFAULT_BUMP, 2**62),
    help="Add this amount, at least one billion, to the revision. By default, the promotion chooses a revision that no "
    "client has seen, which needs more than 32 bits.",
)
@ABOVE_OPTION
def promote_command(
    config_file: Path,
    bump_revision: int | None,
    above_revision: int,
    *,
    lose_writes: bool,
    rehearsal: bool,
) -> None:
    """Promote a standby to primary after losing the source.

    Any writes that the standby has not received will be lost. All watchers must relist their keys, and all leases
    expire. If a lost zetcd source comes back online, the replicators (the zetcd standby run processes) stop it.
    However, they never stop a source that was still reachable when you promoted the standby.

    You can also use this command to unblock a primary whose standby was lost during a cutover.
    """
    with exit_on_error(), _report_errors():
        promote(
            load_config(config_file),
            click.echo,
            loses_writes=lose_writes,
            is_rehearsal=rehearsal,
            recovery=recovery_from(bump_revision, above_revision),
        )
