"""Defines the commands that check an archive: ``list``, ``verify`` and ``prove``."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

import click
lazy import msgspec

from zetcd.commands.backup.options import (
    METADATA,
    SCRATCH,
    WRITE_CHECK,
    ArchiveSource,
    ConnectedCommand,
    duration_of,
    exit_on_error,
    for_each,
    print_note,
    running_cluster,
    show_progress,
    with_archive_options,
)
from zetcd.commands.json_option import json_option
from zetcd.errors import CorruptArchive, MissingEncryptionKey, NotArchived
lazy from zetcd.backup.catalog import archives_in
lazy from zetcd.backup.listing import list_archive, text_of
lazy from zetcd.backup.mark import current_position
lazy from zetcd.backup.prove import LiveCluster, Proof, proof_recorder, prove, write_metrics
lazy from zetcd.backup.replay import Progress
lazy from zetcd.backup.repository import StoredArchive
lazy from zetcd.backup.stores.opening import destination_of
lazy from zetcd.backup.verify import gaps_between, verify

#: The timeout for the hash request, which can take a long time on a large store.
_HASH_SECONDS: Final = 600.0


@click.command("list")
@click.argument("url")
@json_option("Print the output as a JSON array.")
@WRITE_CHECK
@METADATA
def list_command(url: str, *, is_json: bool, write_check: bool, may_ask_metadata: bool) -> None:
    """List the archives at URL.

    The output shows what can be restored from each archive and which decryption keys are required. Any damage that
    the command notices is listed too, but does not change the exit code. To check an archive, use zetcd backup verify.
    """
    with exit_on_error():
        source = ArchiveSource(url, may_ask_metadata=may_ask_metadata)
        store = source.checked_store() if write_check else source.store()
        found = [list_archive(each.archive, name=each.name) for each in archives_in(store)]
        if is_json:
            click.echo(msgspec.json.format(msgspec.json.encode(found), indent=2).decode())
        else:
            click.echo(text_of(found) or f"{url} does not contain an archive\n", nl=False)


@click.command("verify")
@click.argument("url")
@SCRATCH
@with_archive_options
def verify_command(source: ArchiveSource, scratch: Path | None) -> None:
    """Check that an archive is intact and can be restored.

    This command reads every file in the archive at URL and restores the data into a temporary directory. All clusters
    are checked, unless you select one with --cluster.

    This command does not check that the archive is up to date; use zetcd backup prove for that. If a file is damaged,
    the error message identifies it and the exit code is 4.
    """

    def verify_one(prefix: str, archive: StoredArchive) -> None:
        with show_progress() as progress:
            proved = verify(archive, scratch, progress)
        for each in proved:
            click.echo(
                f"{prefix}Restored entries {each.first} to {each.last}, revision {each.revision}; the restored "
                f"revision matched the member's at {each.compared} points in the log"
            )
        for first, last in gaps_between(proved):
            print_note(
                f"{prefix}the archive has a gap: entries {first} to {last} cannot be restored"
            )

    for_each(source.archives(), verify_one)


@click.command("prove", cls=ConnectedCommand)
@click.argument("url")
@SCRATCH
@click.option(
    "--wait",
    default="30s",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the archive to catch up with the cluster's revision. This should be longer "
    "than the archiver's --every interval.",
)
@click.option(
    "--metrics",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write the result to this node_exporter metrics file (for example, …/zetcd.prom).",
)
@with_archive_options
def prove_command(
    source: ArchiveSource, scratch: Path | None, wait: str, file: Path | None
) -> None:
    """Compare a trial restore with the running cluster.

    This command restores the latest state from the archive at URL. It exits with code 0 if the restored keys match the
    cluster's and the archive contains every revision written before the command started. It exits with code 1 if the
    archive is lagging behind, and with code 4 if the keys differ or the archive is damaged.

    If --identity is the recovery file from zetcd init, only the disk keys that are stored in the archive are used,
    because a restore would have no others.
    """
    timeout = duration_of(wait, "--wait")
    with running_cluster() as client:
        revision, _ = current_position(client)
        live = LiveCluster(revision, lambda at: client.hash_kv(at, timeout=_HASH_SECONDS), timeout)
        archive = source.archive_of(client)
        try:
            with proof_recorder(archive, print_note) as record, show_progress() as progress:
                proof = record(_prove_as_restore(source, archive, live, scratch, progress))
        except CorruptArchive, NotArchived:
            if file is not None:
                write_metrics(file, archive, None, time.time())
            raise
    if file is not None:
        write_metrics(file, archive, proof, time.time())
    click.echo(f"Restored revision {proof.revision}: hash {proof.hash} matches the cluster")


def _prove_as_restore(
    source: ArchiveSource,
    archive: StoredArchive,
    live: LiveCluster,
    scratch: Path | None,
    progress: Progress,
) -> Proof:
    """Run a trial restore. With a recovery file, use nothing that ``zetcd init --restore`` would lack."""
    url = source.use_archived_keys(archive)
    if not url:
        return prove(archive, live, scratch, progress)
    if url != destination_of(source.url):
        print_note(
            f"the recovery file points to {url}. To restore from this archive, pass --archive {source.url} to "
            "zetcd init --restore"
        )
    try:
        return prove(archive, live, scratch, progress)
    except MissingEncryptionKey as error:
        raise NotArchived(
            f"the archived data needs a disk key that is not stored in the archive, so the recovery file is not "
            f"enough to restore it ({error})"
        ) from None


COMMANDS: Final = (list_command, verify_command, prove_command)
