"""The zetcdutl command-line interface."""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

import click

import zetcd
from zetcd.commands.etcd_image import is_in_etcd_image, warn_if_outside_volume
from zetcd.commands.flag_commands import FlagCommand, FlagGroup, GoRange, integer
from zetcd.commands.flag_parser import Flag, first_word
from zetcd.commands.output import finish_output, prepare_streams
from zetcd.commands.progress_bars import ProgressBars
from zetcd.commands.recovery.options import OLD_LEASES_OPTION, recovery_from, recovery_options
from zetcd.commands.zetcdctl.table import draw
from zetcd.commands.zetcdutl.files import UnreadableFile, open_snapshot, store_in
from zetcd.commands.zetcdutl.new_member import (
    DEFAULT_TOKEN,
    etcd_data_dir,
    is_named_etcdutl,
    link_other_name,
    member_of,
    member_options,
    recovery_of,
    replacing_link,
    start_instructions,
)
from zetcd.common.go_text import duration_text, os_error_text, parse_duration, size_text
from zetcd.common.keys.encryption import EXPORT_NOTE, keys_of_environment
from zetcd.common.presence import is_dir
from zetcd.common.revisions import MOVE
from zetcd.core.etcd_snapshot import hash_kv, status_of
from zetcd.errors import ExitCode, InvalidArgument, UnappliedWrites, ZetcdError, cause_of
from zetcd.messages.raft import HistoryOrigin
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.etcd_source import (
    default_wal_dir,
    has_log,
    is_just_restored,
    missing_members,
    missing_v2_keys,
    missing_writes,
)
from zetcd.offline.lone_member import force_single_member
from zetcd.offline.new_history import dismiss
from zetcd.offline.owner import give_to_owner_of, outermost_new
from zetcd.offline.restore import restore, restore_standby, size_note
from zetcd.offline.stopped import defragment, export
from zetcd.runtime.files.disk_errors import last_step
from zetcd.runtime.files.etcd_files import record_import
from zetcd.runtime.files.import_source import progress_of, record_sources

_FILE: Final = click.Path(path_type=Path, dir_okay=False)
_DIRECTORY: Final = click.Path(path_type=Path, file_okay=False)
_FORMATS: Final = ("simple", "fields", "json", "table")
_WRITE_OUT: Final = click.option(
    "-w", "--write-out", default="simple", type=click.Choice(_FORMATS), help="Output format."
)
_JSON: Final = click.option("--json", "is_json", is_flag=True, help="Same as --write-out=json.")
_FURTHER_OPTIONS: Final = (
    click.option("--initial-cluster-token", default=DEFAULT_TOKEN, show_default=True),
    click.option(
        "--initial-memory-map-size",
        type=integer,
        expose_value=False,
        help="Accepted for compatibility but ignored, because zetcd has no such limit.",
    ),
)
_WAL_DIR: Final = click.option(
    "--wal-dir",
    type=_DIRECTORY,
    help="Path to the WAL directory, if it is outside the data directory.",
)


class _Group(FlagGroup):
    """A group of zetcdutl's commands, whose flags may all precede the command's name."""

    command_class = FlagCommand
    group_class = type

    def flag_table(self, ctx: click.Context) -> dict[str, Flag]:
        below = (
            each.flag_table(ctx) for each in self.commands.values() if isinstance(each, FlagCommand)
        )
        return dict(pair for each in below for pair in each.items()) | super().flag_table(ctx)

    def full_name(self, ctx: click.Context, typed: str) -> str | None:
        fitting = sorted(name for name in self.commands if name.startswith(typed))
        if len(fitting) > 1 and not ctx.resilient_parsing:
            raise click.UsageError(f'ambiguous command "{typed}": could be {" or ".join(fitting)}')
        return next(iter(fitting), None)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Treat ``help COMMAND`` as ``COMMAND --help``."""
        at = first_word(args, self.flag_table(ctx))
        if ctx.parent is None and args[at : at + 1] == ["help"]:
            args = [*args[:at], "--help", *args[at + 1 :]]
        return super().parse_args(ctx, args)


@click.group(cls=_Group, context_settings={"help_option_names": ["-h", "--help"]})
def root() -> None:
    """Manage snapshot files and the data of stopped members."""


@root.group("snapshot")
def snapshot() -> None:
    """Inspect and restore zetcd or etcd snapshot files."""


def _show(
    write_out: str,
    columns: Sequence[str],
    cells: Sequence[str],
    shown: dict[str, object],
    labels: Sequence[str],
) -> None:
    """Print a single row in the selected etcdutl output format."""
    if write_out == "table":
        sys.stdout.write(draw(columns, [cells]).decode())
    elif write_out == "json":
        sys.stdout.write(json.dumps(shown, separators=(",", ":")) + "\n")
    elif write_out == "fields":
        for label, value in zip(labels, shown.values(), strict=True):
            sys.stdout.write(f'"{label}" : {value}\n')
    else:
        sys.stdout.write(", ".join(cells) + "\n")


@snapshot.command("status")
@click.argument("file", type=_FILE)
@_WRITE_OUT
@_JSON
def status(file: Path, write_out: str, *, is_json: bool) -> None:
    """Show information about a snapshot file.

    The output includes the hash, revision, key count, size and version of FILE.
    """
    with open_snapshot(file, verifies=True, is_looked_up=True) as reader:
        found = status_of(reader)
    _show(
        "json" if is_json else write_out,
        ("hash", "revision", "total keys", "total size", "version"),
        (
            f"{found.hash:x}",
            str(found.revision),
            str(found.total_key),
            size_text(found.total_size),
            found.version,
        ),
        {
            "hash": found.hash,
            "revision": found.revision,
            "totalKey": found.total_key,
            "totalSize": found.total_size,
            "version": found.version,
        },
        ("Hash", "Revision", "Keys", "Size", "Version"),
    )


@root.command("hashkv")
@click.argument("file", type=_FILE)
@click.option("--rev", "revision", default=0, type=GoRange(0, 2**63 - 1))
@_WRITE_OUT
@_JSON
def hashkv(file: Path, revision: int, write_out: str, *, is_json: bool) -> None:
    """Compute etcd's HashKV for FILE, up to a given revision.

    The result differs from the hash that zetcd members compute for the same key history.
    """
    with open_snapshot(file, verifies=True, is_looked_up=True) as reader:
        found = hash_kv(reader, revision)
    _show(
        "json" if is_json else write_out,
        ("hash", "hash revision", "compact revision"),
        tuple(map(str, found)),
        {
            "hash": found.hash,
            "hashRevision": found.hash_revision,
            "compactRevision": found.compact_revision,
        },
        ("Hash", "Hash revision", "Compact revision"),
    )


@snapshot.command("restore")
@click.argument("file", type=_FILE)
@click.option(
    "--skip-hash-check",
    is_flag=True,
    help="Accept the file even if its digest is missing or does not match.",
)
@click.option(
    "--standby",
    is_flag=True,
    help="Restore as a standby of the cluster that FILE came from.",
)
def restore_command(file: Path, *, skip_hash_check: bool, standby: bool, **member: object) -> None:
    """Create a data directory from a snapshot file.

    Run this command once for each member of the new cluster, using the same FILE.
    """
    if skip_hash_check:
        _check_etcd_log(file, default_wal_dir(file), is_refused=False)
    is_linked = is_named_etcdutl() and member["data_dir"] is None
    if is_linked:
        member["data_dir"] = etcd_data_dir(str(member["name"]))
    _restore(
        file,
        member,
        verifies=not skip_hash_check,
        is_standby=standby,
    )
    if is_linked:
        link_other_name(str(member["name"]))


@root.command("import")
@click.argument("source", type=click.Path(path_type=Path))
@click.option(
    "--etcd-wal-dir",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    help="etcd's WAL directory, if etcd was run with --wal-dir.",
)
@click.option(
    "--skip-wal-check",
    is_flag=True,
    help="Import even if etcd's WAL contains writes that are missing from etcd's store.",
)
def import_command(
    source: Path, etcd_wal_dir: Path | None, *, skip_wal_check: bool, **member: object
) -> None:
    """Create a data directory from a stopped etcd member's data.

    Run this command once for each member of the new cluster. SOURCE can be an etcd data directory, the member/snap/db
    file in that directory, or a snapshot file.

    Revisions, history and leases are kept, unless the source may have lost writes: with --skip-wal-check, if etcd has
    not run since etcdutl restored it, or if it is a file that zetcd saved. The import is then a recovery, like snapshot
    restore.
    """
    directory = source.parents[2] if source.match("member/snap/db") else source
    file = store_in(directory) if is_dir(directory) else source
    if etcd_wal_dir is not None and not has_log(etcd_wal_dir):
        raise InvalidArgument(f"--etcd-wal-dir {etcd_wal_dir} does not contain any etcd WAL files")
    log = etcd_wal_dir or default_wal_dir(file)
    _check_etcd_log(file, log, is_refused=not skip_wal_check)
    is_whole = not (skip_wal_check or (log is not None and is_just_restored(log)))
    config = member_of(member)
    written = outermost_new(new := Path(config.data_dir), Path(config.wal_dir))
    # The source may be a copy, so an etcd directory above the new one counts too.
    progress = progress_of([directory, new.parent])
    _restore(
        file,
        member,
        verifies=True,
        origin=HistoryOrigin.IMPORTED,
        moves_etcd=is_whole,
    )
    record_sources(new, progress)
    # In a container, the import already runs as the member's user, which may differ from etcd's.
    if is_dir(directory) and not is_in_etcd_image():
        # The source may be a copy that root made, so this machine's etcd directory is the better guide.
        local = [new.parent] if is_dir(new.parent / "member") else []
        give_to_owner_of([new, *local, file], written, _print_note)
    if is_dir(directory):
        _print_note(
            f"etcd's files in {directory} are stale as soon as zetcd accepts a write, and etcd would serve them "
            "without a warning. To return to etcd with all writes, run zetcdutl export. Restore that file with etcd "
            "and a new --initial-cluster-token. If you return to the stale files instead, restart Patroni, which shuns "
            "a cluster whose Raft term falls"
        )


def _check_etcd_log(file: Path, directory: Path | None, *, is_refused: bool) -> None:
    """Fail or warn if etcd's WAL contains writes that are missing from its store, and warn of v2 keys.

    ``directory`` is the WAL directory, or None for a snapshot file.
    """
    if directory is None:
        return
    with open_snapshot(file, verifies=False) as reader:
        if not has_log(directory):
            _print_note(
                f"no etcd WAL was found in {directory}. If etcd was killed, its most recent writes exist only in "
                "the WAL; use zetcdutl import --etcd-wal-dir to check for them"
            )
        elif (reason := missing_writes(reader, directory)) and is_refused:
            raise UnappliedWrites(
                f"{reason}. Stop all client writes, restart that etcd member, wait for it to become healthy, "
                "stop it with SIGTERM, and retry the import. To import without the missing writes, use "
                "--skip-wal-check"
            )
        elif reason:
            _print_note(f"{reason}. These writes will not be restored")
    if warning := missing_v2_keys(file, directory):
        _print_note(warning)


def _restore(
    file: Path,
    member: dict[str, object],
    *,
    verifies: bool,
    origin: HistoryOrigin = HistoryOrigin.RESTORED,
    is_standby: bool = False,
    moves_etcd: bool = False,
) -> None:
    recovery = recovery_of(member)
    if is_standby and (recovery.bump or recovery.above):
        raise InvalidArgument(
            "--bump-revision and --above-revision cannot be used with --standby, because a standby preserves the "
            "source cluster's revisions"
        )
    config = member_of(member)
    note, needs_digest = "", verifies and origin is HistoryOrigin.RESTORED
    with (
        ProgressBars() as bars,
        open_snapshot(
            file, verifies=verifies, needs_digest=needs_digest, progress=bars.record
        ) as reader,
        replacing_link(config),
    ):
        if is_standby:
            info, outcome = restore_standby(config, reader, bars.record)
            note = (
                "the member was restored as a standby, and will replicate its source cluster as long as the "
                "replicator (zetcd standby run) is running"
            )
        else:
            is_default = recovery.bump is None and not recovery.above
            if moves_etcd and is_default and not reader.is_from_zetcd:
                recovery = MOVE
            info, outcome = restore(config, reader, recovery, origin, bars.record)
            if not needs_digest:
                note = missing_members(reader, config)
    if origin is HistoryOrigin.IMPORTED:
        record_import(Path(config.data_dir))
    _print_note(size_note(info.store_bytes, reader.data_bytes))
    for sentence in filter(None, [note, *outcome.notes()]):
        _print_note(sentence)
    revision = outcome.revision + (outcome.increase if recovery.bump else 0)
    warn_if_outside_volume(Path(config.data_dir))
    for each in config.initial_members() if is_named_etcdutl() else ():
        # Scripts and tests for etcdutl wait for this phrase from its log.
        _print_note(f"added member {each.name}")
    sys.stdout.write(
        f"Restored {file} into {config.data_dir}: member {config.member_id():x} of cluster "
        f"{config.cluster_id():x}, revision {revision}\n{start_instructions(config)}"
    )


for _command in (restore_command, import_command):
    for _option in reversed(_FURTHER_OPTIONS):
        _option(_command)
    member_options(_command)


def _print_note(sentence: str) -> None:
    """Print a note to stderr, so that it does not mix with the command's output."""
    sys.stderr.write(f"Note: {sentence}\n")


_MIN_INDEX: Final = click.option(
    "--min-index",
    type=click.IntRange(0, 2**63 - 1),
    default=0,
    help="Fail unless all log entries up to this index can be recovered, and accept the loss of any later "
    "entries. To find the index, run zetcd recover.",
)


@root.command("export")
@click.argument("file", type=_FILE)
@click.option("--data-dir", type=_DIRECTORY, required=True)
@_WAL_DIR
@_MIN_INDEX
def export_command(file: Path, data_dir: Path, wal_dir: Path | None, min_index: int) -> None:
    """Save a stopped member's data as a snapshot file.

    The file can be restored with either zetcdutl or etcdutl.
    """
    with ProgressBars() as bars:
        size = export(
            MemberPaths.of_data_dir(data_dir, wal_dir), file, _print_note, bars.record, min_index
        )
    if keys_of_environment() is not None:
        _print_note(EXPORT_NOTE)
    warn_if_outside_volume(file)
    sys.stdout.write(f"Snapshot saved at {file}, {size_text(size)}\n")


@root.command("defrag")
@click.option("--data-dir", type=_DIRECTORY, required=True)
@_WAL_DIR
def defrag(data_dir: Path, wal_dir: Path | None) -> None:
    """Defragment a stopped member's store."""
    started = time.monotonic()
    with ProgressBars() as bars:
        before, after = defragment(MemberPaths.of_data_dir(data_dir, wal_dir), bars.record)
    took = duration_text(time.monotonic() - started)
    if is_named_etcdutl():
        _print_note(f"finished defragmenting directory {data_dir}")
    sys.stdout.write(
        f"Finished defragmenting {data_dir}, {size_text(before)} to {size_text(after)}. took {took}\n"
    )


@root.command("force-new-cluster")
@click.option("--data-dir", type=_DIRECTORY, required=True)
@_WAL_DIR
@recovery_options
@OLD_LEASES_OPTION
@_MIN_INDEX
def force_new_cluster(
    data_dir: Path,
    wal_dir: Path | None,
    bump_revision: int | None,
    above_revision: int,
    min_index: int,
    *,
    accept_old_leases: bool,
) -> None:
    """Turn a stopped member into a single-member cluster.

    Use this command when a majority of the members has been permanently lost.

    The member retains all data that can be recovered from its files, even if some of the files are damaged. Afterward,
    start the member as usual and add new members.
    """
    recovery = recovery_from(bump_revision, above_revision, accepts_old_leases=accept_old_leases)
    with ProgressBars() as bars:
        made = force_single_member(
            MemberPaths.of_data_dir(data_dir, wal_dir), recovery, min_index, bars.record
        )
    member = f"Member {made.member_id:x}"
    if made.recovered is None:
        sys.stdout.write(
            f"{member} is already the only member of its cluster; no changes were made\n"
        )
        return
    sys.stdout.write(
        f"{member} is now the only member of cluster {made.cluster_id:x}. "
        f"Removed: {', '.join(made.removed_names()) or 'nobody'}\n"
        "Start the member as usual, then add new members with: zetcdctl member add\n"
        "If the cluster was set up with zetcd init, run this on each new machine instead: zetcd join join.secret\n"
    )
    _print_note(
        f"log entries up to index {made.recovered.index} were recovered from: {', '.join(made.recovered.sources)}"
    )
    for note in made.notes:
        _print_note(note)
    if made.removed:
        # The client URLs in a stopped member's files can be outdated.
        _print_note(
            "until you add members, give all clients, including Patroni, only this member's endpoint. "
            "Once it runs, zetcdctl member list shows it"
        )


@root.command("dismiss-history")
@click.argument("history_id", metavar="ID")
@click.option("--data-dir", type=_DIRECTORY, required=True)
@_WAL_DIR
def dismiss_history(history_id: str, data_dir: Path, wal_dir: Path | None) -> None:
    """Make a stopped member ignore an older cluster history.

    Each bootstrap, restore or import starts a new cluster history. The member will permanently ignore the history that
    you specify, even though the older cluster still lists this member.

    You can find the history ID in the member's log output. Use this command only if you intentionally bootstrapped the
    cluster again.
    """
    if not re.fullmatch("[0-9a-fA-F]{1,16}", history_id):
        raise click.BadParameter(
            f"expected 1 to 16 hexadecimal digits, got {history_id!r}", param_hint="ID"
        )
    dismiss(MemberPaths.of_data_dir(data_dir, wal_dir), int(history_id, 16))
    sys.stdout.write(f"Dismissed history {history_id}. Start the member as usual\n")


@root.command("version")
def version() -> None:
    """Print the zetcdutl version."""
    sys.stdout.write(f"zetcdutl version: {zetcd.__version__}\n")


def _accept_global_flags(commands: Iterable[click.Command]) -> None:
    """Make every command accept etcdutl's global flags. Commands with one-line output ignore ``--write-out``."""
    for command in commands:
        if isinstance(command, click.Group):
            _accept_global_flags(command.commands.values())
            continue
        if all(each.name != "write_out" for each in command.params):
            ignored = "Accepted for compatibility but ignored."
            click.option("-w", "--write-out", expose_value=False, help=ignored)(command)
        # etcdutl waits this long for a file that is in use, which zetcdutl refuses at once.
        click.option("--timeout", type=parse_duration, expose_value=False, hidden=True)(command)


_accept_global_flags(root.commands.values())


def add(command: click.Command) -> None:
    """Register a command defined in another package."""
    _accept_global_flags([command])
    root.add_command(command)


def run(arguments: list[str]) -> int:
    """Run zetcdutl with the given arguments and return the exit code."""
    try:
        root.main(arguments, prog_name="zetcdutl", standalone_mode=False)
    except ZetcdError as error:
        text = cause_of(error) + last_step(error, ", then run the command again")
        sys.stderr.write(f"Error: {text}\n")
        return int(error.exit_code or ExitCode.FAILED)
    except click.exceptions.NoArgsIsHelpError as error:
        sys.stdout.write(f"{error.format_message()}\n")
    except click.ClickException as error:
        sys.stderr.write(f"Error: {error.format_message()}\n")
        return ExitCode.USAGE
    except click.Abort:
        sys.stderr.write("Error: the command was interrupted\n")
        return ExitCode.FAILED
    except UnreadableFile as error:
        sys.stderr.write(f"Error: {error}\n")
        return ExitCode.FAILED
    except OSError as error:
        sys.stderr.write(f"Error: {os_error_text(error)}\n")
        return ExitCode.FAILED
    return 0


def main() -> None:
    """Run zetcdutl with the arguments in ``sys.argv``."""
    prepare_streams()
    sys.exit(finish_output(run(sys.argv[1:]), ExitCode.FAILED))


if __name__ == "__main__":
    main()
