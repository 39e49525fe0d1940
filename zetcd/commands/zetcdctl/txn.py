"""The ``txn`` command, which reads three sections of input, each terminated by a blank line."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Final

import click

from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import bad_arguments, warn
from zetcd.commands.zetcdctl.standard_input import next_line, read_input
from zetcd.commands.zetcdctl.txn_syntax import invalid, parse_compare, parse_operation
from zetcd.common.go_text import quote
from zetcd.messages.kv import TxnRequest, TxnResponse

_SHOWN_BYTES: Final = 60
#: How long to wait for the end of a pipe. Some programs close it only after they have read the result.
_END_SECONDS: Final = 2.0

#: The prompts for the three sections. They are only shown with ``--interactive``.
PROMPTS: Final = (
    "compares:",
    "success requests (get, put, del):",
    "failure requests (get, put, del):",
)


def read_txn(lines: Iterable[str], prompt: Callable[[str], None]) -> TxnRequest:
    """Parse ``lines`` as a transaction.

    Raises:
        CtlError: a line is invalid, or the input ends early.
    """
    remaining = iter(lines)
    prompt(PROMPTS[0])
    compares = _section(remaining, parse_compare)
    prompt(PROMPTS[1])
    success = _section(remaining, parse_operation)
    prompt(PROMPTS[2])
    failure = _section(remaining, parse_operation)
    return TxnRequest(compares, success, failure)


def _section[T](lines: Iterator[str], parse: Callable[[str], T]) -> tuple[T, ...]:
    """Parse lines up to the next blank line."""
    parsed: list[T] = []
    for line in lines:
        if not line.endswith("\n"):
            break
        if not line.strip():
            return tuple(parsed)
        parsed.append(parse(line.rstrip("\r\n")))
    raise invalid(
        "the input ended early, so nothing was executed. Each of the three sections must end with a blank line"
    )


def stdin_lines() -> Iterator[str]:
    """Yield lines from stdin as they arrive, preserving any bytes that are not valid UTF-8."""
    for line in read_input(by_line=True):
        yield line.decode("utf-8", "surrogateescape")


@command("txn", short_help="Processes multiple requests in a single transaction")
@click.argument("arguments", nargs=-1, metavar="")
@click.option(
    "-i", "--interactive", is_flag=True, help="prompt for each section of the transaction"
)
@click.pass_obj
def txn(cli: Cli, arguments: tuple[str, ...], *, interactive: bool) -> None:
    r"""Read a transaction from stdin and execute it atomically.

    The input consists of three sections: the comparisons, the requests to run on success, and the requests to run on
    failure. Each must end with a blank line, so that input that was cut off is never executed.

    For example, the first section could contain 'mod("key") > "0"', the second 'put key "new value"', and the third
    'get key'.
    """
    cli.check()
    if arguments:
        raise bad_arguments("txn command does not accept argument")

    def prompt(text: str) -> None:
        if interactive:
            sys.stdout.write(text + "\n")
            sys.stdout.flush()

    _ = cli.credentials  # A password precedes the transaction in the input.
    request = read_txn(stdin_lines(), prompt)
    _refuse_surplus(is_interactive=interactive)
    cli.show(cli.client.call(request, TxnResponse))


def _refuse_surplus(*, is_interactive: bool) -> None:
    """Check the rest of the input before the commit, after which a failure would invite a repetition."""
    is_terminal = sys.stdin.isatty()
    if is_interactive and is_terminal:
        return
    waits = not (is_interactive or is_terminal)
    surplus = next_line(_END_SECONDS if waits else 0.0)
    if surplus:
        raise invalid(
            f"{quote(surplus[:_SHOWN_BYTES])} follows the third section, so nothing was executed. Check the blank "
            "lines, and run txn once for each transaction"
        )
    if surplus is None and waits:
        warn(
            f"the input has not ended after {_END_SECONDS:g} s, so this transaction is executed, and anything later is "
            "ignored. To avoid the wait, close the input or add --interactive."
        )
