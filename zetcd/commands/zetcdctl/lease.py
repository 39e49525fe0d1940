"""Commands for managing leases."""

from __future__ import annotations

import click

from zetcd.commands.zetcdctl.cli import Cli, command, emit, parse_lease, seconds
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.printer import LeaseRevoked, TimeToLive
from zetcd.errors import LeaseNotFound, NotConnected, RetryClass, ZetcdError


@click.group("lease", cls=CtlGroup, short_help="Lease related commands")
def lease() -> None:
    """Grant, renew, revoke and list leases.

    Lease IDs are written in hexadecimal.
    """


def _code(error: ZetcdError) -> Exit:
    return Exit.BAD_CONNECTION if isinstance(error, NotConnected) else Exit.ERROR


def _only(arguments: tuple[str, ...], name: str) -> str:
    if len(arguments) != 1:
        raise bad_arguments(f"lease {name} command needs 1 argument")
    return arguments[0]


@command("grant", short_help="Creates leases")
@click.argument("arguments", nargs=-1, metavar="TTL")
@click.pass_obj
def grant(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Create a lease with the given TTL, in seconds or with a unit such as 5m."""
    cli.check()
    if len(arguments) != 1:
        raise bad_arguments("lease grant command needs TTL argument")
    try:
        ttl = seconds(arguments[0])
    except ValueError as error:
        raise bad_arguments(f"bad TTL ({error})") from None
    try:
        granted = cli.client.lease_grant(ttl)
    except ZetcdError as error:
        raise CtlError(f"failed to grant lease ({error})", _code(error)) from error
    cli.show(granted)


@command("revoke", short_help="Revokes leases")
@click.argument("arguments", nargs=-1, metavar="LEASE")
@click.pass_obj
def revoke(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Revoke a lease and delete all keys attached to it."""
    cli.check()
    lease_id = parse_lease(_only(arguments, "revoke"))
    try:
        response = cli.client.lease_revoke(lease_id)
    except ZetcdError as error:
        raise CtlError(f"failed to revoke lease ({error})", _code(error)) from error
    cli.show(LeaseRevoked(lease_id, response))


@command("timetolive", short_help="Get lease information")
@click.argument("arguments", nargs=-1, metavar="LEASE")
@click.option("--keys", is_flag=True, help="get keys attached to this lease")
@click.pass_obj
def timetolive(cli: Cli, arguments: tuple[str, ...], *, keys: bool) -> None:
    """Show the time remaining on a lease."""
    cli.check()
    lease_id = parse_lease(_only(arguments, "timetolive"))
    cli.show(TimeToLive(cli.client.time_to_live(lease_id, keys=keys), keys))


@command("list", short_help="List all active leases")
@click.pass_obj
def list_leases(cli: Cli) -> None:
    """List all active leases."""
    cli.check()
    cli.show(cli.client.leases())


@command("keep-alive", short_help="Keeps leases alive (renew)")
@click.argument("arguments", nargs=-1, metavar="LEASE")
@click.option("--once", is_flag=True, help="renew the lease once and exit")
@click.pass_obj
def keep_alive(cli: Cli, arguments: tuple[str, ...], *, once: bool) -> None:
    """Keep a lease alive by renewing it periodically.

    The command runs until you interrupt it. It fails if no member answers at the start, or if the lease is revoked or
    cannot be renewed in time.
    """
    cli.check()
    lease_id = parse_lease(_only(arguments, "keep-alive"))
    if once:
        try:
            renewal = cli.client.keep_alive_once(lease_id)
        except ZetcdError as error:
            raise CtlError(str(error), Exit.BAD_CONNECTION) from error
        cli.show(renewal)
        return
    try:
        _check_renewal(cli, lease_id)
        for renewal in cli.client.keep_alive(lease_id):
            cli.show(renewal)
    except LeaseNotFound as error:
        if isinstance(error.__cause__, ZetcdError):
            raise CtlError(
                f"lease {lease_id:016x} is no longer kept alive. It could not be renewed within its TTL, so it may "
                f"have expired: {error.__cause__}"
            ) from None
        if cli.is_simple:
            emit(b"lease %016x expired or revoked.\n" % lease_id)
        raise CtlError(f"lease {lease_id:016x} is no longer kept alive") from None


def _check_renewal(cli: Cli, lease_id: int) -> None:
    """Report why renewals fail. Until one succeeds, the TTL is unknown, so they are retried without a limit."""
    try:
        cli.client.keep_alive_once(lease_id)
    except ZetcdError as error:
        if error.retry is RetryClass.NEVER or isinstance(error, NotConnected):
            raise
        warn(f"lease {lease_id:016x} has not been renewed yet, and may expire: {error}")


for each in (grant, revoke, timetolive, list_leases, keep_alive):
    lease.add_command(each)
