"""Commands for setting, removing and listing limits on users and prefixes."""

from __future__ import annotations

from typing import Final

import click

from zetcd.commands.zetcdctl.cli import Cli, command, raw_bytes
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.printer import AuthChanged
from zetcd.common.units import bytes_in
from zetcd.messages.limits import (
    Limit,
    LimitListRequest,
    LimitListResponse,
    LimitSetRequest,
    LimitSetResponse,
)

_SIZES: Final = ("bytes", "write-rate", "response-bytes")


@click.group("limit", cls=CtlGroup, short_help="Limit related commands")
def limit() -> None:
    """Manage resource limits for users and key prefixes.

    A prefix limit applies to the total usage under that prefix and is shared by all users.
    """


def _limit_target(name: str, arguments: tuple[bytes, ...]) -> Limit:
    """Return an empty `Limit` for the user or prefix specified in the arguments."""
    if len(arguments) != 2 or arguments[0] not in {b"user", b"prefix"} or not arguments[1]:
        raise bad_arguments(
            f"limit {name} command requires either 'user NAME' or 'prefix KEY' as its arguments"
        )
    kind, place = arguments
    if kind == b"prefix":
        return Limit(prefix=place)
    return Limit(place.decode("utf-8", "surrogateescape"))


def _title(place: Limit) -> bytes:
    return b"prefix " + place.prefix if place.prefix else b"user " + place.user.encode()


def _number(flag: str, text: str | None) -> int:
    """Parse a numeric flag, or return 0 if it is not set. Byte sizes may have a unit suffix."""
    if text is None:
        return 0
    number = bytes_in(text) if flag in _SIZES or text.isdigit() else None
    if not number:
        example = "a positive integer" + (
            (" with an optional unit (for example, 500000 or 64MiB)") if flag in _SIZES else ""
        )
        raise bad_arguments(f"--{flag} must be {example}, got {text!r}")
    return number


@command("set", short_help="Sets or replaces the limit for a user or prefix")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="{user NAME | prefix KEY}")
@click.option(
    "--requests",
    metavar="N",
    help="maximum number of requests per second in each of a member's gateway processes",
)
@click.option(
    "--watches",
    metavar="N",
    help="maximum number of open watches in each of a member's gateway processes",
)
@click.option("--leases", metavar="N", help="maximum number of leases that the user can hold")
@click.option(
    "--keys",
    metavar="N",
    help="maximum number of keys under the prefix (for a prefix limit) or in the user's writable ranges "
    "(for a user limit)",
)
@click.option(
    "--bytes",
    metavar="SIZE",
    help="maximum total size in bytes of keys and their latest values (applies to the same keys as --keys)",
)
@click.option(
    "--write-rate",
    metavar="SIZE",
    help="maximum number of bytes written per second through each of a member's gateway processes",
)
@click.option(
    "--request-keys",
    metavar="N",
    help="maximum number of keys that the user can scan in a single request",
)
@click.option(
    "--response-bytes",
    metavar="SIZE",
    help="maximum total size in bytes of the keys and values returned to the user in a single response",
)
@click.option(
    "--connections",
    metavar="N",
    help="maximum number of connections that the user can have open to each of a member's gateway processes",
)
@click.pass_obj
def set_limit(cli: Cli, /, arguments: tuple[bytes, ...], **flags: str | None) -> None:
    """Set resource limits for a user or prefix.

    Any resource that you do not specify is unlimited.
    """
    cli.check()
    place = _limit_target("set", arguments)
    numbers = {flag: _number(flag.replace("_", "-"), text) for flag, text in flags.items()}
    if not any(numbers.values()):
        raise bad_arguments(
            "limit set command requires at least one of --requests, --watches, --leases, --keys, --bytes, "
            "--write-rate, --request-keys, --response-bytes or --connections"
        )
    wanted = Limit(
        user=place.user,
        prefix=place.prefix,
        requests=numbers["requests"],
        watches=numbers["watches"],
        leases=numbers["leases"],
        keys=numbers["keys"],
        stored_bytes=numbers["bytes"],
        write_rate=numbers["write_rate"],
        request_keys=numbers["request_keys"],
        response_bytes=numbers["response_bytes"],
        connections=numbers["connections"],
    )
    response = cli.client.call(LimitSetRequest(wanted), LimitSetResponse)
    cli.show(AuthChanged(b"Limit of %s set" % _title(place), response.header))


@command("remove", short_help="Removes the limit for a user or prefix")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="{user NAME | prefix KEY}")
@click.pass_obj
def remove(cli: Cli, arguments: tuple[bytes, ...]) -> None:
    """Remove the limit for a user or prefix."""
    cli.check()
    place = _limit_target("remove", arguments)
    response = cli.client.call(LimitSetRequest(place), LimitSetResponse)
    title = _title(place)
    if response.before is None:
        raise CtlError(f"no limit is set for {title.decode('utf-8', 'backslashreplace')}")
    cli.show(AuthChanged(b"Limit of %s removed" % title, response.header))


@command("list", short_help="Lists all limits and their current usage")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def list_limits(cli: Cli, arguments: tuple[str, ...]) -> None:
    """List all user and prefix limits."""
    cli.check()
    if arguments:
        raise bad_arguments("limit list command does not accept any arguments")
    cli.show(cli.client.call(LimitListRequest(), LimitListResponse))


for each in (set_limit, remove, list_limits):
    limit.add_command(each)
