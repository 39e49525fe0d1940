"""Runs an actor in a newly forked process and returns its exit code."""

from __future__ import annotations

import errno
import gc
import os
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from importlib import import_module
from types import ModuleType
from typing import Final, cast

import lmdb
import structlog
import zmq

from zetcd.actors.actor import Actor
from zetcd.actors.apply.store_failures import store_failed
from zetcd.common.threads import NoThread
from zetcd.config import Config, SupervisorConfig
from zetcd.errors import ExitCode, WalCorruption, ZetcdError, cause_of, exit_code_of
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import ActorRole
from zetcd.runtime.clock import Clock, SystemClock
from zetcd.runtime.files.disk_errors import describe_error, last_step
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.mailbox import Address, Mailbox, ZmqMailbox
from zetcd.runtime.memory_budget import fit_batches
from zetcd.runtime.processes.crash_log import report_crash
from zetcd.runtime.processes.memory import Memory
from zetcd.runtime.processes.process import (
    raise_priority,
    reuse_large_buffers,
    use_batch_scheduling,
)
from zetcd.runtime.processes.shortage import is_shortage
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry import log as telemetry

#: Maps each actor role to the module that implements it. Each module defines INBOX (a `UnionDecoder`),
#: ``neighbours(config)`` and ``build(setting)``.
MODULES: Final = {
    ActorRole.RAFT: "zetcd.actors.raft_actor",
    ActorRole.WAL: "zetcd.actors.wal_actor",
    ActorRole.APPLY: "zetcd.actors.apply_actor",
    ActorRole.WATCH: "zetcd.actors.watch_actor",
    ActorRole.SNAPSHOT: "zetcd.actors.snapshot_actor",
    ActorRole.GATEWAY: "zetcd.actors.gateway_actor",
    ActorRole.ETCD_GATEWAY: "zetcd.actors.etcd_gateway_actor",
    ActorRole.PEER_TLS: "zetcd.actors.peer_tls_actor",
    ActorRole.PASSWORD: "zetcd.actors.password_actor",
    ActorRole.AUDIT: "zetcd.actors.audit_actor",
}

#: Low-priority actors, which get about a third of the normal CPU share on a busy core. Their work, such as checking
#: passwords and copying the store, is CPU-intensive but not urgent. They do not preempt other processes when they
#: wake up ("CPU priorities" in docs/internals/slow-disks.md).
_LOW_PRIORITY: Final = frozenset({ActorRole.PASSWORD, ActorRole.SNAPSHOT})
_LOW_PRIORITY_NICE: Final = 5

#: These actors are on the heartbeat path, so they run at the higher priority set by `[raft] nice`.
_HIGH_PRIORITY: Final = frozenset({ActorRole.RAFT, ActorRole.PEER_TLS})

#: The actors that copy the payload of every log entry.
_ENTRY_COPYING_ROLES: Final = frozenset(
    {ActorRole.RAFT, ActorRole.WAL, ActorRole.APPLY, ActorRole.WATCH}
)

#: How long an actor may go without reporting when nothing has changed, as a fraction of the supervisor's timeout for
#: stuck actors.
_REPORT_INTERVAL_SHARE: Final = 0.15

#: The garbage collection threshold. Python's default of 700 would trigger a collection for every list request or large
#: batch.
_YOUNG_OBJECTS_MAX: Final = 5_000

#: How long to wait before restarting an actor that failed to read a file, since the error may be transient.
_READ_RETRY_SECONDS: Final = 1.0

#: How long an actor waits at shutdown for its remaining messages to be sent.
_LINGER_MS: Final = 200


@dataclass(frozen=True, slots=True)
class ActorContext:
    """The configuration and resources needed to build an actor."""

    config: Config
    clock: Clock
    #: The actor's mailbox, already bound and connected.
    mailbox: Mailbox
    #: ZeroMQ context for sockets other than the mailbox (peers, clients).
    context: zmq.Context[zmq.Socket[bytes]]


Build = Callable[[ActorContext], tuple[Actor, Sequence[Pollable]]]
Neighbours = Callable[[Config, int], tuple[Address, ...]]


def _parts(module: ModuleType) -> tuple[UnionDecoder, Neighbours, Build]:
    return (
        cast(UnionDecoder, module.INBOX),
        cast(Neighbours, module.neighbours),
        cast(Build, module.build),
    )


def _shortest_timeout(limits: SupervisorConfig) -> float:
    """Return the shortest timeout after which an unresponsive actor is considered stuck."""
    return min(
        limits.silent_seconds_max,
        limits.wal_silent_seconds_max,
        limits.snapshot_silent_seconds_max,
        limits.password_silent_seconds_max,
    )


def run_actor(config: Config, address: Address, incarnation: int) -> int:
    """Run an actor until it stops, and return the process exit code."""
    # Ignore these signals. Ctrl-C is delivered to the whole process group, but the supervisor must control the shutdown
    # order.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    if address.role in _LOW_PRIORITY:
        # Set the scheduling policy before ZeroMQ starts its threads, so that they inherit it.
        use_batch_scheduling()
        os.nice(_LOW_PRIORITY_NICE)
    if address.role in _ENTRY_COPYING_ROLES:
        reuse_large_buffers()
    telemetry.configure(config, actor=str(address))
    if address.role in _HIGH_PRIORITY:
        # Priorities are per thread, so raise the priority before ZeroMQ starts its threads.
        raise_priority(config.raft.nice)
    context = zmq.Context(io_threads=1)
    mailbox: ZmqMailbox | None = None
    actor: Actor | None = None
    try:
        inbox, neighbours, build = _parts(import_module(MODULES[address.role]))
        mailbox = ZmqMailbox(
            config.pipe_dir(),
            address,
            incarnation,
            neighbours=neighbours(config, address.instance),
            decoder=inbox,
            context=context,
        )
        if address.role in (ActorRole.RAFT, ActorRole.WAL):
            config = fit_batches(config, Memory().limit_bytes())
        setting = ActorContext(config, SystemClock(), mailbox, context)
        actor, extra_sources = build(setting)
        actor.resend_seconds = _REPORT_INTERVAL_SHARE * _shortest_timeout(config.supervisor)
        # The objects created so far live as long as the process, so exclude them from garbage collection.
        gc.collect()
        gc.freeze()
        gc.set_threshold(_YOUNG_OBJECTS_MAX)
        actor.run([mailbox, *extra_sources])
        return actor.exit_code
    except Exception as error:  # noqa: BLE001 - logged by `exit_code_after`
        return exit_code_after(error, config, address.role)
    finally:
        with suppress(MemoryError):
            _close(actor, mailbox, context)


def exit_code_after(error: Exception, config: Config, role: ActorRole) -> ExitCode:
    """Log the error that ended an actor, and return the exit code for its process."""
    try:
        code = _log_error(error, config, role)
    except MemoryError:
        code = exit_code_of(error) if isinstance(error, ZetcdError) else ExitCode.SHORTAGE
    # A failed write or sync remains fatal, whatever its cause.
    is_final = code in (ExitCode.DISK, ExitCode.CORRUPTION) and not isinstance(error, NoThread)
    return ExitCode.SHORTAGE if not is_final and is_shortage(error) else code


def _log_error(error: Exception, config: Config, role: ActorRole) -> ExitCode:
    log: structlog.stdlib.BoundLogger = structlog.get_logger()
    if isinstance(error, ZetcdError):
        log.error("actor stopped", error=error.text, detail=cause_of(error) + last_step(error))
        # Outside the wal actor, `WalCorruption` means that the history file is damaged. The wal actor repairs that
        # file, so a restart can succeed.
        may_restart = isinstance(error, WalCorruption) and role is not ActorRole.WAL
        return ExitCode.FAILED if may_restart else exit_code_of(error)
    if isinstance(error, lmdb.Error):
        return store_failed(config, error)
    if isinstance(error, OSError):
        return _system_failed(error)
    if isinstance(error, zmq.ZMQError):
        log.error("actor stopped: a socket failed", error=str(error), errno=error.errno)
        return ExitCode.PORT_IN_USE if error.errno == zmq.EADDRINUSE else ExitCode.FAILED
    report_crash(f"the {role.name.lower()} actor of {config.name} crashed", error)
    log.error("actor crashed", pid=os.getpid(), exc_info=error)
    return ExitCode.FAILED


def _system_failed(error: OSError) -> ExitCode:
    structlog.get_logger().error(
        "actor stopped by the operating system",
        error=describe_error(error) + last_step(error),
        errno=error.errno,
    )
    if isinstance(error, ReadFailed):
        time.sleep(_READ_RETRY_SECONDS)
        return ExitCode.RESTORE
    # Running out of file descriptors indicates too many clients, not a disk failure.
    return ExitCode.FAILED if error.errno in (errno.EMFILE, errno.ENFILE) else ExitCode.DISK


def _close(
    actor: Actor | None, mailbox: ZmqMailbox | None, context: zmq.Context[zmq.Socket[bytes]]
) -> None:
    """Close the actor's resources. After a clean shutdown, wait briefly for pending messages to be sent."""
    linger_ms = 0 if actor is None or actor.is_running else _LINGER_MS
    if actor is not None:
        actor.close()
    if mailbox is not None:
        mailbox.close(linger_ms)
    context.destroy(linger=linger_ms)
