"""Commands for setting up a production cluster: ``init``, ``join``, ``grant``, ``renew`` and ``rotate``."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial, wraps
from pathlib import Path
from typing import Final

import click

from zetcd.commands.backup import options
lazy from zetcd.setup import found, rotate
lazy from zetcd.setup.grant import Grant, grant
lazy from zetcd.setup.host import Host, HostBusy
lazy from zetcd.setup.join import join
lazy from zetcd.setup.member_config import MemberAddress
lazy from zetcd.setup.report import SetupError
lazy from zetcd.setup.rotate import renew
lazy from zetcd.setup.secret import Stage
lazy from zetcd.setup.standby.region import Primary

_DIRECTORY: Final = click.Path(path_type=Path, file_okay=False)
DIR_OPTION: Final = click.option(
    "--dir",
    "directory",
    type=_DIRECTORY,
    help="Store all of the member's files in this directory, and run without root privileges or systemd.",
)


@contextmanager
def on_host(directory: Path | None, *, is_dry_run: bool = False) -> Iterator[Host]:
    """Yield the local `Host`. If an error occurs, print it and exit with the corresponding code."""
    try:
        with options.exit_on_error(), options.require_age():
            yield Host.of(directory, is_dry_run=is_dry_run)
    except SetupError as error:
        click.echo(f"Error: {error}", err=True)
        sys.exit(error.code)
    if is_dry_run:
        click.echo("This was a dry run. No changes were made.")


def _for_new_member(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that set a new member's name and location.

    The decorated command receives a `Host` and a `MemberAddress` as its first two arguments.
    """

    @click.option("--name", default="", help="Member name. Default: this machine's host name.")
    @click.option(
        "--address",
        default="",
        help="Host name or IP address that other machines use to reach this machine. Defaults to the host "
        "name if it resolves to this machine's network address. Otherwise, defaults to the machine's "
        "IP address if there is only one.",
    )
    @click.option(
        "--port",
        type=click.IntRange(1024, 65_532),
        help="Port for the etcd API. The next three ports are used for peers, metrics and native clients. "
        "Default: 2379.",
    )
    @DIR_OPTION
    @click.option(
        "--dry-run",
        is_flag=True,
        help="Run the checks and show the planned changes without applying them.",
    )
    @wraps(command)
    def placed(
        name: str,
        address: str,
        port: int | None,
        directory: Path | None,
        dry_run: bool,
        **more: object,
    ) -> None:
        with on_host(directory, is_dry_run=dry_run) as host, host.locked():
            command(host, MemberAddress(name, address.lower(), port or 0), **more)

    return placed


@click.command("init")
@click.option(
    "--archive",
    metavar="URL",
    help="Where to store backups. Must be an empty folder, either in an object store or on a disk that all "
    "members mount.",
)
@click.option(
    "--restore",
    type=options.FILE,
    metavar="RECOVERY_FILE",
    help="Restore a lost cluster from its archive, including its users and keys.",
)
@click.option(
    "--standby",
    type=options.FILE,
    metavar="SECRET_FILE",
    help="Create a standby for the cluster that this join secret belongs to, with the same users and keys.",
)
@click.option(
    "--beside-original",
    is_flag=True,
    help="With --restore, go on although another cluster still writes to the archive. The new cluster does not "
    "become the default for later restores.",
)
@options.CLUSTER
@options.TO_REVISION
@options.TO_TIME
@options.TO_MARK
@_for_new_member
def init_command(  # noqa: PLR0913 - one for each option
    host: Host,
    place: MemberAddress,
    *,
    archive: str | None,
    restore: Path | None,
    standby: Path | None,
    beside_original: bool,
    cluster: str,
    **points: int | str | None,
) -> None:
    """Start a production cluster on this machine.

    The cluster is set up with TLS, user authentication, disk encryption and an encrypted archive. This command writes a
    recovery.secret file. Store that file somewhere separate from the cluster. If the command is interrupted, run it
    again.
    """
    if restore is not None and standby is not None:
        raise click.UsageError("--restore and --standby cannot be used together")
    if restore is not None:
        target = partial(options.target_of, "to", points)
        given = sorted({"cluster": cluster or None, **points}.items())
        selection = " ".join(
            f"--{name.replace('_', '-')} {value}" for name, value in given if value is not None
        )
        with options.show_progress() as progress:
            order = found.RestoreOptions(
                restore,
                archive or "",
                cluster,
                target,
                selection,
                beside_original,
                options.command_without_cluster(),
            )
            found.init_restored(host, place, order, progress)
    elif beside_original or cluster or any(each is not None for each in points.values()):
        raise click.UsageError(
            "--beside-original, --cluster, --to-revision, --to-time and --to-mark require --restore"
        )
    elif archive is None:
        raise click.UsageError("specify a backup location, such as --archive s3://backups/zetcd")
    else:
        found.init(host, place, archive, Primary.of(standby) if standby else None)


@click.command("join")
@click.argument("secret_file", type=options.FILE)
@click.option("--replace", default="", metavar="MEMBER", help="Name of a lost member to replace.")
@_for_new_member
def join_command(host: Host, place: MemberAddress, secret_file: Path, replace: str) -> None:
    """Add this machine to a cluster.

    SECRET_FILE is a copy of the join.secret file from any existing member. If the command is interrupted, run it again.
    """
    join(host, place, secret_file, replace)


@click.command("grant")
@click.argument("name")
@click.option(
    "--prefix",
    "prefixes",
    multiple=True,
    help="Key prefix that the application is allowed to access, such as /shop/. Can be repeated.",
)
@click.option(
    "--admin",
    is_flag=True,
    help="Grant the root role, which allows everything, instead of a prefix.",
)
@click.option("--read-only", is_flag=True, help="Grant the application read-only access.")
@click.option(
    "--days",
    default=365,
    show_default=True,
    type=click.IntRange(1, 3650),
    help="Number of days for which the application's certificate is valid.",
)
@click.option(
    "--out",
    type=_DIRECTORY,
    help="Directory to write the application's credentials to. Default: ./NAME.",
)
@DIR_OPTION
def grant_command(  # noqa: PLR0913 - one for each option
    name: str,
    *,
    prefixes: tuple[str, ...],
    admin: bool,
    read_only: bool,
    days: int,
    out: Path | None,
    directory: Path | None,
) -> None:
    """Create a user, role and credentials for an application or a person.

    Run this command on a member that was set up with init or join. To renew the certificates, run the command again.
    """
    if admin == bool(prefixes) or (admin and read_only):
        raise click.UsageError("specify either --prefix, optionally with --read-only, or --admin")
    with on_host(directory) as host:
        output = (out or Path(name)).absolute()
        keys = tuple(map(os.fsencode, dict.fromkeys(prefixes)))
        grant(host, Grant(name, keys, read_only, days, output))


@click.command("renew")
@DIR_OPTION
def renew_command(directory: Path | None) -> None:
    """Renew this member's certificates if renewal is due.

    systemd runs this command automatically once a day, and also before each start of the member.
    """
    with on_host(directory) as host:
        try:
            with host.locked():
                renew(host)
        except HostBusy:
            # The command that holds the lock renews the certificates itself. Waiting for the lock could deadlock,
            # because the holder may be waiting for the service to start, and this command runs as part of service
            # startup.
            click.echo("Another setup command is running and will take care of the renewal.")


@click.command("rotate")
@click.argument(
    "step", type=click.Choice(["begin", "switch", "finish", "archive-credentials", "archive"])
)
@click.argument("secret_file", type=options.FILE, required=False)
@click.option(
    "--to", "url", metavar="URL", help="With the archive step, move the archive to this folder."
)
@DIR_OPTION
def rotate_command(
    step: str, secret_file: Path | None, url: str | None, directory: Path | None
) -> None:
    """Rotate the cluster's certificate authorities and keys.

    A rotation has three steps: begin, switch and finish. Run each step on every member, one member at a time, before
    moving to the next step. Running begin on the first member generates the new keys. When you run begin on the
    remaining members, pass the first member's join.secret as SECRET_FILE.

    The archive-credentials step is independent of the other steps. It reads new object store credentials from the
    environment. The archive step is also independent. It moves the archive to --to or, without that option, points
    the archiver back at the recorded archive.
    """
    if secret_file is not None and step != "begin":
        raise click.UsageError("SECRET_FILE can only be used with the begin step")
    if url is not None and (step != "archive" or not url):
        raise click.UsageError("--to requires a URL, and can only be used with the archive step")
    with on_host(directory) as host, host.locked():
        if step.startswith("archive"):
            rotate.change_archive(host, url or "", only_credentials=step != "archive")
        else:
            rotate.rotate(host, Stage[step.upper()], secret_file)
