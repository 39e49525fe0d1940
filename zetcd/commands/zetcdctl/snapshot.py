"""The ``snapshot save`` command."""

from __future__ import annotations

import os
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import BinaryIO, Final

import click

from zetcd.client import Client
from zetcd.commands.etcd_image import warn_if_outside_volume
from zetcd.commands.progress_bars import show_progress
from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.common.go_text import os_error_text
from zetcd.common.partial_file import PartialFile
from zetcd.errors import NotSupportedForLearner, ZetcdError

#: The versions of etcd that always list the members from their own state.
_WITHOUT_LINEARIZABLE_MEMBERS: Final = ("3.3.", "3.4.")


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
            doubt = _catch_up(cli.client, seconds)
            is_refused = bool(doubt) and not allow_unconfirmed
            if is_refused:
                path = path.with_name(f"{path.name}.unconfirmed")
            with os.fdopen(partial.descriptor, "wb", closefd=False) as file:
                version = _download(cli.client, file, seconds)
                file.flush()
                os.fsync(file.fileno())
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


def _catch_up(client: Client, seconds: float) -> str:
    """Wait until the member has applied every acknowledged write. If that cannot be confirmed, return the reason.

    The wait outlasts the command's timeout, for up to ``seconds``, while the member has a leader and makes progress.
    """
    deadline, status = time.monotonic() + seconds, client.status()
    while True:
        try:
            _read_linearizably(client, status.version)
        except ZetcdError as error:
            applied, status = status.raft_applied_index, client.status()
            is_advancing = status.leader and status.raft_applied_index > applied
            if not is_advancing or time.monotonic() >= deadline:
                return str(error)
        else:
            return ""


def _read_linearizably(client: Client, version: str) -> None:
    """Make a linearizable call that neither an alarm nor a standby refuses."""
    try:
        if version.startswith(_WITHOUT_LINEARIZABLE_MEMBERS):
            client.alarm_list()
        else:
            client.member_list(linearizable=True)
    except NotSupportedForLearner as refusal:
        # A learner of zetcd catches up before it refuses. One of etcd, which has no verdict, refuses at once.
        try:
            client.health()
        except ZetcdError:
            raise refusal from None


def _download(client: Client, file: BinaryIO, seconds: float) -> str:
    def write(blob: bytes) -> None:
        before = file.tell() >> 20
        file.write(blob)
        if (received := file.tell() >> 20) > before:
            show_progress(f"Received {received:,} MiB")

    show_progress("Waiting for the member to write the snapshot")
    try:
        # Use the long timeout, because the member copies its store before it starts sending data.
        return client.save_snapshot(write, timeout=seconds)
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
