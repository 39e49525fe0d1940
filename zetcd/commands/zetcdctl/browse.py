"""Commands that show the web console's data in a terminal.

These are ``overview``, ``children``, ``history`` and ``du``.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Final

import click
import msgspec
from msgspec.structs import asdict, replace

from zetcd.api.sizes import LargestChildren
from zetcd.commands.progress_bars import show_progress
from zetcd.commands.zetcdctl.cli import Cli, command, emit, raw_bytes
from zetcd.commands.zetcdctl.du_text import du_lines, key_text, progress_text
from zetcd.commands.zetcdctl.printer import unsupported
from zetcd.commands.zetcdctl.status import POLL_SECONDS, with_program
from zetcd.commands.zetcdctl.top import program_of
from zetcd.errors import Code, NotCapable, UnknownMessage, ZetcdError
from zetcd.health.overview import Overview, from_json
from zetcd.health.overview.text import overview_text
from zetcd.health.verdict.text import table
from zetcd.health.words import timestamp
from zetcd.messages import browse

#: How many times to poll for details about the other members. A member's details are not available until it sends its
#: next report.
_DETAILS_POLLS: Final = 6
_PAGE_ITEMS: Final = 500
_CONSISTENCY: Final = click.option(
    "--consistency",
    type=click.Choice(["l", "s"]),
    default="l",
    help="Linearizable(l) or Serializable(s)",
)
_SEPARATOR: Final = click.option(
    "--separator",
    type=raw_bytes,
    default="/",
    help='separator between levels in the key hierarchy (default "/")',
)
_LIMIT: Final = click.option(
    "--limit", type=click.IntRange(min=0), default=0, help="Maximum number of results"
)


def _is_json(cli: Cli) -> bool:
    cli.check()
    if cli.flags.write_out not in ("simple", "table", "json"):
        raise unsupported(cli.flags.write_out)
    return cli.flags.write_out == "json"


def _call[R: browse.BrowseResponse](cli: Cli, request: browse.BrowseRequest, kind: type[R]) -> R:
    try:
        return cli.client.call(request, kind)
    except ZetcdError as error:
        if isinstance(error, UnknownMessage) or error.code is Code.UNIMPLEMENTED:
            raise NotCapable("this command requires a member running zetcd") from None
        raise


def _page_limit(limit: int, found: int) -> int:
    return min(_PAGE_ITEMS, limit - found) if limit else _PAGE_ITEMS


def _lines(lines: list[str]) -> bytes:
    return "".join(f"{line}\n" for line in lines).encode()


@command(
    "overview", short_help="Shows cluster health, member processes and the last hour's activity"
)
@click.pass_obj
def overview(cli: Cli) -> None:
    """Show the information from the console's main page.

    The command itself does not require a quorum, but logging in does.
    """
    is_json = _is_json(cli)
    found = _overview(cli)
    for _ in range(_DETAILS_POLLS):
        if _is_complete(found):
            break
        time.sleep(POLL_SECONDS)
        found = _overview(cli)
    if is_json:
        emit(msgspec.json.encode(found) + b"\n")
        return
    verdict = with_program(found.verdict, program_of(cli))
    emit(overview_text(msgspec.structs.replace(found, verdict=verdict)).encode())


def _overview(cli: Cli) -> Overview:
    return from_json(_call(cli, browse.OverviewRequest(), browse.OverviewResponse).overview)


def _is_complete(found: Overview) -> bool:
    answering = {each.id for each in found.verdict.members if each.answers}
    return found.needs_user or answering <= {each.id for each in found.details}


@command("children", short_help="Lists the immediate children of a key prefix")
@click.argument("prefix", type=raw_bytes, default="")
@_SEPARATOR
@click.option("--rev", type=click.IntRange(min=0), default=0, help="Specify the kv revision")
@_LIMIT
@_CONSISTENCY
@click.pass_obj
def children(
    cli: Cli, *, prefix: bytes, separator: bytes, rev: int, limit: int, consistency: str
) -> None:
    """List the keys and prefixes directly under PREFIX.

    Each prefix is shown with the number of keys it contains. Only keys that you have permission to read are included.
    """
    is_json = _is_json(cli)
    request = browse.ChildrenRequest(prefix, separator, revision=rev)
    for page in _children(cli, replace(request, serializable=consistency == "s"), limit):
        if is_json:
            emit(b"".join(msgspec.json.encode(asdict(each)) + b"\n" for each in page))
        else:
            emit(_lines([_child_line(each) for each in page]))


def _children(
    cli: Cli, request: browse.ChildrenRequest, limit: int
) -> Iterator[tuple[browse.Child, ...]]:
    """Yield the children one page at a time, reading all pages at the same revision."""
    found = 0
    while True:
        request = replace(request, limit=_page_limit(limit, found))
        page = _call(cli, request, browse.ChildrenResponse)
        yield page.children
        found += len(page.children)
        if not page.next or 0 < limit <= found:
            return
        revision = request.revision or page.header.revision
        request = replace(request, start=page.next, revision=revision)


def _child_line(child: browse.Child) -> str:
    key = key_text(child.key)
    if not child.count:
        return key
    unit = "key" if child.count == 1 and not child.is_partial else "keys"
    return f"{key}  ({child.count}{'+' * child.is_partial} {unit})"


@command("history", short_help="Lists the changes to a key, newest first")
@click.argument("name", type=raw_bytes, metavar="KEY")
@_LIMIT
@_CONSISTENCY
@click.pass_obj
def history(cli: Cli, *, name: bytes, limit: int, consistency: str) -> None:
    """List the puts and deletes in the history of KEY.

    To see the value at a particular revision, run `get KEY --rev REVISION`.
    """
    is_json = _is_json(cli)
    changes: list[browse.KeyChange] = []
    while True:
        before = changes[-1].revision if changes else 0
        wanted = _page_limit(limit, len(changes))
        request = browse.HistoryRequest(name, before, wanted, consistency == "s")
        page = _call(cli, request, browse.HistoryResponse)
        changes += page.changes
        if not page.more or 0 < limit <= len(changes):
            break
    if is_json:
        emit(b"".join(msgspec.json.encode(asdict(each)) + b"\n" for each in changes))
        return
    heading = ("REVISION", "CHANGE", "BYTES", "LEASE", "APPLIED")
    lines = table([heading, *map(_change_row, changes)]) if changes else ["The key has no history."]
    if page.compact_revision and not page.more:
        lines.append(f"History before revision {page.compact_revision} has been compacted.")
    emit(_lines(lines))


def _change_row(change: browse.KeyChange) -> tuple[str, ...]:
    what = {0: "deleted", 1: "created"}.get(change.version, "changed")
    times = (("after", change.earliest), ("before", change.latest))
    return (
        str(change.revision),
        what,
        str(change.value_bytes) if change.version else "-",
        f"{change.lease:x}" if change.lease else "-",
        ", ".join(f"{word} {timestamp(second)}" for word, second in times if second) or "-",
    )


@command("du", short_help="Shows which keys and prefixes use the most space")
@click.argument("prefix", type=raw_bytes, default="")
@_SEPARATOR
@click.option(
    "--limit",
    type=click.IntRange(min=1, max=10_000),
    default=20,
    help="number of entries to list, largest first (default 20)",
)
@_CONSISTENCY
@click.pass_obj
def du(cli: Cli, *, prefix: bytes, separator: bytes, limit: int, consistency: str) -> None:
    """Show the key count and size of each child of PREFIX.

    The largest children are listed first, with live data and history shown separately. Only keys that you have
    permission to read are included.
    """
    is_json = _is_json(cli)
    request = browse.SizesRequest(prefix, separator, serializable=consistency == "s")
    largest = LargestChildren(request, limit)
    try:
        while largest.request is not None:
            page = _call(cli, largest.request, browse.SizesResponse)
            largest.add(page)
            show_progress(progress_text(largest.total, page.keys_left) if page.next else "")
    finally:
        show_progress("")
    if is_json:
        found = {
            "total": asdict(largest.total),
            "child_count": largest.child_count,
            "children": [asdict(each) for each in largest.children],
        }
        emit(msgspec.json.encode(found) + b"\n")
    else:
        emit(_lines(du_lines(largest, separator, program_of(cli))))
