"""The ``snapshot save`` command."""

from __future__ import annotations

import os
import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import BinaryIO

import click

from zetcd.client import Client, UnconfirmedSnapshot
from zetcd.commands.etcd_image import warn_if_outside_volume
from zetcd.commands.progress_bars import show_progress
from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.common.go_text import os_error_text
from zetcd.common.partial_file import PartialFile
from zetcd.errors import ZetcdError


@click.group("snapshot", cls=CtlGroup, short_help="Manages etcd node snapshots")
def snapshot() -> None:
    """Save a member's store as an etcd snapshot file.

    The file can be restored with zetcdutl or etcdutl.
    """


@command("save", short_help="Saves a snapshot of a member's store to a file")
@click.argument("arguments", nargs=-1)
@click.option(
    "--allow-unconfirmed",
    is_flag=True,
    help="save FILE even if no quorum confirms that the member is up to date",
)
@click.pass_obj
def save(cli: Cli, arguments: tuple[str, ...], *, allow_unconfirmed: bool) -> None:
    """Save a snapshot of a member's store to FILE.

    The member first catches up with its cluster. If it cannot, the command writes FILE.unconfirmed and fails.
    FILE does not appear until the entire snapshot has been written to disk. The snapshot is never encrypted.
    """
    cli.check()
    if len(arguments) != 1:
        raise bad_arguments("snapshot save expects one argument <filename>")
    # A snapshot must come from the member that was asked for.
    cli.profile.pop("members", None)
    if len(cli.endpoints) != 1:
        raise CtlError("snapshot must be requested to one selected node, not multiple")
    path = Path(arguments[0])
    if not path.name:
        raise CtlError(f"{arguments[0]!r} is not a file name", Exit.INTERRUPTED)
    try:
        partial = PartialFile(path)
    except OSError as error:
        reason = os_error_text(error, "open")
        raise CtlError(f"could not open {path}.part ({reason})", Exit.INTERRUPTED) from None
    try:
        with closing(partial):
            seconds = cli.timeout_of_long_call()
            with os.fdopen(partial.descriptor, "wb", closefd=False) as file:
                version, doubt = _download(cli.client, file, seconds)
                file.flush()
                os.fsync(file.fileno())
            is_refused = bool(doubt) and not allow_unconfirmed
            if is_refused:
                path = path.with_name(f"{path.name}.unconfirmed")
            partial.publish(path)
    except OSError as error:
        raise CtlError(f"could not write {path} ({os_error_text(error)})", Exit.IO) from None
    warn_if_outside_volume(path)
    if _has_unapplied_entries(cli):
        warn(
            "this member has no leader, and its log has entries that are not in the snapshot. They may "
            "include acknowledged writes. To save them too, stop the member and run: "
            "zetcdutl export --data-dir DIRECTORY FILE"
        )
    risk = f"the snapshot may lack acknowledged writes: the member could not confirm that it is up to date ({doubt})"
    if is_refused:
        raise CtlError(
            f"{risk}. It was saved as {path}. Save from another member, or, if the cluster has lost its quorum, "
            "accept such a file with: zetcdctl snapshot save --allow-unconfirmed FILE"
        )
    if doubt:
        warn(risk)
    sys.stdout.write(f"Snapshot saved at {arguments[0]}\n")
    if version:
        sys.stdout.write(f"Server version {version}\n")


def _download(client: Client, file: BinaryIO, seconds: float) -> tuple[str, str]:
    """Return the snapshot's version, and the reason why it is unconfirmed, if it is."""

    def write(blob: bytes) -> None:
        before = file.tell() >> 20
        file.write(blob)
        if (received := file.tell() >> 20) > before:
            show_progress(f"Received {received:,} MiB")

    show_progress("Waiting for the member to write the snapshot")
    try:
        # Use the long timeout, because the member copies its store before it starts sending data.
        return client.save_snapshot(write, timeout=seconds), ""
    except UnconfirmedSnapshot as doubt:
        return client.save_snapshot(write, allow_unconfirmed=True, timeout=seconds), doubt.reason
    finally:
        show_progress("")


def _has_unapplied_entries(cli: Cli) -> bool:
    """Return whether a zetcd member without a leader has entries that it has not applied."""
    with suppress(ZetcdError):
        status = cli.client.status()
        if not status.leader:
            verdict = cli.client.health()
            ends = [each.recoverable for each in verdict.members if each.id == verdict.seen_by]
            # The end of the log is unknown only while the member reads entries that its store lacks.
            return any(each is None or each.index > status.raft_applied_index for each in ends)
    return False


snapshot.add_command(save)
