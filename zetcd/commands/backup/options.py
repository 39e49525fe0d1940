"""Responsible for what several commands of ``zetcd backup`` share: options, and what becomes of them."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import click

from zetcd.errors import ExitCode, InvalidArgument, ZetcdError, exit_code_of

if TYPE_CHECKING:
    from zetcd.backup.inspect import KeyRange
    from zetcd.backup.repository import Keys, StoredArchive
    from zetcd.backup.restore import Target
    from zetcd.client import Client
    from zetcd.scalars import Index

FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True)
DIRECTORY: Final = click.Path(path_type=Path, file_okay=False, exists=True)
CLUSTER: Final = click.option(
    "--cluster", default="", help="Id of the cluster, if the directory has several."
)
RECIPIENTS: Final = click.option(
    "--recipient",
    "recipients",
    multiple=True,
    metavar="KEY",
    help="Encrypt for the owner of this public key (age1…). Can be repeated.",
)
IDENTITY: Final = click.option(
    "--identity",
    type=FILE,
    help="File with the secret key of an encrypted archive.",
)


class Place(NamedTuple):
    """The archive that a command line names."""

    url: str
    cluster: str
    identity: Path | None
    recipients: tuple[str, ...] = ()

    def archive(self, field: str = "URL") -> StoredArchive:
        """Open it; ``field`` is where its URL was given."""
        from zetcd.backup.repository import opened  # noqa: PLC0415
        from zetcd.backup.stores.opening import open_store  # noqa: PLC0415

        keys = keys_for(self.recipients, self.identity)
        return opened(open_store(self.url, field), self.url, self.cluster, keys)


def reading(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the options that say which archive it reads, as one argument."""

    @wraps(command)
    def with_place(url: str, cluster: str, identity: Path | None, **more: object) -> None:
        command(Place(url, cluster, identity), **more)

    return CLUSTER(IDENTITY(with_place))


@contextmanager
def _cleaning_up_on_sigterm() -> Iterator[None]:
    """Turn SIGTERM into an exception, so that temporary stores are removed: they hold values in clear."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


@contextmanager
def refusing() -> Iterator[None]:
    """Turn errors into a line and an exit code."""
    try:
        with _cleaning_up_on_sigterm():
            yield
    except ZetcdError as error:
        click.echo(f"Error: {error}", err=True)
        sys.exit(ExitCode.USAGE if isinstance(error, InvalidArgument) else exit_code_of(error))
    except BrokenPipeError:
        # `| head` has seen enough. What is left in the buffer has nowhere to go.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(ExitCode.FAILED)
    except OSError as error:
        click.echo(f"Error: {error}", err=True)
        sys.exit(ExitCode.FAILED)


#: How zetcdctl reaches a cluster, too.
_CONNECTION: Final = (
    "endpoints", "cacert", "cert", "key", "user", "password", "auth-jwt-token", "insecure-skip-tls-verify",
)  # fmt: skip


def _connection_options() -> list[click.Parameter]:
    """Return the flags of zetcdctl that say where a cluster is; its variables count, too."""
    from zetcd.ctl.cli import global_options  # noqa: PLC0415

    names = {f"--{each}" for each in _CONNECTION}
    return [each for each in global_options(with_environment=True) if names & set(each.opts)]


@contextmanager
def running_cluster() -> Iterator[Client]:
    """Connect to the cluster that the flags name."""
    from zetcd.ctl.cli import Cli  # noqa: PLC0415

    cli = click.get_current_context().find_root().obj or Cli()
    try:
        yield cli.client
    finally:
        cli.close()


class WithConnection(click.Command):
    """A command that takes those flags; they are made when it is used."""

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        """Return the command's own options, and those of the connection."""
        own = super().get_params(ctx)
        return [*own[:-1], *_connection_options(), own[-1]]


TO_REVISION: Final = click.option(
    "--to-revision", type=click.IntRange(1, 2**63 - 1), help="The state at this revision."
)
TO_TIME: Final = click.option(
    "--to-time", metavar="TIME", help="The state at this time, such as 2026-12-22T10:00:00Z."
)
TO_MARK: Final = click.option("--to-mark", metavar="NAME", help="The point with this name.")
PREFIX: Final = click.option("--prefix", is_flag=True, help="All keys that begin with KEY.")


def keys_named(key: str, *, is_prefix: bool) -> KeyRange:
    """Return the keys that are asked for."""
    from zetcd.backup.inspect import KeyRange  # noqa: PLC0415
    from zetcd.client.requests import prefix_end  # noqa: PLC0415

    start = os.fsencode(key)
    if not start:
        return KeyRange(b"\0", b"\0")
    return KeyRange(start, prefix_end(start) if is_prefix else b"")


def target_of(end: str, points: dict[str, int | str | None], archive: StoredArchive) -> Target:
    """Return what ``--from-…`` or ``--to-…`` say."""
    from zetcd.archive.times import parse_time  # noqa: PLC0415
    from zetcd.backup.restore import Target  # noqa: PLC0415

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
            return Target(wall_ms=parse_time(str(value), f"--{end}-time"))
        if name.endswith("_mark"):
            return Target(archive.named_point(str(value)).revision)
        return Target(int(str(value)))
    return Target()


@contextmanager
def needing_age() -> Iterator[None]:
    """Say what is to be installed."""
    try:
        yield
    except ModuleNotFoundError as error:
        if error.name != "pyrage":
            raise
        raise InvalidArgument(
            "encryption needs the package pyrage: pip install 'zetcd[backup]'"
        ) from None


def keys_for(recipients: tuple[str, ...], identity: Path | None) -> Keys:
    """Return what encrypts and decrypts. New files are also encrypted for ``identity``."""
    from zetcd.backup.repository import Keys  # noqa: PLC0415

    if not recipients and identity is None:
        return Keys()
    with needing_age():
        from zetcd.backup.stores.age_keys import Identities, sealing_for  # noqa: PLC0415
    if identity is None:
        return Keys(sealing_for(recipients))
    own = Identities(identity)
    return Keys(sealing_for((*own.recipients, *recipients)), own.unseal)


@contextmanager
def progress_shown() -> Iterator[Callable[[Index], None]]:
    """Show on a terminal how far the entries are."""
    if not sys.stderr.isatty():
        yield lambda _: None
        return
    from rich.console import Console  # noqa: PLC0415

    with Console(stderr=True).status("reading the archive") as shown:
        yield lambda index: shown.update(f"entry {index}")
