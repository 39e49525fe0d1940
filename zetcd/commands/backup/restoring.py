"""Defines the commands that read an archive or a snapshot: ``log``, ``get``, ``revert``, ``export`` and ``restore``."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final

import click
lazy import msgspec

from zetcd.commands.backup.options import (
    DIRECTORY,
    PREFIX,
    REVISION,
    SCRATCH,
    TO_MARK,
    TO_REVISION,
    TO_TIME,
    ArchiveSource,
    ConnectedCommand,
    command_without_cluster,
    logged_progress,
    print_note,
    report_point,
    running_cluster,
    selected_keys,
    show_progress,
    target_of,
    with_archive_options,
)
from zetcd.commands.backup.sources import past_store, revision_in, snapshot_of
from zetcd.commands.flag_commands import FlagCommand
from zetcd.commands.json_option import json_option
from zetcd.commands.zetcdutl.new_member import (
    member_of,
    member_options,
    recovery_of,
    replacing_link,
    start_instructions,
)
from zetcd.errors import InvalidArgument
lazy from zetcd.backup import catalog
lazy from zetcd.backup.catalog import exact_name, naming_other_folders
lazy from zetcd.backup.choice import request_take_over
lazy from zetcd.backup.export import export
lazy from zetcd.backup.inspect import Change, changes
lazy from zetcd.backup.points import RestoreTarget, find
lazy from zetcd.backup.replay import disk_keys
lazy from zetcd.backup.repository import StoredArchive
lazy from zetcd.backup.restore import restore
lazy from zetcd.backup.revert import TXN_OPS, RevertOptions, RevertResult, revert
lazy from zetcd.backup.snapshot_store import snapshot_changes
lazy from zetcd.commands.backup.exact_revert import ExactRevert
lazy from zetcd.common.go_text import quote, size_text
lazy from zetcd.common.keys.encryption import EXPORT_NOTE
lazy from zetcd.common.revisions import Recovery
lazy from zetcd.core.archive.times import time_text
lazy from zetcd.messages.kv import KeyValue


@click.command("log")
@click.argument("url")
@click.argument("wanted", metavar="[KEY]", default="")
@PREFIX
@click.option("--from-revision", type=REVISION, help="Show changes starting at this revision.")
@click.option("--from-time", metavar="TIME", help="Show changes made after this time.")
@TO_REVISION
@TO_TIME
@TO_MARK
@json_option("Print each change as JSON, including the value.")
@SCRATCH
@with_archive_options
def log_command(
    source: ArchiveSource,
    wanted: str,
    *,
    prefix: bool,
    is_json: bool,
    scratch: Path | None,
    **points: int | str | None,
) -> None:
    """Show the archived change history of KEY. If KEY is omitted, show changes to all keys.

    Timestamps indicate when the archiver detected each change, which is usually within a second of the write.
    Without --from-time or --from-revision, the command replays the entire archive.
    URL may also be a snapshot file, which has the changes since its last compaction, without their times.
    """
    keys = selected_keys(wanted, is_prefix=prefix)
    if snapshot := snapshot_of(source, points):
        with past_store(snapshot, points, scratch) as past:
            first = revision_in(points, "from_revision")
            _print_changes(snapshot_changes(past, first, keys, print_note), is_json=is_json)
        return
    archive = source.archive()
    since, until = (target_of(end, points, archive) for end in ("from", "to"))
    # Changes are printed during the replay, so a live status line would garble them.
    found = changes(
        archive, since, until, keys, logged_progress(), note=print_note, scratch=scratch
    )
    with closing(found):
        _print_changes(found, is_json=is_json)


def _print_changes(found: Iterable[Change], *, is_json: bool) -> None:
    for each in found:
        if is_json:
            click.echo(_json(each.event.kv, time=each.time, is_delete=each.is_delete))
        else:
            kind, key = "delete" if each.is_delete else "put", quote(each.event.kv.key)
            click.echo(f"{each.time or '-':20}  {each.revision:10}  {kind:6}  {key}")


@click.command("get")
@click.argument("url")
@click.argument("wanted", metavar="[KEY]", default="")
@PREFIX
@TO_REVISION
@TO_TIME
@TO_MARK
@json_option("Print a JSON object for each key.")
@click.option(
    "--txn",
    "is_txn",
    is_flag=True,
    help="Print a transaction that you can pipe to zetcdctl txn to restore the keys that had no lease.",
)
@SCRATCH
@with_archive_options
def get_command(
    source: ArchiveSource,
    wanted: str,
    *,
    prefix: bool,
    is_json: bool,
    is_txn: bool,
    scratch: Path | None,
    **points: int | str | None,
) -> None:
    """Show the value of KEY at a given revision or time. If KEY is omitted, show all keys.

    URL is an archive or a snapshot file.
    """
    keys = selected_keys(wanted, is_prefix=prefix)
    with past_store(snapshot_of(source, points) or source.archive(), points, scratch) as past:
        found = past.keys(keys)
        if is_txn:
            _print_txn(found)
            return
        for each in found:
            click.echo(_json(each) if is_json else each.key + b"\n" + each.value)


def _print_txn(found: Iterable[KeyValue]) -> None:
    """Print an unconditional transaction whose success branch puts the keys and whose failure branch is empty."""
    count = 0
    click.echo()
    for each in found:
        if each.lease:
            # Without its lease, a lock would never be released.
            print_note(
                f"{quote(each.key)} is skipped, because it had a lease: see zetcd backup revert --leased-keys"
            )
        else:
            count += 1
            click.echo(f"put -- {quote(each.key)} {quote(each.value)}")
    click.echo("\n")
    if count > TXN_OPS:
        print_note(
            f"a transaction can write at most {TXN_OPS} keys; use zetcd backup revert, which splits the keys "
            "across multiple transactions"
        )


def _json(kv: KeyValue, **more: object) -> str:
    """Format a key's fields as JSON, with bytes encoded as base64."""
    fields = {name: getattr(kv, name) for name in kv.__struct_fields__}
    return msgspec.json.encode(fields | more).decode()


def _cluster_id(text: str) -> int:
    try:
        return int(text, 16)
    except ValueError:
        raise InvalidArgument(
            field="--target-cluster-id", value=text, limit="a hexadecimal cluster id"
        ) from None


@click.command("revert", cls=ConnectedCommand)
@click.argument("url")
# This parameter cannot be named "key", because that would clash with the --key option.
@click.argument("wanted", metavar="KEY", default="")
@PREFIX
@click.option("--all", "is_all", is_flag=True, help="Revert all keys instead of a specific KEY.")
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option(
    "--overwrite", is_flag=True, help="Also overwrite existing keys whose values have changed."
)
@click.option(
    "--exact",
    is_flag=True,
    help="Like --overwrite, but also delete the keys that were created since. Keys with a lease are never touched.",
)
@click.option(
    "--target-cluster-id",
    metavar="ID",
    help="The running cluster's id, which --exact requires if the source belongs to another cluster.",
)
@click.option(
    "--leased-keys",
    default="skip",
    show_default=True,
    type=click.Choice(["skip", "reattach", "detach"]),
    help="How to handle keys that were attached to a lease: skip them, reattach them if the lease still "
    "exists, or restore them without a lease.",
)
@click.option(
    "--yes",
    is_flag=True,
    help="Write the keys to the cluster. Without this flag, the command only counts them.",
)
@SCRATCH
@with_archive_options
def revert_command(  # noqa: PLR0913 - one for each option
    source: ArchiveSource,
    wanted: str,
    *,
    prefix: bool,
    is_all: bool,
    overwrite: bool,
    exact: bool,
    target_cluster_id: str | None,
    leased_keys: str,
    yes: bool,
    scratch: Path | None,
    **points: int | str | None,
) -> None:
    """Restore KEY from an archive or a snapshot file into the running cluster.

    The key is restored to the value that it had at the given revision or time, in the cluster's own folder unless
    --cluster selects another. For a snapshot file, the default is its last revision. Keys that currently exist are left
    unchanged unless you pass --overwrite or --exact. Users, roles and members are never modified.

    Before --exact writes, it waits until the archive has the current state, or saves a snapshot beside the source file,
    and prints the command that undoes the revert.
    """
    if is_all and wanted:
        raise InvalidArgument("KEY and --all cannot be used together")
    # Reject an empty key, so that an unset shell variable cannot cause the whole store to be overwritten.
    if not wanted and not is_all and (overwrite or exact or not prefix):
        raise InvalidArgument(
            "KEY is empty: specify a key or prefix, or use --all to revert all keys"
        )
    if exact and leased_keys != "skip":
        raise InvalidArgument(
            "--exact never writes keys that had a lease: restore them afterwards with --leased-keys alone"
        )
    if target_cluster_id is not None and not exact:
        raise InvalidArgument("--target-cluster-id requires --exact")
    target_id = None if target_cluster_id is None else _cluster_id(target_cluster_id)
    snapshot = snapshot_of(source, points)
    if snapshot is None and all(each is None for each in points.values()):
        raise InvalidArgument(
            "specify the point to revert to with --to-revision, --to-time or --to-mark"
        )
    with running_cluster() as client:
        client.status()
        keys = selected_keys(wanted, is_prefix=prefix)
        if exact:
            reverting = ExactRevert(client, keys, points, scratch, target_id, writes=yes)
            if snapshot:
                reverting.from_snapshot(snapshot)
            else:
                reverting.from_archive(source)
            return
        with past_store(snapshot or source.archive_of(client), points, scratch) as past:
            old, options = past.keys(keys), RevertOptions(overwrite, leased_keys, writes=yes)
            done = revert(client, old, options, lambda key, how: click.echo(f"{quote(key)} {how}"))
    _print_reverted(done, is_written=yes)


def _print_reverted(done: RevertResult, *, is_written: bool) -> None:
    if is_written:
        click.echo(f"Keys restored: {done.written}")
    else:
        hint = "; --yes is required to restore them" if done.written else ""
        click.echo(f"Keys to restore: {done.written}{hint}")
    if done.changed:
        click.echo(
            f"Keys skipped because their values have changed: {done.changed}; use --overwrite to restore them"
        )
    if done.skipped:
        click.echo(f"Keys skipped because they had a lease: {done.skipped}; see --leased-keys")
    if not any(done):
        print_note(
            "no matching key existed at the restore point: run zetcd backup log to see the key's history"
        )


@click.command("export")
@click.argument("url")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option(
    "--scratch",
    type=DIRECTORY,
    help="Directory in which to create the temporary store. Default: the directory of FILE.",
)
@with_archive_options
def export_command(
    source: ArchiveSource, file: Path, scratch: Path | None, **points: int | str | None
) -> None:
    """Export a snapshot from the archive to FILE.

    The snapshot can be restored with either zetcdutl or etcdutl.
    """
    archive = source.archive()
    with naming_other_folders(archive), show_progress() as progress:
        target = target_of("to", points, archive)
        point = find(archive, target)
        revision, size = export(archive, point, file, progress, scratch)
    report_point(target, point, revision)
    if source.identity or disk_keys(archive.keys.disk_key_file) is not None:
        print_note(EXPORT_NOTE)
    click.echo(f"Snapshot saved at {file}, {size_text(size)}")


@click.command("restore", cls=FlagCommand)
@click.option(
    "--from",
    "url",
    required=True,
    metavar="URL",
    help="URL or directory of the archive to restore from.",
)
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option(
    "--to-entry",
    type=REVISION,
    help="Restore up to this log entry. When you restore the first member, the command prints the value to "
    "use for the other members.",
)
@member_options
@click.option(
    "--initial-cluster-token",
    default="",
    help="Token used to generate the new cluster's id. By default, it is derived from the old cluster id "
    "and the restore point.",
)
@click.option(
    "--above-archive",
    is_flag=True,
    help="Repeat an explicit --bump-revision until the revision is higher than that of any cluster in the "
    "archive. Without --bump-revision, it always is.",
)
@click.option(
    "--take-over",
    is_flag=True,
    help="The new cluster replaces the archived one, so its archiver makes its folder the default for later "
    "restores. Omit this for a drill.",
)
@json_option("Print the result as one line of JSON.")
@with_archive_options
def restore_command(
    source: ArchiveSource,
    to_revision: int | None,
    to_time: str | None,
    to_mark: str | None,
    to_entry: int | None,
    **member: object,
) -> None:
    """Restore a data directory from an archive.

    By default, the latest archived state is restored, but you can select an earlier revision or time. The restored
    directory belongs to a new cluster, so run this command once for each member of that cluster. The first run prints
    the restore point to use for the remaining members.
    """
    recovery, is_above = recovery_of(member), bool(member.pop("above_archive"))
    takes_over, is_json = member.pop("take_over"), member.pop("is_json")
    if is_above and recovery.is_move:
        raise InvalidArgument("--above-archive cannot be used with --bump-revision 0")
    if to_entry and (to_time or to_mark):
        raise InvalidArgument("--to-entry cannot be used with --to-time or --to-mark")
    archive, recovery = _select_archive(source, recovery, is_above=is_above)
    points = {"to_revision": to_revision, "to_time": to_time, "to_mark": to_mark}
    with naming_other_folders(archive):
        target = target_of("to", points, archive)
        target = replace(target, index=to_entry or target.index)
        point = find(archive, target)
    if not member["initial_cluster_token"]:
        member["initial_cluster_token"] = f"{archive.name}-{point.token}"
    config = member_of(member)
    with show_progress() as progress, replacing_link(config):
        outcome = restore(archive, point, config, recovery, progress)
    if takes_over:
        request_take_over(Path(config.wal_dir))
    report_point(target, point, outcome.revision)
    for note in outcome.notes():
        print_note(note)
    if target == RestoreTarget():
        last_ms = archive.time_of(point.index, archive.recent_contents(point.index))
        when = f"; the most recent change was at {time_text(last_ms)}" if last_ms else ""
        print_note(f"restored the latest state in the archive{when}")
    # Name the exact restore point, because a live archive keeps changing. Its last entry and highest revision advance,
    # and a recent timestamp may later resolve to a different entry.
    same = ["--cluster", exact_name(archive), "--to-entry", str(point.index)]
    same += [] if point.revision is None else ["--to-revision", str(point.revision)]
    same += ["--bump-revision", str(outcome.increase)] if is_above and recovery.bump else []
    if is_json:
        result = {
            "folder": exact_name(archive),
            "revision": outcome.revision,
            "cluster_id": f"{config.cluster_id():016x}",
            "member_id": f"{config.member_id():016x}",
            "options": same,
        }
        click.echo(msgspec.json.encode(result))
        return
    if len(config.initial_members()) > 1:
        instead = " and --above-archive" if is_above else ""
        print_note(
            f"when you restore the other members, replace any restore point options{instead} with: {' '.join(same)}"
        )
    click.echo(
        f"Restored revision {outcome.revision} into {config.data_dir} as member {config.member_id():x} of the new "
        f"cluster {config.cluster_id():x}\n{start_instructions(config)}",
        nl=False,
    )


def _select_archive(
    source: ArchiveSource, recovery: Recovery, *, is_above: bool
) -> tuple[StoredArchive, Recovery]:
    """Return the selected archive, and a recovery that starts above every archived cluster if it should."""
    there = catalog.archives_in(source.store("--from"), source.keys())
    found = catalog.select_archives(there, source.url, source.cluster)
    archive = catalog.open_default(found, source.url, print_note, command_without_cluster())
    if is_above or recovery.bump is None:
        highest = catalog.highest_revision(there, print_note if recovery.bump else None)
        recovery = recovery._replace(above=max(highest, recovery.above))
    return archive, recovery


COMMANDS: Final = (log_command, get_command, revert_command, export_command, restore_command)
