"""The ``snapshot save`` command."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import click

from zetcd.commands.etcd_image import warn_if_outside_volume
from zetcd.commands.progress_bars import show_progress
from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.common.go_text import os_error_text
from zetcd.errors import ZetcdError


@click.group("snapshot", cls=CtlGroup, short_help="Manages etcd node snapshots")
def snapshot() -> None:
    """Save a member's store as an etcd snapshot file.

    The file can be restored with zetcdutl or etcdutl.
    """


@command("save", short_help="Saves a snapshot of a member's store to a file")
@click.argument("arguments", nargs=-1)
@click.pass_obj
def save(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Save a snapshot of a member's store to FILE.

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
    partial = path.with_name(f"{path.name}.part")
    try:
        descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    except OSError as error:
        reason = os_error_text(error, "open")
        raise CtlError(f"could not open {partial} ({reason})", Exit.INTERRUPTED) from None
    try:
        with os.fdopen(descriptor, "wb") as file:
            version = _download(cli, file)
            file.flush()
            os.fsync(file.fileno())
        partial.rename(path)
    except OSError as error:
        raise CtlError(f"could not write {path} ({os_error_text(error)})", Exit.IO) from None
    finally:
        partial.unlink(missing_ok=True)
    sys.stdout.write(f"Snapshot saved at {arguments[0]}\n")
    warn_if_outside_volume(path)
    if version:
        sys.stdout.write(f"Server version {version}\n")
    if _has_unapplied_entries(cli):
        sys.stderr.write(
            "Warning: this member has no leader, and its log has entries that are not in the snapshot. They may "
            "include acknowledged writes. To save them too, stop the member and run: "
            "zetcdutl export --data-dir DIRECTORY FILE\n"
        )


def _download(cli: Cli, file: BinaryIO) -> str:
    def write(blob: bytes) -> None:
        before = file.tell() >> 20
        file.write(blob)
        if (received := file.tell() >> 20) > before:
            show_progress(f"Received {received:,} MiB")

    show_progress("Waiting for the member to write the snapshot")
    try:
        # Use the long timeout, because the member copies its store before it starts sending data.
        return cli.client.save_snapshot(write, timeout=cli.timeout_of_long_call())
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
