"""Defines the commands that write to an archive.

These are ``run``, ``end``, ``key``, ``now``, ``mark`` and ``prune``.
"""

from __future__ import annotations

import time
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import click
lazy import structlog

from zetcd.commands.backup.options import (
    CLUSTER,
    DATA_DIR,
    DISK_KEYS,
    FILE,
    IDENTITY,
    KEEP_DAILY,
    KEEP_WEEKLY,
    METADATA,
    RECIPIENTS,
    REVISION,
    SCRATCH,
    TO_TIME,
    WAL_DIR,
    ArchiveSource,
    ConnectedCommand,
    SecondsRange,
    duration_of,
    exit_on_error,
    for_each,
    member_config,
    print_note,
    report_point,
    require_age,
    retention_of,
    running_cluster,
    show_progress,
    target_of,
    with_archive_options,
)
from zetcd.errors import InvalidArgument, NotArchived
lazy from zetcd.backup import mark
lazy from zetcd.backup.base_backup import current_recipients, write_base
lazy from zetcd.backup.end import end_archiving
lazy from zetcd.backup.points import find
lazy from zetcd.backup.prune import prune
lazy from zetcd.backup.recoverable import mounted_archive, why_unrestorable
lazy from zetcd.backup.repository import StoredArchive
lazy from zetcd.backup.run import RunOptions, archive_once, follow, lacks_leader
lazy from zetcd.backup.stores.age_keys import Identities, write_identity
lazy from zetcd.backup.stores.object_store import ObjectStore
lazy from zetcd.backup.stores.opening import destination_of
lazy from zetcd.common.go_text import size_text
lazy from zetcd.config import Config
lazy from zetcd.config.installation import archive_target, setup_directory
lazy from zetcd.core.archive.named_points import object_of
lazy from zetcd.telemetry import log as telemetry


@click.command("run")
@click.argument("config_file", type=FILE, required=False)
@DATA_DIR
@WAL_DIR
@click.option(
    "--to", "url", required=True, metavar="URL", help="URL or directory to write the archive to."
)
@click.option(
    "--every",
    default=10.0,
    show_default=True,
    type=SecondsRange(1, 3600),
    metavar="SECONDS",
    help="Archive each change within this time, such as 10 or 5m. Values below 4 seconds are treated as 4.",
)
@click.option(
    "--once",
    is_flag=True,
    help="Archive all committed changes, run any tasks that are due, and exit.",
)
@click.option(
    "--allow-unconfirmed",
    is_flag=True,
    help="With --once, succeed even if the member is running without a leader.",
)
@click.option(
    "--base-every",
    metavar="DURATION",
    help="Interval between base backups, such as 24h. By default, base backups are written daily if --keep "
    "is set, or as needed if it is not.",
)
@click.option(
    "--keep",
    metavar="DURATION",
    help="Retention period, such as 7d. The archive is pruned automatically, but any point within this "
    "period can still be restored.",
)
@KEEP_DAILY
@KEEP_WEEKLY
@click.option(
    "--prove-every",
    metavar="DURATION",
    help="Interval between trial restores, such as 24h. The restored data is compared with the member's data.",
)
@SCRATCH
@RECIPIENTS
@IDENTITY
@DISK_KEYS
@METADATA
def run_command(**given: Any) -> None:  # noqa: ANN401 - click has checked each of them
    """Archive a member's log continuously.

    Run this command on the member's host, either as root or as the user that runs the member. Specify the member's
    CONFIG_FILE, or use --data-dir if the member is configured with etcd flags or an etcd YAML file. The member does not
    have to be running. Archiving continues until the command receives SIGTERM or SIGINT.
    """
    with exit_on_error():
        config = member_config(given["config_file"], given["data_dir"], given["wal_dir"])
        options = RunOptions(
            given["every"],
            duration_of(given["base_every"], "--base-every"),
            duration_of(given["prove_every"], "--prove-every"),
            retention_of(given["keep"], given["keep_daily"], given["keep_weekly"]),
            given["scratch"],
        )
        if options.prove_every and given["recipients"] and not given["identity"]:
            raise InvalidArgument(
                "--prove-every requires a secret key to read the encrypted archive: add --identity FILE"
            )
        own = config.encryption_key_file
        key_file = given["disk_key_file"] or (Path(own) if own else None)
        source = ArchiveSource(
            given["url"], "", given["identity"], key_file, given["may_ask_metadata"]
        )
        source = source._replace(caller_retries=not given["once"])
        level = "warn" if given["once"] else config.log_level
        telemetry.configure_process(
            level=level, log_format=config.log_format, node=config.name, actor="backup"
        )
        store, options = _destination(config, source, given["recipients"], options)
        keys = source.keys(given["recipients"])
        if not given["once"]:
            follow(config, store, keys, options)
            return
        is_refused = not given["allow_unconfirmed"] and lacks_leader(config)
        done = archive_once(config, store, keys, options)
        revision = f", revision {done.revision}" if done.revision else ""
        click.echo(f"Archived up to entry {done.entry}{revision}")
        if is_refused:
            raise NotArchived(
                "the member has no leader or does not respond, so the archive may lack acknowledged writes. "
                "Archive another member, or, if the cluster has lost its quorum, add --allow-unconfirmed"
            )


def _destination(
    config: Config, source: ArchiveSource, recipients: tuple[str, ...], options: RunOptions
) -> tuple[ObjectStore, RunOptions]:
    """Open the archive. If ``init`` or ``join`` set the member up, also guard what the recovery file needs."""
    directory = setup_directory(config)
    store = mounted_archive(
        source.url, archive_target(directory, _warn_of_target) if directory else None
    )
    # Resolving the path of a dead mount would block, and the recorded URL is canonical already.
    store, url = (
        (store, source.url) if store else (source.store("--to"), destination_of(source.url))
    )
    if directory is None:
        return store, options._replace(destination=url)

    def check(cluster_id: int) -> str:
        target = archive_target(directory, _warn_of_target)
        return why_unrestorable(store, (url, recipients), target, cluster_id)

    return store, options._replace(destination=url, why_unrestorable=check)


@cache
def _warn_of_target(error: str) -> None:
    """Log each reason once, although the file is read for every check."""
    structlog.get_logger().warning(
        "the archive's location and key are not checked",
        error=error,
        mend='correct the file, so that each line reads NAME="value"',
    )


@click.command("end")
@click.argument("config_file", type=FILE, required=False)
@DATA_DIR
@WAL_DIR
def end_command(config_file: Path | None, data_dir: Path | None, wal_dir: Path | None) -> None:
    """Stop archiving permanently. The existing archive is left unchanged.

    Stop all archivers, and then run this command on the host of each member that was being archived. If those hosts no
    longer exist, run the command on the host of any running member.
    """
    with exit_on_error():
        end_archiving(member_config(config_file, data_dir, wal_dir))
    click.echo(
        "Archiving is now disabled for this member. The other members follow when they next hear from it, "
        "unless archiving is still enabled for one of them."
    )


@click.command("key")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
def key_command(file: Path) -> None:
    """Generate a key pair for encrypting archives.

    The secret key is written to FILE, and the public key is printed.
    """
    with exit_on_error(), require_age():
        click.echo(write_identity(file))


@click.command("now")
@click.argument("url")
@RECIPIENTS
@TO_TIME
@SCRATCH
@with_archive_options
def now_command(
    source: ArchiveSource, recipients: tuple[str, ...], to_time: str | None, scratch: Path | None
) -> None:
    """Write a base backup of the latest archived state.

    This command works directly on the archive at URL. It requires the archive's encryption keys, but does not need
    access to a member. The new base backup is used when you restore to any later point, so zetcd backup prune can
    remove older files. To write base backups on a schedule, use zetcd backup run --base-every.
    """
    archive = source.archive()
    known = current_recipients(archive)
    if not known and source.identity is not None:
        known = Identities(source.identity).recipients
    keys = source.keys((*known, *recipients))
    archive.keys = keys._replace(disk_key_file=archive.keys.disk_key_file)
    target = target_of("to", {"to_time": to_time}, archive)
    # A base backup before a gap loses nothing.
    point = replace(find(archive, target), shortfall=None)
    with show_progress() as progress:
        revision, size = write_base(archive, point, scratch, progress)
    report_point(target, point, revision)
    click.echo(f"Base backup written: revision {revision}, {size_text(size)}")


@click.command("mark", cls=ConnectedCommand)
@click.argument("url")
@click.argument("name")
@CLUSTER
@click.option(
    "--to-revision", type=REVISION, help="Mark this revision instead of the current state."
)
@click.option(
    "--wait",
    metavar="DURATION",
    help="How long to wait (for example, 30s) for the marked revision to be archived. The command fails if "
    "the wait times out.",
)
@METADATA
def mark_command(
    url: str,
    name: str,
    cluster: str,
    to_revision: int | None,
    *,
    wait: str | None,
    may_ask_metadata: bool,
) -> None:
    """Mark the cluster's current state as a named restore point.

    The mark covers every write made before this command was run. To restore to the mark, pass NAME to --to-mark.
    """
    with exit_on_error():
        object_of(name)
        until, index = time.monotonic() + duration_of(wait, "--wait"), 0
        source = ArchiveSource(url, cluster, may_ask_metadata=may_ask_metadata)
        if to_revision is None:
            with running_cluster() as client:
                archive = mark.await_archive(partial(source.archive_of, client), until, print_note)
                to_revision, index = mark.current_position(client)
        else:
            archive = mark.await_archive(source.archive, until, print_note)
        point = mark.put_mark(archive, name, to_revision, index)
        click.echo(f"{name} marks revision {to_revision}")
        if mark.is_archived(archive, point, until):
            return
        if wait is not None:
            raise NotArchived(
                f"the mark {name} was saved, but its revision was not archived within {wait}: check that the "
                "archiver (zetcd backup run) is running"
            )
        print_note(
            f"{name} cannot be restored until its revision has been archived; use --wait 30s to wait for the archiver"
        )


@click.command("prune")
@click.argument("url")
@click.option(
    "--keep",
    required=True,
    metavar="DURATION",
    help="Retention period, such as 7d. Any point within this period can still be restored after pruning.",
)
@KEEP_DAILY
@KEEP_WEEKLY
@click.option(
    "--yes", is_flag=True, help="Remove the files. Without this flag, the command only counts them."
)
@with_archive_options
def prune_command(
    source: ArchiveSource, keep: str, keep_daily: int, keep_weekly: int, *, yes: bool
) -> None:
    """Remove archive files that are no longer needed.

    This command removes files that are needed only for expired restore points. All clusters archived at URL are pruned,
    unless you select one with --cluster.

    The command exits with code 4 if the latest trial restore failed, or if one of the base backups to be retained is
    damaged. In either case, none of the affected cluster's files are removed.
    """
    retention = retention_of(keep, keep_daily, keep_weekly)
    assert retention is not None

    def prune_one(prefix: str, archive: StoredArchive) -> None:
        with show_progress() as progress:
            done = prune(archive, retention, time.time(), progress, removes=yes)
        verb, hint = (
            ("Removed", "")
            if yes
            else ("Would remove", "; add --yes to remove them" if done.files else "")
        )
        click.echo(f"{prefix}{verb} {done.files} files, {size_text(done.bytes)}{hint}")
        if done.long_term:
            print_note(
                f"{prefix}{done.long_term} of these files are daily or weekly base backups: see --keep-daily and "
                "--keep-weekly"
            )
        if done.marks:
            print_note(
                f"the following marks are older than the earliest retained restore point: {', '.join(done.marks)}"
            )
        if done.has_too_few_bases:
            click.echo(
                f"{prefix}Older restore points cannot be removed until at least two base backups predate the "
                "retention period; to write a base backup, run 'zetcd backup now'"
            )

    for_each(source.archives(), prune_one)


COMMANDS: Final = (
    run_command,
    end_command,
    key_command,
    now_command,
    mark_command,
    prune_command,
)
