"""The put, get, del and compaction commands. The first three can also be used in a transaction."""

from __future__ import annotations

from typing import Final, TypedDict, Unpack

import click

from zetcd.commands.zetcdctl.cli import (
    Cli,
    CtlCommand,
    command,
    emit,
    lease_id,
    number,
    raw_bytes,
    read_stdin,
    seconds,
)
from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.commands.zetcdctl.key_text import key_range
from zetcd.commands.zetcdctl.simple import render_values
from zetcd.common.go_text import parse_int
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RangeResponse,
    SortOrder,
    SortTarget,
)
lazy from zetcd.commands.zetcdctl.sent_write import finish_write

_ORDERS: Final = {"": SortOrder.NONE, "ASCEND": SortOrder.ASCEND, "DESCEND": SortOrder.DESCEND}
_TARGETS: Final = {
    "": SortTarget.KEY,
    "CREATE": SortTarget.CREATE,
    "KEY": SortTarget.KEY,
    "MODIFY": SortTarget.MOD,
    "VALUE": SortTarget.VALUE,
    "VERSION": SortTarget.VERSION,
}


def _write[T: PutResponse | DeleteRangeResponse](
    cli: Cli, request: PutRequest | DeleteRangeRequest, kind: type[T]
) -> None:
    """Send a write, unless the fast path has done so, and print its response."""
    sent = cli.sent_write
    cli.show(finish_write(cli, sent, request, kind) if sent else cli.client.call(request, kind))


# --- put --------------------------------------------------------------------------------------------


class PutFlags(TypedDict):
    """The parameters of ``put``."""

    arguments: tuple[bytes, ...]
    lease: int
    prev_kv: bool
    ignore_value: bool
    ignore_lease: bool


def put_request(stdin: bytes | None, **flags: Unpack[PutFlags]) -> PutRequest:
    """Build a put request.

    If no value is specified, it is taken from ``stdin``. ``stdin`` is None when no input is available.
    """
    arguments = flags["arguments"]
    if flags["ignore_value"] and len(arguments) == 2:
        raise bad_arguments("put command needs only 1 argument when 'ignore-value' is set")
    value = arguments[1] if len(arguments) == 2 else stdin
    if flags["ignore_value"]:
        value = b""
    elif not value and len(arguments) == 1:
        value = None  # Empty stdin counts as missing. An empty value must be passed explicitly.
    if not 1 <= len(arguments) <= 2 or value is None:
        raise bad_arguments("put command needs 1 argument and input from stdin or 2 arguments")
    return PutRequest(
        key=arguments[0],
        value=value,
        lease=flags["lease"],
        prev_kv=flags["prev_kv"],
        ignore_value=flags["ignore_value"],
        ignore_lease=flags["ignore_lease"],
    )


@command("put", short_help="Puts the given key into the store")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="KEY [VALUE]")
@click.option(
    "--lease", type=lease_id, default=0, help="lease ID (in hexadecimal) to attach to the key"
)
@click.option("--prev-kv", is_flag=True, help="return the previous key-value pair")
@click.option("--ignore-value", is_flag=True, help="update the key using its current value")
@click.option("--ignore-lease", is_flag=True, help="update the key using its current lease")
@click.option(
    "--ttl",
    type=seconds,
    help="expire the key after this time (such as 300 or 5m), unless it is written again",
)
@click.pass_obj
def put(cli: Cli, *, ttl: int | None, **flags: Unpack[PutFlags]) -> None:
    """Set the value of a key.

    If VALUE is omitted, it is read from standard input.
    """
    cli.check()
    if ttl is not None and (flags["lease"] or flags["ignore_lease"]):
        raise bad_arguments(
            "`--ttl` creates a lease, so it cannot be used with `--lease` or `--ignore-lease`"
        )
    needs_stdin = len(flags["arguments"]) == 1 and not flags["ignore_value"]
    request = put_request(read_stdin() if needs_stdin else None, **flags)
    if ttl is None:
        _write(cli, request, PutResponse)
    else:
        is_prev, is_kept = request.prev_kv, request.ignore_value
        wanted = PutTTLRequest(request.key, request.value, ttl, is_prev, is_kept)
        cli.show(cli.client.call(wanted, PutTTLResponse))


# --- get --------------------------------------------------------------------------------------------


class GetFlags(TypedDict):
    """The parameters of ``get`` that are also valid inside a transaction."""

    arguments: tuple[bytes, ...]
    consistency: str
    order: str
    sort_by: str
    limit: int
    prefix: bool
    from_key: bool
    rev: int
    keys_only: bool
    count_only: bool
    print_value_only: bool
    min_create_rev: int
    max_create_rev: int
    min_mod_rev: int
    max_mod_rev: int


def get_request(**flags: Unpack[GetFlags]) -> RangeRequest:
    """Build the range request for a ``get`` command."""
    if flags["keys_only"] and flags["count_only"]:
        raise bad_arguments(
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one"
        )
    if flags["consistency"] not in ("l", "s"):
        raise bad_arguments(f'unknown consistency flag "{flags["consistency"]}"')
    order = _ORDERS.get(flags["order"].upper())
    if order is None:
        raise bad_arguments(f"bad sort order {flags['order']}")
    target = _TARGETS.get(flags["sort_by"].upper())
    if target is None:
        raise bad_arguments(f"bad sort target {flags['sort_by']}")
    key, range_end = key_range(
        flags["arguments"],
        "get command needs one argument as key and an optional argument as range_end",
        is_prefix=flags["prefix"],
        is_from_key=flags["from_key"],
    )
    return RangeRequest(
        key=key,
        range_end=range_end,
        limit=flags["limit"],
        revision=flags["rev"],
        sort_order=order,
        sort_target=target,
        serializable=flags["consistency"] == "s",
        keys_only=flags["keys_only"],
        count_only=flags["count_only"],
        min_mod_revision=flags["min_mod_rev"],
        max_mod_revision=flags["max_mod_rev"],
        min_create_revision=flags["min_create_rev"],
        max_create_revision=flags["max_create_rev"],
    )


@command("get", short_help="Gets the key or a range of keys")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="KEY [RANGE_END]")
@click.option("--consistency", default="l", help="linearizable (l) or serializable (s)")
@click.option("--order", default="", help="order of results: ASCEND or DESCEND")
@click.option("--sort-by", default="", help="sort target: CREATE, KEY, MODIFY, VALUE or VERSION")
@click.option("--limit", type=number, default=0, help="maximum number of results")
@click.option("--prefix", is_flag=True, help="get keys with matching prefix")
@click.option(
    "--from-key", is_flag=True, help="get keys that are greater than or equal to the given key"
)
@click.option("--rev", type=number, default=0, help="revision at which to read the keys")
@click.option("--keys-only", is_flag=True, help="get only the keys")
@click.option("--count-only", is_flag=True, help="get only the count")
@click.option("--print-value-only", is_flag=True, help="print only the values")
@click.option("--min-create-rev", type=number, default=0, help="minimum create revision")
@click.option("--max-create-rev", type=number, default=0, help="maximum create revision")
@click.option("--min-mod-rev", type=number, default=0, help="minimum modification revision")
@click.option("--max-mod-rev", type=number, default=0, help="maximum modification revision")
@click.option(
    "--stream", is_flag=True, expose_value=False, help="accepted for compatibility, but ignored"
)
@click.pass_obj
def get(cli: Cli, **flags: Unpack[GetFlags]) -> None:
    """Get a key or a range of keys.

    Specify RANGE_END to get the keys in the range [KEY, RANGE_END), or use --prefix to get all keys that start with
    KEY.
    """
    cli.check()
    request = get_request(**flags)
    if flags["count_only"] and cli.flags.write_out not in ("fields", "json"):
        raise bad_arguments("--count-only is only for `--write-out=fields`")
    if flags["print_value_only"] and not cli.is_simple:
        raise bad_arguments("print-value-only is only for `--write-out=simple`")
    response = cli.client.call(request, RangeResponse)
    if flags["print_value_only"]:
        emit(render_values(response, cli.flags.hex))
    else:
        cli.show(response)


# --- del --------------------------------------------------------------------------------------------


class DeleteFlags(TypedDict):
    """The parameters of ``del``."""

    arguments: tuple[bytes, ...]
    prefix: bool
    from_key: bool
    range: bool
    prev_kv: bool


def delete_request(**flags: Unpack[DeleteFlags]) -> DeleteRangeRequest:
    """Build the delete request for a ``del`` command."""
    key, range_end = key_range(
        flags["arguments"],
        "del command needs one argument as key and an optional argument as range_end",
        is_prefix=flags["prefix"],
        is_from_key=flags["from_key"],
    )
    return DeleteRangeRequest(key, range_end, flags["prev_kv"])


@command("del", short_help="Removes the specified key or range of keys")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="KEY [RANGE_END]")
@click.option("--prefix", is_flag=True, help="delete keys with matching prefix")
@click.option(
    "--from-key", is_flag=True, help="delete keys that are greater than or equal to the given key"
)
@click.option("--range", is_flag=True, help="delete a range of keys")
@click.option("--prev-kv", is_flag=True, help="return the deleted key-value pairs")
@click.pass_obj
def delete(cli: Cli, **flags: Unpack[DeleteFlags]) -> None:
    """Delete a key or a range of keys.

    Specify RANGE_END to delete the keys in the range [KEY, RANGE_END), or use --prefix to delete all keys that start
    with KEY.
    """
    cli.check()
    _write(cli, delete_request(**flags), DeleteRangeResponse)


# --- compaction -------------------------------------------------------------------------------------


@command("compaction", short_help="Compacts the event history")
@click.argument("arguments", nargs=-1, metavar="REVISION")
@click.option(
    "--physical", is_flag=True, help="wait until all old revisions have been physically removed"
)
@click.pass_obj
def compaction(cli: Cli, arguments: tuple[str, ...], *, physical: bool) -> None:
    """Discard the key history before REVISION.

    Specify "current" to compact up to the latest revision.
    """
    cli.check()
    if len(arguments) != 1:
        raise bad_arguments("compaction command needs 1 argument")
    try:
        revision = None if arguments[0] == "current" else parse_int(arguments[0])
    except ValueError as error:
        raise bad_arguments(f"bad revision ({error})") from None
    if revision is None:
        # Use a linearizable read, because the member that handles the request may be lagging.
        revision = cli.client.call(
            RangeRequest(b"\0", count_only=True), RangeResponse
        ).header.revision
    timeout = cli.timeout_of_long_call() if physical else None
    response: CompactionResponse = cli.client.compact(revision, physical=physical, timeout=timeout)
    if cli.flags.write_out in ("simple", "table"):
        emit(b"compacted revision %d\n" % revision)
    else:
        cli.show(response)


#: The commands that are allowed inside a transaction.
PARSERS: Final[dict[str, CtlCommand]] = {"put": put, "get": get, "del": delete}
