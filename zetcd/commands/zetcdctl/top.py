"""The ``top`` command, which shows client activity over the last minute and suggests a suitable limit."""

from __future__ import annotations

import os
import shutil
import sys
import textwrap
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import click
import msgspec
from msgspec.structs import replace

from zetcd.client import Client
from zetcd.commands.zetcdctl.cli import Cli, command, emit, environment
from zetcd.commands.zetcdctl.printer import unsupported
from zetcd.common.shell_text import shell_quote
from zetcd.common.units import binary_size_text
from zetcd.errors import Code, NotCapable, UnknownMessage, ZetcdError
from zetcd.health.top import ROWS_MAX, Row, Top, from_json
from zetcd.health.top.advice import format_prefix
from zetcd.health.verdict import Step
from zetcd.health.verdict.text import table
from zetcd.messages.request_text import printable
from zetcd.messages.top import TopRequest, TopResponse

_REFRESH_SECONDS: Final = 2.0
#: The request timeout. It leaves time for authentication, and for the member to wait a few seconds for its peers.
_TIMEOUT_SECONDS: Final = 15.0
_COLUMNS: Final = (
    "CALLS",
    "CALLS/S",
    "READS",
    "WRITES",
    "RECEIVED",
    "SENT",
    "WATCHERS",
    "BACKLOG",
    "BEHIND",
)
#: The number of screen lines reserved for everything other than the rows of the three tables.
_OTHER_LINES: Final = 21
#: The flags to carry over to suggested commands. Passwords and tokens are never included.
_REPEATED_FLAGS: Final = ("endpoints", "cacert", "cert", "key", "user")
_TEXT_COLUMNS: Final = 96
_CLEAR: Final = "\x1b[H\x1b[2J"


@command("top", short_help="Shows the busiest clients over the last minute and suggests a limit")
@click.option("--once", is_flag=True, help="print the table once and exit, even on a terminal")
@click.pass_obj
def top(cli: Cli, *, once: bool) -> None:
    """Show cluster load by user, client address and key prefix.

    The output includes the number of reads, writes, bytes and watchers across all members. If authentication is
    enabled, this command requires administrator access.

    On a terminal, the table is refreshed until you press Ctrl-C.
    """
    cli.check()
    if cli.flags.write_out not in ("simple", "table", "json"):
        raise unsupported(cli.flags.write_out)
    if cli.flags.write_out == "json":
        emit(msgspec.json.encode(_query(cli)) + b"\n")
    elif once or not sys.stdout.isatty():
        emit(top_text(_query(cli)).encode())
    else:
        with suppress(KeyboardInterrupt):
            _show_live(cli)


def _show_live(cli: Cli) -> None:
    found = _query(cli)
    while True:
        rows = max(3, (shutil.get_terminal_size().lines - _OTHER_LINES) // 3)
        emit(f"{_CLEAR}{top_text(found, rows)}".encode())
        time.sleep(_REFRESH_SECONDS)
        while True:
            try:
                found = _query(cli)
                break
            except ZetcdError as error:
                emit(f"Failed to refresh the table: {printable(str(error))}\n".encode())
                time.sleep(_REFRESH_SECONDS)


def _query(cli: Cli) -> Top:
    if "command_timeout" not in cli.given:
        cli.flags.command_timeout = _TIMEOUT_SECONDS
    found = _fetch_top(cli.client)
    # Try the other endpoints. During a migration, some of them may be etcd.
    for endpoint in cli.endpoints if len(cli.endpoints) > 1 else ():
        if found is None:
            with suppress(ZetcdError), cli.client_of(endpoint) as client:
                found = _fetch_top(client)
    if found is None:
        raise NotCapable("this command requires a member running zetcd")
    load_advice = None if found.load_advice is None else _with_program_name(found.load_advice, cli)
    return replace(found, advice=_with_program_name(found.advice, cli), load_advice=load_advice)


def _with_program_name(step: Step, cli: Cli) -> Step:
    return replace(step, command=step.command.replace("zetcdctl", program_of(cli), 1))


def _fetch_top(client: Client) -> Top | None:
    """Fetch the load statistics, or return None if the member does not support the request."""
    try:
        return from_json(client.call(TopRequest(), TopResponse).top)
    except ZetcdError as error:
        if isinstance(error, UnknownMessage) or error.code is Code.UNIMPLEMENTED:
            return None
        raise


def program_of(cli: Cli) -> str:
    """Return a ``zetcdctl`` command prefix with the same connection flags as the current invocation."""
    words = ["zetcdctl"]
    for name in _REPEATED_FLAGS:
        value = getattr(cli.flags, name)
        if name in cli.given and value != environment(name.upper()):
            if name == "user" and not cli.flags.password:
                value = value.partition(":")[0]
            words.append(f"--{name}={shell_quote(os.fsencode(value))}")
    if cli.flags.insecure_skip_tls_verify:
        words.append("--insecure-skip-tls-verify")
    return " ".join(words)


def top_text(found: Top, rows_max: int = ROWS_MAX + 1) -> str:
    """Render the load tables, followed by any advice and suggested commands."""
    cells: list[Sequence[str]] = [("", *_COLUMNS), _cells("total", found.total, found.seconds)]
    tables = {"USER": found.users, "ADDRESS": found.addresses, "PREFIX": found.prefixes}
    for title, rows in tables.items():
        if rows:
            cells += [("",) * len(cells[0]), (title, *_COLUMNS)]
            cells += [_cells(_name(each), each, found.seconds) for each in rows[:rows_max]]
    notes = [each.text for each in found.missing]
    if found.total.is_estimated:
        notes.append(
            "Rows marked ~ are estimated from a sample. Rows with little traffic may be missing."
        )
    advice = textwrap.wrap(found.writer, _TEXT_COLUMNS, break_on_hyphens=False)
    for step in filter(None, (found.load_advice, found.advice)):
        advice += textwrap.wrap(step.text, _TEXT_COLUMNS, break_on_hyphens=False)
        if step.command:
            advice.append(f"    {step.command}")
    title = f"Activity in the last {found.seconds} s ({', '.join(found.members) or 'no member'})"
    parts = [[title], table(cells), notes, advice]
    # The text was received over the network, so escape it before printing.
    return "\n\n".join("\n".join(map(printable, lines)) for lines in parts if lines) + "\n"


def _name(row: Row) -> str:
    if row.prefix is not None:
        return format_prefix(row.prefix) or "(none)"
    name = row.address if row.user is None else row.user
    return "(others)" if name is None else printable(name) or "(none)"


def _cells(name: str, row: Row, seconds: int) -> tuple[str, ...]:
    rate = row.calls / seconds
    return (
        name,
        f"{'~' * row.is_estimated}{row.calls:,}",
        f"{rate:,.{int(rate < 10)}f}",
        f"{row.reads:,}",
        f"{row.writes:,}",
        binary_size_text(row.received_bytes),
        binary_size_text(row.sent_bytes),
        f"{row.watchers:,}",
        binary_size_text(row.backlog_bytes),
        f"{row.revisions_behind:,}",
    )
