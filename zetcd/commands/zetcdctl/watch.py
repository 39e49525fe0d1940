"""The ``watch`` command, which prints events and optionally runs a program for each one.

Interactive mode supports multiple watches at once.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from select import select
from typing import Final, TypedDict, Unpack, cast

import click
from msgspec.structs import replace

from zetcd.client import Watch, WatchCompacted
from zetcd.client.call import at_deadline
from zetcd.commands.zetcdctl.cli import (
    Cli,
    command,
    emit,
    environment,
    number,
    raw_bytes,
    trailing_args,
)
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.key_text import key_range
from zetcd.commands.zetcdctl.txn_syntax import invalid, split_line
from zetcd.common.go_text import quote, text_bytes
from zetcd.errors import DeadlineExceeded, NoLeader, ZetcdError
from zetcd.messages.kv import EventType
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

#: How long to block on a single watch before polling stdin and the other watches.
_POLL_SECONDS: Final = 0.05
#: How long to wait before asking a member without a leader again.
_REOPEN_SECONDS: Final = 0.25
_USAGE: Final = "watch command requires a key, either as an argument or in ETCDCTL_WATCH_KEY"


class WatchFlags(TypedDict):
    """The options accepted by the ``watch`` command and by ``watch ...`` lines in interactive mode."""

    arguments: tuple[bytes, ...]
    interactive: bool
    prefix: bool
    rev: int
    prev_kv: bool
    progress_notify: bool


@dataclass(slots=True)
class Outage:
    """A period during which a watch is disconnected, or its member has no leader."""

    began_at: float
    is_reported: bool = False


@dataclass(slots=True)
class ActiveWatch:
    """An open watch and an optional program to run for each event."""

    watch: Watch
    request: WatchCreateRequest
    program: list[str] = field(default_factory=list)
    outage: Outage | None = None


def watch_create_request(flags: WatchFlags) -> WatchCreateRequest:
    """Build the request that creates a watch. If no key was given, read it from the environment."""
    arguments = flags["arguments"]
    if not arguments:
        names = ("WATCH_KEY", "WATCH_RANGE_END")
        arguments = tuple(text_bytes(value) for value in map(environment, names) if value)
    key, range_end = key_range(arguments, _USAGE, is_prefix=flags["prefix"], is_from_key=False)
    return WatchCreateRequest(
        0,
        key,
        range_end,
        start_revision=flags["rev"],
        prev_kv=flags["prev_kv"],
        progress_notify=flags["progress_notify"],
    )


@command("watch", keeps_rest=True, short_help="Watches keys or prefixes for events")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="[KEY [RANGE_END]] [-- PROGRAM ...]")
@click.option(
    "-i", "--interactive", is_flag=True, help='read "watch" and "progress" commands from stdin'
)
@click.option("--prefix", is_flag=True, help="watch all keys with the given prefix")
@click.option("--rev", type=number, default=0, help="revision to start watching from")
@click.option("--prev-kv", is_flag=True, help="include the previous key-value pair in each event")
@click.option("--progress-notify", is_flag=True, help="request periodic progress notifications")
@click.pass_obj
def watch(cli: Cli, **flags: Unpack[WatchFlags]) -> None:
    """Watch a key, range or prefix and print every change.

    If RANGE_END is given, the watch covers the keys from KEY up to RANGE_END.

    If a program is given after --, it is run for each event. The program receives the environment variables
    ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE. If it fails, the watch ends with
    exit code 1.
    """
    cli.check()
    if flags["interactive"]:
        _interact(cli)
        return
    # Like etcdctl, treat everything after -- as the program, even if no key was given.
    program = trailing_args()
    watching = _start(cli, watch_create_request(flags), program)
    try:
        while not watching.watch.is_closed:
            _follow(cli, watching, cli.flags.command_timeout)
    except WatchCompacted as error:
        raise _report_compacted(error) from error


def _start(cli: Cli, request: WatchCreateRequest, program: list[str]) -> ActiveWatch:
    """Open a watch that notices when its member has no leader, since it would then miss the others' changes."""
    # Over the etcd API, the client notices that by itself, and reports it as an interruption.
    request = replace(request, need_leader=not cli.is_web)
    return ActiveWatch(_open(cli, request), request, program)


def _open(cli: Cli, request: WatchCreateRequest) -> Watch:
    """Open a watch. Wait for a leader until the command timeout."""
    deadline = time.monotonic() + cli.flags.command_timeout
    while True:
        try:
            return cli.client.open_watch(request)
        except NoLeader as error:
            cli.client.wait(min(_REOPEN_SECONDS, cli.flags.command_timeout))
            if time.monotonic() >= deadline:
                raise at_deadline(error) from None


def _read(cli: Cli, watching: ActiveWatch, timeout: float) -> ZetcdError | None:
    """Handle the watch's next responses, and return the reason why it waits to resume, if it does."""
    watch = watching.watch
    try:
        while (response := watch.next(timeout)) is not None:
            watching.outage = None
            _handle(cli, watching, response)
            timeout = 0
    except NoLeader:
        watching.outage = watching.outage or Outage(time.monotonic())
        try:
            watching.watch = _open(
                cli, replace(watching.request, start_revision=watch.next_revision)
            )
        except ZetcdError as error:
            if not (error.is_at_deadline or isinstance(error, DeadlineExceeded)):
                raise
            return error
    return watching.watch.interruption


def _follow(cli: Cli, watching: ActiveWatch, timeout: float) -> None:
    """Follow the watch for a while, and warn once for each outage, because a removed member never comes back."""
    if (error := _read(cli, watching, timeout)) is None:
        watching.outage = None
        return
    outage = watching.outage = watching.outage or Outage(time.monotonic())
    if not outage.is_reported and time.monotonic() - outage.began_at >= cli.flags.command_timeout:
        outage.is_reported = True
        warn(
            f"the watch on {quote(watching.request.key)} is still reconnecting: {error}. It resumes when a member "
            "with a leader answers. If members were replaced, run it again with the new --endpoints and "
            f"--rev {watching.watch.next_revision}."
        )


def _report_compacted(error: WatchCompacted) -> CtlError:
    sys.stderr.write(
        f"watch was canceled (etcdserver: mvcc: required revision has been compacted;"
        f" compact revision {error.compact_revision})\n"
    )
    return CtlError("watch is canceled by the server", Exit.INTERRUPTED)


def _handle(cli: Cli, watching: ActiveWatch, response: WatchResponse) -> None:
    """Print a response, and run the program for each of its events."""
    if cli.is_simple and not response.events:
        emit(b"progress notify: %d\n" % response.header.revision)
    else:
        cli.show(response)
    if watching.program:
        _run_program(watching.program, response)


def _run_program(program: list[str], response: WatchResponse) -> None:
    """Run the program once for each event, passing the event in environment variables."""
    for event in response.events:
        variables = os.environb.copy()
        variables[b"ETCD_WATCH_REVISION"] = b"%d" % response.header.revision
        variables[b"ETCD_WATCH_EVENT_TYPE"] = quote(EventType(event.type).name).encode()
        variables[b"ETCD_WATCH_KEY"] = _variable(event.kv.key)
        variables[b"ETCD_WATCH_VALUE"] = _variable(event.kv.value)
        try:
            done = subprocess.run(program, env=variables, check=False)  # noqa: S603 - the user's own
        except OSError as error:
            raise CtlError(f"failed to run command {program[0]!r}: {error.strerror}") from None
        if code := done.returncode:
            cause = f"exit status {code}" if code > 0 else f"signal {-code}"
            raise CtlError(
                f"command {program} error ({cause}). To resume at this event, add --rev {event.kv.mod_revision}. "
                "To ignore such failures, write: -- sh -c 'PROGRAM || true'"
            )


def _variable(value: bytes) -> bytes:
    """Quote a value the way etcdctl does, because environment variables cannot contain arbitrary bytes."""
    return quote(value).encode("utf-8", "surrogateescape")


# --- interactive mode -------------------------------------------------------------------------------


def _interact(cli: Cli) -> None:
    """Run interactive mode, alternating between reading commands from stdin and printing watch responses."""
    watchings: list[ActiveWatch] = []
    try:
        for line in _lines(cli, watchings):
            _execute_line(cli, line, watchings)
    except WatchCompacted as error:
        raise _report_compacted(error) from error


def _lines(cli: Cli, watchings: list[ActiveWatch]) -> Iterator[str]:
    """Yield lines from stdin as they arrive, printing watch responses while waiting for input."""
    pending = b""
    descriptor = sys.stdin.fileno()
    while True:
        readable, _, _ = select([descriptor], [], [], 0 if watchings else None)
        if readable:
            read = os.read(descriptor, 65536)
            if not read:
                if pending or not watchings:
                    raise invalid(
                        "the input ended early. It needs a watch command, and a newline after each command"
                    )
                _drain(cli, watchings)
                return
            *lines, pending = (pending + read).split(b"\n")
            yield from (line.decode("utf-8", "surrogateescape") for line in lines)
        _serve(cli, watchings)


def _drain(cli: Cli, watchings: list[ActiveWatch]) -> None:
    """Keep printing watch responses after stdin reaches EOF."""
    while watchings:
        _serve(cli, watchings)


def _serve(cli: Cli, watchings: list[ActiveWatch]) -> None:
    """Print the pending responses from all watches, blocking briefly on the first watch only."""
    for position, watching in enumerate(watchings):
        _follow(cli, watching, 0 if position else _POLL_SECONDS)


def _execute_line(cli: Cli, line: str, watchings: list[ActiveWatch]) -> None:
    """Execute one line of interactive input."""
    words = split_line(line)
    if not words:
        return
    if words[0] == "progress":
        for watching in watchings:
            watching.watch.request_progress()
        return
    if words[0] != "watch":
        raise invalid(f'Invalid command {line} (command type should be "watch" or "progress")')
    position = words.index("--") if "--" in words else len(words)
    try:
        context = watch.make_context("watch", words[1:position])
        request = watch_create_request(cast(WatchFlags, context.params))
    except click.ClickException as error:
        raise bad_arguments(error.format_message()) from None
    watchings.append(_start(cli, request, words[position + 1 :]))
