"""The ``lock`` and ``elect`` commands, which hold a lock or leadership until interrupted."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from typing import Final

import click

from zetcd.client import Election, LeaseSession, Lock
from zetcd.client.lock import observe
from zetcd.commands.zetcdctl.cli import Cli, command, seconds
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.job import Job
from zetcd.commands.zetcdctl.job_guard import Deadlines
from zetcd.commands.zetcdctl.printer import unsupported
from zetcd.commands.zetcdctl.signals import Stopped, stoppable
from zetcd.commands.zetcdctl.tenure import Tenure
from zetcd.common.go_text import quote, text_bytes
from zetcd.errors import ZetcdError
from zetcd.messages.kv import RangeResponse, ResponseHeader

_LOCK_TTL_SECONDS: Final = 10
#: The TTL for a leader or a job, which an election or a restart must not end.
_LONG_TTL_SECONDS: Final = 60
_SIGNAL_CHECK_SECONDS: Final = 0.1


@contextmanager
def _session(cli: Cli, ttl: int) -> Iterator[LeaseSession]:
    """Yield a session whose end deletes the holder's key. A failure to end it hides no earlier error."""
    session = LeaseSession(cli.client, ttl)
    try:
        yield session
    except BaseException:
        with suppress(ZetcdError):
            session.close()
        raise
    session.close()


def _interrupted() -> CtlError:
    return CtlError("interrupted while waiting", Exit.INTERRUPTED)


def _hold(cli: Cli, tenure: Tenure) -> None:
    """Print the holder's key, and return when a signal is received.

    Raises:
        CtlError: the key or its lease was lost.
    """
    response = tenure.read_key()
    with suppress(Stopped):
        if not tenure.is_lost:
            cli.show(response)
        # A signal does not interrupt a wait if it arrives just before it, or at another thread. Its handler then runs
        # only when the wait ends. A timed `Event.wait` is no better: the handler's exception can break its lock.
        while not tenure.is_lost:
            time.sleep(_SIGNAL_CHECK_SECONDS)
        raise CtlError(f"session expired, or {quote(tenure.key)} was deleted")


# --- lock -------------------------------------------------------------------------------------------


@command("lock", short_help="Acquires a named lock")
@click.argument(
    "arguments", nargs=-1, metavar="NAME [PROGRAM ARGUMENTS ...]", type=click.UNPROCESSED
)
@click.option(
    "--ttl",
    type=seconds,
    help="session timeout (such as 300 or 5m); 60 with a program, and otherwise 10",
)
@click.option(
    "--keep-running",
    is_flag=True,
    help="let the program go on if the lock is lost, because it uses the fencing token",
)
@click.pass_obj
def lock(cli: Cli, arguments: tuple[str, ...], *, ttl: int | None, keep_running: bool) -> int:
    """Hold a lock while a program runs, or until interrupted.

    If PROGRAM is given, it runs with the environment variables ETCD_LOCK_KEY (the lock key) and ETCD_LOCK_REV (the
    fencing token), and zetcdctl exits with the program's exit code. If the lock is lost, or is about to expire, the
    program is stopped and the command fails.

    A signal is passed on to the program, and the lock is held until the program and its child processes have ended. A
    second signal, more than a second later, kills them. SIGHUP does not count as either of the two.
    """
    cli.check()
    if not arguments:
        raise bad_arguments("lock takes a lock name argument and an optional command to execute")
    job = Job(arguments[1:]) if len(arguments) > 1 else None
    if job is None and cli.flags.write_out == "table":
        raise unsupported("table")
    if ttl is None:
        ttl = _LONG_TTL_SECONDS if job else _LOCK_TTL_SECONDS
    # The job's handlers outlast the session, so that a late signal cannot replace the job's exit code.
    with ExitStack() as handlers, _session(cli, ttl) as session:
        held = Lock(session, text_bytes(arguments[0]))
        try:
            with stoppable():
                held.acquire()
                tenure = Tenure(cli.client, session, held)
                if job is None:
                    _hold(cli, tenure)
                    return Exit.SUCCESS
            handlers.enter_context(stoppable(job.on_signal, job.signals))
        except Stopped:
            raise (job.not_started() if job else _interrupted()) from None
        code = _run_fenced(job, tenure) if keep_running else _run_guarded(job, tenure, session)
        try:
            session.close()
        except ZetcdError as error:
            session.orphan()
            # The code for a failed connection would say that the job never ran.
            raise CtlError(
                f"{job.name} exited with {code}, but the lock {quote(tenure.key)} could not be released, and will "
                f"expire instead: {error}",
                code or Exit.ERROR,
            ) from error
        return code


def _run_guarded(job: Job, tenure: Tenure, session: LeaseSession) -> int:
    """Run the job, and return its exit code if the lock was held throughout."""
    code = job.run(tenure.key, tenure.token, tenure.deadlines)
    name = f"the lock {quote(tenure.key)}"
    if job.was_stopped:
        cause = "was lost" if tenure.is_deleted else "could not be kept"
        raise CtlError(f"{name} {cause}, so {job.name} was stopped")
    try:
        # The watch may lag behind. A member that is restarting gets the rest of the lease's time to answer.
        with suppress(Stopped), stoppable():
            tenure.read_key(session.seconds_left or None)
    except ZetcdError as error:
        raise CtlError(
            f"{job.name} exited with {code}, but {name} could not be confirmed: {error}",
            code or Exit.ERROR,
        ) from error
    if tenure.is_deleted:
        raise CtlError(f"{name} was lost before {job.name} exited with {code}", code or Exit.ERROR)
    return code


def _run_fenced(job: Job, tenure: Tenure) -> int:
    """Run the job to its end, and only warn if the lock is lost."""
    warn_once = cache(warn)

    def no_deadlines() -> Deadlines:
        if tenure.is_lost:
            warn_once(f"the lock {quote(tenure.key)} was lost, so another holder may run.")
        return Deadlines()

    return job.run(tenure.key, tenure.token, no_deadlines)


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
        with stoppable():
            if listen:
                if len(arguments) == 2:
                    raise bad_arguments("proposal given but -l is set")
                _listen(cli, name)
            else:
                _campaign(cli, name, text_bytes(arguments[1]))
    except Stopped:
        if not listen:
            raise _interrupted() from None


def _listen(cli: Cli, name: bytes) -> None:
    for leader in observe(cli.client, name):
        header = ResponseHeader(leader.mod_revision, 0)
        cli.show(RangeResponse(header, (leader,), count=1))


def _campaign(cli: Cli, name: bytes, proposal: bytes) -> None:
    with _session(cli, _LONG_TTL_SECONDS) as session:
        election = Election(session, name)
        election.campaign(proposal)
        _hold(cli, Tenure(cli.client, session, election))
