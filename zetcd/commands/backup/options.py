"""Provides shared options, error handling and progress reporting for the ``zetcd backup`` commands."""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout, suppress
from functools import wraps
from pathlib import Path
from typing import Final, NamedTuple

import click
from click.core import ParameterSource
lazy from rich.console import Console
lazy from rich.text import Text

from zetcd.commands.flag_commands import FlagCommand
from zetcd.common.extras import install_command
from zetcd.common.units import seconds_in
from zetcd.errors import (
    CorruptArchive,
    ExitCode,
    InvalidArgument,
    NotArchived,
    ZetcdError,
    cause_of,
    exit_code_of,
)
lazy from zetcd.backup.catalog import (
    NamedFolder,
    archive_of,
    archives_in,
    open_default,
    select_archives,
)
lazy from zetcd.backup.inspect import KeyRange
lazy from zetcd.backup.points import RestorePoint, RestoreTarget
lazy from zetcd.backup.repository import ArchiveKeys, StoredArchive
lazy from zetcd.backup.stores.age_keys import Identities, encryptor_for
lazy from zetcd.backup.stores.directory import DirectoryStore
lazy from zetcd.backup.stores.object_store import ObjectStore
lazy from zetcd.backup.stores.opening import open_store
lazy from zetcd.backup.typed_times import parse_user_duration, parse_user_time
lazy from zetcd.client import Client
lazy from zetcd.client.requests import prefix_end
lazy from zetcd.commands.zetcdctl.cli import Cli, global_options
lazy from zetcd.commands.zetcdutl.new_member import running_command
lazy from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
lazy from zetcd.common.scalars import Index, Revision
lazy from zetcd.config import Config, config_from_table, load_config
lazy from zetcd.core.archive.retention import Retention
lazy from zetcd.core.archive.times import exact_time_text
lazy from zetcd.setup.archived_keys import disk_key_file, recovery_url

_PROGRESS_SECONDS: Final = 15.0

FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True)
DIRECTORY: Final = click.Path(path_type=Path, file_okay=False, exists=True)
REVISION: Final = click.IntRange(1, 2**63 - 1)
CLUSTER: Final = click.option(
    "--cluster",
    default="",
    help="Folder of the archive to use, as zetcd backup folders names it, or a cluster id to use its default folder.",
)
RECIPIENTS: Final = click.option(
    "--recipient",
    "recipients",
    multiple=True,
    metavar="KEY",
    help="Encrypt the archive with this public key (age1…). Can be specified multiple times.",
)
IDENTITY: Final = click.option(
    "--identity",
    type=FILE,
    envvar="ZETCD_IDENTITY_FILE",
    show_envvar=True,
    help="File containing the secret keys for decrypting the archive.",
)
DISK_KEYS: Final = click.option(
    "--encryption-key-file",
    "disk_key_file",
    type=FILE,
    help="File containing the members' disk encryption keys. Default: $ZETCD_ENCRYPTION_KEY_FILE, or "
    "the keys in the archive if --identity is a recovery file (except for restore).",
)
METADATA: Final = click.option(
    "--metadata-credentials",
    "may_ask_metadata",
    is_flag=True,
    envvar="ZETCD_METADATA_CREDENTIALS",
    show_envvar=True,
    help="Fetch credentials for this machine or pod from the cloud provider's metadata service.",
)
SCRATCH: Final = click.option(
    "--scratch",
    type=DIRECTORY,
    help="Directory in which to create the temporary store. Default: $TMPDIR.",
)
_PATH: Final = click.Path(path_type=Path, file_okay=False)
DATA_DIR: Final = click.option(
    "--data-dir",
    type=_PATH,
    help="Path to the member's data directory. Use this instead of CONFIG_FILE.",
)
WAL_DIR: Final = click.option(
    "--wal-dir",
    type=_PATH,
    help="Path to the member's write-ahead log directory, if it is outside the data directory. Requires "
    "--data-dir.",
)
WRITE_CHECK: Final = click.option(
    "--write-check",
    is_flag=True,
    envvar="ZETCD_BACKUP_WRITE_CHECK",
    show_envvar=True,
    help="In a bucket, first write a test file, and fail unless a listing shows it. This tells an empty bucket "
    "from one whose listings all fail.",
)
KEEP_DAILY: Final = click.option(
    "--keep-daily",
    default=0,
    type=click.IntRange(0, 100_000),
    metavar="N",
    help="In addition to the --keep period, retain one base backup per day for N days.",
)
KEEP_WEEKLY: Final = click.option(
    "--keep-weekly",
    default=0,
    type=click.IntRange(0, 100_000),
    metavar="N",
    help="In addition to the --keep period, retain one base backup per week for N weeks.",
)


def command_without_cluster() -> str:
    """Return the running command, so that an error can repeat it with each folder's ``--cluster``."""
    return running_command(without=("cluster",))


def print_note(text: str) -> None:
    """Print a note to stderr, so that it does not mix with the command's output."""
    if text:
        click.echo(f"Note: {text}", err=True)


class ArchiveSource(NamedTuple):
    """The archive location and keys specified on the command line."""

    url: str
    cluster: str = ""
    identity: Path | None = None
    disk_key_file: Path | None = None
    may_ask_metadata: bool = False
    caller_retries: bool = False

    def store(self, field: str = "URL") -> ObjectStore:
        """Open the object store. Error messages refer to the URL argument as ``field``."""
        return open_store(
            self.url,
            field,
            may_ask_metadata=self.may_ask_metadata,
            caller_retries=self.caller_retries,
        )

    def checked_store(self) -> ObjectStore:
        """Open the object store, and fail if a bucket does not list a file that has just been written."""
        store = self.store()
        if not isinstance(store, DirectoryStore):
            # The credentials may be allowed to write only to a cluster's folder. Warnings are not part of the output.
            with suppress(PermissionError), redirect_stdout(sys.stderr):
                store.check("setup/write-check")
        return store

    def keys(self, recipients: tuple[str, ...] = ()) -> ArchiveKeys:
        """Return the keys used to decrypt the archive and to encrypt data for ``recipients``."""
        keys = ArchiveKeys(disk_key_file=str(self.disk_key_file or ""))
        if not recipients and self.identity is None:
            return keys
        with require_age():
            return keys._replace(
                seal=encryptor_for(recipients) if recipients else None,
                recipients=tuple(sorted(set(recipients))),
                unseal=None if self.identity is None else Identities(self.identity).unseal,
            )

    def archive(self) -> StoredArchive:
        """Open the folder that ``--cluster`` selects, or else the default one."""
        return open_default(self.archives(), self.url, print_note, command_without_cluster())

    def archives(self) -> list[NamedFolder]:
        """Open all archives, or only those that match ``--cluster``."""
        found = select_archives(archives_in(self.store(), self.keys()), self.url, self.cluster)
        for each in found:
            self._complete_keys(each.archive)
        return found

    def _complete_keys(self, archive: StoredArchive) -> None:
        """Use the archived disk keys if no key file was specified. A key that is still missing is reported on use."""
        if not (self.disk_key_file or os.environ.get(KEY_FILE_VARIABLE)):
            with suppress(NotArchived, CorruptArchive):
                self.use_archived_keys(archive)

    def use_archived_keys(self, archive: StoredArchive) -> str:
        """If ``--identity`` is a recovery file, use only the disk keys that are stored in the archive.

        Return the archive URL in the recovery file, or an empty string if there is no recovery file.
        """
        if self.identity is None:
            return ""
        if url := recovery_url(self.identity):
            file = disk_key_file(self.store(), archive.cluster_id, self.identity)
            archive.keys = archive.keys._replace(disk_key_file=file)
        return url

    def archive_of(self, client: Client) -> StoredArchive:
        """Open the running cluster's folder, unless ``--cluster`` selects another one."""
        if self.cluster:
            return self.archive()
        archive = archive_of(client, self.store(), self.url, self.keys())
        archive.note = print_note
        self._complete_keys(archive)
        return archive


def with_archive_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add options for selecting an archive and its keys, and pass their values to the command as a `ArchiveSource`."""

    @wraps(command)
    def with_source(
        url: str,
        cluster: str,
        identity: Path | None,
        disk_key_file: Path | None,
        may_ask_metadata: bool,
        **more: object,
    ) -> None:
        with exit_on_error():
            command(ArchiveSource(url, cluster, identity, disk_key_file, may_ask_metadata), **more)

    return CLUSTER(IDENTITY(DISK_KEYS(METADATA(with_source))))


def for_each(archives: list[NamedFolder], work: Callable[[str, StoredArchive], None]) -> None:
    """Call ``work`` for each archive, passing an output prefix and the archive.

    If one call fails, continue with the remaining archives.
    """
    if len(archives) == 1:
        work("", archives[0].archive)
        return
    code = ExitCode.OK
    for name, archive in archives:
        try:
            work(f"cluster {name}: ", archive)
        except ZetcdError as error:
            click.echo(f"Error: cluster {name}: {cause_of(error)}", err=True)
            code = code if code == ExitCode.CORRUPTION else exit_code_of(error)
    if code:
        sys.exit(code)


def member_config(config_file: Path | None, data_dir: Path | None, wal_dir: Path | None) -> Config:
    """Return the configuration of the member that CONFIG_FILE, or ``--data-dir`` and ``--wal-dir``, describe."""
    if (config_file is None) == (data_dir is None) or (wal_dir and not data_dir):
        raise InvalidArgument("specify the member with either CONFIG_FILE or --data-dir DIRECTORY")
    if config_file is None:
        return config_from_table({"data-dir": str(data_dir), "wal-dir": str(wal_dir or "")})
    if config_file.suffix in (".yaml", ".yml"):
        raise InvalidArgument(
            f"{config_file} is an etcd configuration file: pass its data-dir value to --data-dir instead"
        )
    return load_config(config_file, checks_place=True)


def duration_of(text: str | None, field: str) -> float:
    """Convert a duration option to seconds, or return 0 if the option was omitted."""
    return 0.0 if text is None else parse_user_duration(text, field)


def retention_of(keep: str | None, daily: int, weekly: int) -> Retention | None:
    """Parse ``--keep``, ``--keep-daily`` and ``--keep-weekly``. Return None if pruning is disabled."""
    if keep is None and (daily or weekly):
        raise InvalidArgument(
            "--keep-daily and --keep-weekly require --keep, for example --keep 7d"
        )
    return None if keep is None else Retention(duration_of(keep, "--keep"), daily, weekly)


@contextmanager
def _cleaning_up_on_sigterm() -> Iterator[None]:
    """Convert SIGTERM to an exception so that temporary stores, which may contain plaintext, are cleaned up."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


@contextmanager
def exit_on_error() -> Iterator[None]:
    """Report errors as one-line messages, and exit with the corresponding exit code."""
    try:
        with _cleaning_up_on_sigterm():
            yield
    except ZetcdError as error:
        click.echo(f"Error: {cause_of(error)}", err=True)
        sys.exit(ExitCode.USAGE if isinstance(error, InvalidArgument) else exit_code_of(error))
    except BrokenPipeError:
        # The process reading the output, such as `head`, has closed the pipe. Discard any remaining output.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(ExitCode.FAILED)
    except OSError as error:
        click.echo(f"Error: {error}", err=True)
        sys.exit(ExitCode.FAILED)


#: The connection flags that are shared with zetcdctl.
_CONNECTION: Final = (
    "endpoints", "cacert", "cert", "key", "user", "password", "auth-jwt-token", "insecure-skip-tls-verify",
)  # fmt: skip


def _connection_options() -> list[click.Parameter]:
    """Return zetcdctl's connection flags."""
    names = {f"--{each}" for each in _CONNECTION}
    return [each for each in global_options(with_environment=True) if names & set(each.opts)]


def connection_flags() -> list[str]:
    """Return the connection flags on the command line, without passwords and tokens, for a command that is printed."""
    context = click.get_current_context()
    flags = []
    for each in _CONNECTION:
        name = each.replace("-", "_")
        is_typed = context.get_parameter_source(name) is ParameterSource.COMMANDLINE
        if is_typed and each not in ("password", "auth-jwt-token"):
            value = getattr(context.find_root().obj.flags, name)
            if each == "user":
                value = value.partition(":")[0]
            elif each in ("cacert", "cert", "key") and value:
                value = Path(value).absolute()
            flags.append(f"--{each}={value}")
    return flags


@contextmanager
def running_cluster() -> Iterator[Client]:
    """Connect to the cluster specified by the connection flags."""
    cli = click.get_current_context().find_root().obj or Cli()
    cli.read_variables(_CONNECTION)
    try:
        yield cli.client
    finally:
        cli.close()


class SecondsRange(click.FloatRange):
    """A bounded number of seconds that may also be written with a unit."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        try:
            seconds = seconds_in(str(value))
            seconds = float(str(value)) if seconds is None else seconds
        except ValueError:
            self.fail(
                f"{value!r} must be a number of seconds, or a duration such as 5m", param, ctx
            )
        return float(super().convert(seconds, param, ctx))


class ConnectedCommand(FlagCommand):
    """A command that accepts zetcdctl's connection flags. The flags are created lazily."""

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        """Return the command's own options together with the connection options."""
        own = super().get_params(ctx)
        return [*own[:-1], *_connection_options(), own[-1]]


TO_REVISION: Final = click.option(
    "--to-revision", type=REVISION, help="Use the state as of this revision."
)
TO_TIME: Final = click.option(
    "--to-time",
    metavar="TIME",
    help='Use the state as of this time, such as "2026-12-22 10:00 UTC", "10 minutes ago" or @1797933600.',
)
TO_MARK: Final = click.option(
    "--to-mark", metavar="NAME", help="Use the state as of this named mark."
)
PREFIX: Final = click.option("--prefix", is_flag=True, help="Select all keys that start with KEY.")


def selected_keys(key: str, *, is_prefix: bool) -> KeyRange:
    """Return the key range selected by a key or prefix argument."""
    start = os.fsencode(key)
    if not start:
        return KeyRange(b"\0", b"\0")
    return KeyRange(start, prefix_end(start) if is_prefix else b"")


def target_of(
    end: str, points: dict[str, int | str | None], archive: StoredArchive
) -> RestoreTarget:
    """Return the restore target specified by the ``--from-…`` or ``--to-…`` options."""
    given = {
        each: points[each]
        for each in (f"{end}_revision", f"{end}_time", f"{end}_mark")
        if points.get(each) is not None
    }
    if len(given) > 1:
        names = " and ".join(f"--{each.replace('_', '-')}" for each in given)
        raise InvalidArgument(f"{names} cannot be used together")
    for name, value in given.items():
        if name.endswith("_time"):
            wall_ms = parse_user_time(str(value), f"--{end}-time", time.time())
            return RestoreTarget(wall_ms=wall_ms, command=running_command(without=(name,)))
        if name.endswith("_mark"):
            mark = archive.named_point(str(value))
            return RestoreTarget(mark.revision, index=mark.index)
        return RestoreTarget(int(str(value)))
    return RestoreTarget(command=running_command())


@contextmanager
def require_age() -> Iterator[None]:
    """Tell the user what to install if support for age encryption is missing."""
    try:
        yield
    except ModuleNotFoundError as error:
        if error.name != "pyrage":
            raise
        raise InvalidArgument(
            f"encryption requires the pyrage package: run {install_command('backup')}"
        ) from None


def report_point(target: RestoreTarget, point: RestorePoint, revision: Revision) -> None:
    """Print the time and revision that ``--to-time`` resolved to, and any caveat about the restore point."""
    if target.wall_ms is not None:
        print_note(
            f"--to-time {exact_time_text(target.wall_ms)} corresponds to revision {revision}"
        )
    print_note(point.note)


def _logged_status() -> Callable[[str], None]:
    due = time.monotonic() + _PROGRESS_SECONDS

    def report(text: str) -> None:
        nonlocal due
        if time.monotonic() >= due:
            due = time.monotonic() + _PROGRESS_SECONDS
            print_note(text)

    return report


@contextmanager
def show_status(text: str) -> Iterator[Callable[[str], None]]:
    """Show progress as a live status line on a terminal, starting with ``text``, or else as periodic messages."""
    if not sys.stderr.isatty():
        yield _logged_status()
        return
    with Console(stderr=True).status(Text(text)) as shown:
        yield lambda text: shown.update(Text(text))


def _replay_progress(show: Callable[[str], None]) -> Callable[[Index], None]:
    return lambda index: show(
        f"reading the archive: {f'entry {index}' if index else 'base backup'}"
    )


def logged_progress() -> Callable[[Index], None]:
    """Return a callback that shows replay progress as periodic messages."""
    return _replay_progress(_logged_status())


@contextmanager
def show_progress() -> Iterator[Callable[[Index], None]]:
    """Show replay progress with `show_status`."""
    with show_status("reading the archive") as show:
        yield _replay_progress(show)
