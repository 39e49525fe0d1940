"""The ``lock`` and ``elect`` commands, which hold a lock or leadership until interrupted."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Final, NoReturn

import click

from zetcd.client import Election, LeaseSession, Lock, Watch
from zetcd.client.lock import observe
from zetcd.commands.zetcdctl.cli import Cli, command, seconds
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments, warn
from zetcd.commands.zetcdctl.job import Job
from zetcd.commands.zetcdctl.printer import unsupported
from zetcd.common.go_text import quote, text_bytes
from zetcd.errors import ZetcdError
from zetcd.messages.kv import EventType, RangeResponse, ResponseHeader

_ELECT_TTL_SECONDS: Final = 60
_SIGNAL_CHECK_SECONDS: Final = 0.1


class _Stopped(BaseException):
    """Raised on a termination signal. This is not an error, so error handlers do not catch it."""


def _stop(_number: int, _frame: object) -> None:
    raise _Stopped


@contextmanager
def _stoppable(
    stop: Callable[[int, object], None] = _stop,
    signals: Sequence[int] = (signal.SIGINT, signal.SIGTERM),
) -> Iterator[None]:
    """Call ``stop`` if one of the signals is received inside the ``with`` block."""
    before = [signal.signal(each, stop) for each in signals]
    try:
        yield
    finally:
        for each, handler in zip(signals, before, strict=True):
            signal.signal(each, handler)


def _hold_until_lost(session: LeaseSession) -> NoReturn:
    # A signal does not interrupt a wait if it arrives just before it, or at another thread. Its handler then runs only
    # when the wait ends. A timed `Event.wait` is no better, because the handler's exception can break its lock.
    while not session.lost.is_set():
        time.sleep(_SIGNAL_CHECK_SECONDS)
    raise CtlError("session expired")


# --- lock -------------------------------------------------------------------------------------------


@command("lock", short_help="Acquires a named lock")
@click.argument(
    "arguments", nargs=-1, metavar="NAME [PROGRAM ARGUMENTS ...]", type=click.UNPROCESSED
)
@click.option("--ttl", type=seconds, default=10, help="session timeout (such as 300 or 5m)")
@click.pass_obj
def lock(cli: Cli, arguments: tuple[str, ...], *, ttl: int) -> int:
    """Hold a lock while a program runs, or until interrupted.

    If PROGRAM is given, it runs with the environment variables ETCD_LOCK_KEY (the lock key) and ETCD_LOCK_REV (the
    fencing token), and zetcdctl exits with the program's exit code.

    A signal is passed on to the program, and the lock is held until the program and its child processes have ended. A
    second signal, more than a second later, kills them. SIGHUP does not count as either of the two.
    """
    cli.check()
    if not arguments:
        raise bad_arguments("lock takes a lock name argument and an optional command to execute")
    job = Job(arguments[1:]) if len(arguments) > 1 else None
    if job is None and cli.flags.write_out == "table":
        raise unsupported("table")
    # The job's handlers outlast the session, so that a late signal cannot replace the job's exit code.
    with ExitStack() as handlers, LeaseSession(cli.client, ttl) as session:
        held = Lock(session, text_bytes(arguments[0]))
        try:
            with _stoppable():
                held.acquire()
                if job is None:
                    return _hold_lock(cli, session, held)
            handlers.enter_context(_stoppable(job.on_signal, job.signals))
            variables = {b"ETCD_LOCK_KEY": held.key, b"ETCD_LOCK_REV": b"%d" % held.fencing_token}
            return job.run({**os.environb, **variables}, _LossWarning(cli, session, held).check)
        except _Stopped:
            if job is not None:
                raise job.not_started() from None
            return 0
        finally:
            if not session.is_lost:
                held.release()


def _hold_lock(cli: Cli, session: LeaseSession, held: Lock) -> int:
    """Print the lock key, then block until the lease is lost or a signal is received."""
    response = cli.client.get(held.key)
    if not response.kvs:
        raise CtlError("lock lost on init")
    cli.show(response)
    _hold_until_lost(session)


class _LossWarning:
    """Warns once if the lock is lost. It watches the key, because the next renewal may be a third of the TTL away."""

    def __init__(self, cli: Cli, session: LeaseSession, held: Lock) -> None:
        self._session = session
        self._key = held.key
        self._has_warned = False
        self._watch: Watch | None = None
        with suppress(ZetcdError):
            self._watch = cli.client.watch(held.key)

    def check(self) -> None:
        if not self._has_warned and (self._session.is_lost or self._is_deleted()):
            self._has_warned = True
            warn(
                f"the lock {quote(self._key)} was lost, so another holder may run. The program is not stopped."
            )

    def _is_deleted(self) -> bool:
        with suppress(ZetcdError):
            if self._watch is not None and (response := self._watch.next(0.001)):
                return any(each.type == EventType.DELETE for each in response.events)
        return False


# --- elect ------------------------------------------------------------------------------------------


@command("elect", short_help="Observes and participates in leader election")
@click.argument("arguments", nargs=-1, metavar="NAME [PROPOSAL]")
@click.option("-l", "--listen", is_flag=True, help="observe the election instead of campaigning")
@click.pass_obj
def elect(cli: Cli, arguments: tuple[str, ...], *, listen: bool) -> None:
    """Campaign in a leader election, or observe one.

    The command campaigns with PROPOSAL as its value and, once elected, remains the leader until interrupted. With
    --listen, it prints each new leader instead of campaigning.
    """
    cli.check()
    if not 1 <= len(arguments) <= 2:
        raise bad_arguments(
            "elect takes one election name argument and an optional proposal argument"
        )
    name = text_bytes(arguments[0])
    if len(arguments) == 1 and not listen:
        raise bad_arguments("no proposal argument but -l not set")
    try:
        with _stoppable():
            if listen:
                if len(arguments) == 2:
                    raise bad_arguments("proposal given but -l is set")
                _listen(cli, name)
            else:
                _campaign(cli, name, text_bytes(arguments[1]))
    except _Stopped:
        return


def _listen(cli: Cli, name: bytes) -> None:
    for leader in observe(cli.client, name):
        header = ResponseHeader(leader.mod_revision, 0)
        cli.show(RangeResponse(header, (leader,), count=1))


def _campaign(cli: Cli, name: bytes, proposal: bytes) -> None:
    with LeaseSession(cli.client, _ELECT_TTL_SECONDS) as session:
        election = Election(session, name)
        try:
            election.campaign(proposal)
            cli.show(cli.client.get(election.key))
            _hold_until_lost(session)
        finally:
            if not session.is_lost:
                election.resign()
