"""Starts a node's components in the correct order, and determines the node's exit code.

    1  Create or verify the data directory, and lock it to guard against a second supervisor or a leftover actor.
    2  Check the listen addresses up front, so that any error message can include the URL.
    3  Determine the node's identity. If this requires querying a running cluster, do so in a separate process.
    4  Import all modules, and fork the spawner before any ZeroMQ context is created.
    5  Create the ZeroMQ context, the mailbox and the control socket, and run the supervisor's loop.

A node refuses to run under `python -O`, because it relies on assertions to protect data integrity.
"""

from __future__ import annotations

import errno
import os
import secrets
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from importlib import import_module
from pathlib import Path
from typing import Final, NamedTuple

import google_crc32c
import zmq

from zetcd import __version__
from zetcd.actors.gateway.tokens import tokens_of
from zetcd.actors.run import MODULES, run_actor
from zetcd.commands.lean_start import collector_paused, preload_cryptography
from zetcd.config import Config
from zetcd.config.loading import contains_log, fallback_runtime_dir, parse_toml
from zetcd.config.native_urls import all_urls
from zetcd.config.warnings import config_warnings
from zetcd.errors import ExitCode, Problem, ZetcdError, cause_of, exit_code_of, require_asserts
from zetcd.runtime.clock import SystemClock
from zetcd.runtime.files.background import in_background, keep_threads, run_concurrently
from zetcd.runtime.files.etcd_files import refuse_etcd_data
from zetcd.runtime.files.given_directories import prepare_directory
from zetcd.runtime.files.import_source import forget_sources, refuse_outdated_import
from zetcd.runtime.files.runtime_directory import (
    DataDirectory,
    clear_fallback_sockets,
    clear_sockets,
    remove_runtime_dir,
    socket_directory,
)
from zetcd.runtime.files.served import record_place, refuse_missing_mount
from zetcd.runtime.files.stamps import (
    MemberDirectories,
    is_overwritten,
    refuse_mixed_directories,
    stamp_start,
    stamp_stop,
)
from zetcd.runtime.listening import check_listen_urls
from zetcd.runtime.lmdb.memory_directory import save_store, with_memory_directory
from zetcd.runtime.mailbox import Address
from zetcd.runtime.native_keys import native_keys
from zetcd.runtime.peers.tunnel import with_tunnel
from zetcd.runtime.processes.mapped_code import load_mapped_code
from zetcd.runtime.processes.process import (
    is_scheduling_forbidden,
    raise_descriptor_limit,
    set_process_name,
)
from zetcd.runtime.processes.spawner import Spawner, SpawnerDied
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals
from zetcd.runtime.tls.certificates import with_certificates
from zetcd.supervision.config_file import ConfigFile
from zetcd.supervision.identity import resolve_identity
from zetcd.supervisor import Supervisor, actor_addresses
from zetcd.telemetry import etcd_lines
from zetcd.telemetry import log as telemetry
lazy from zetcd.offline.put_back import return_to_copy

#: The number of file descriptors that an actor needs on top of its client connections, including a safety margin.
_DESCRIPTORS_SPARE: Final = 200
#: The supervisor's background jobs read the start's progress and the archive's summary, remember the archive and the
#: authorities, reserve incarnations, repair files, survey them and check the configuration file.
_THREADS: Final = 8
#: How often a starting member checks whether offline commands have released its data directory.
_READERS_PAUSE_SECONDS: Final = 0.1


@dataclass(frozen=True, slots=True)
class ActorProgram:
    """Defines the code that runs in a node's actor processes."""

    #: The entry point for an actor process. Returns the exit code.
    run: Callable[[Config, Address, int], int]
    #: The modules to import before the first fork.
    modules: tuple[str, ...]

    def preload(self) -> None:
        """Import the actors' modules once, so that all actors can share them."""
        with collector_paused():
            for module in self.modules:
                import_module(module)


class NodeExit(NamedTuple):
    """Describes why a node stopped."""

    code: ExitCode
    #: The signal that stopped the node, or None if it stopped for another reason.
    signal: signal.Signals | None


class _Launch(NamedTuple):
    """How a node was started. See `run_node`."""

    began: float
    notify_socket: str
    file: Path | None
    watched: ConfigFile | None


#: The program that runs the standard zetcd actors.
ACTORS: Final = ActorProgram(run_actor, tuple(MODULES.values()))


def supervise(
    config: Config,
    *,
    program: ActorProgram = ACTORS,
    notify_socket: str = "",
    ignores_interrupt: bool = False,
) -> ExitCode:
    """Run a node until it stops, and return the process exit code. See `run_node` for the arguments."""
    return run_node(
        config,
        program=program,
        notify_socket=notify_socket,
        ignores_interrupt=ignores_interrupt,
    ).code


def run_node(  # noqa: PLR0913 - all but the first are optional
    config: Config,
    *,
    program: ActorProgram = ACTORS,
    notify_socket: str = "",
    ignores_interrupt: bool = False,
    prepare: Callable[[Config], None] | None = None,
    warnings: Sequence[Problem] = (),
    configured_at: float = 0.0,
    file: Path | None = None,
    etcd_file: ConfigFile | None = None,
) -> NodeExit:
    """Run a node until it stops. Return its exit code and the signal that stopped it, if any.

    Args:
        config: the node's configuration.
        program: the code that the actors run.
        notify_socket: the socket on which the service manager expects READY=1, or empty if there is none.
        ignores_interrupt: whether to ignore SIGINT and let the parent process stop this node with SIGTERM.
        prepare: a callback that is passed the configuration before the node opens any of its resources.
        warnings: additional warnings to log along with the configuration warnings.
        configured_at: the uptime's start on the monotonic clock, just before ``config`` was read. 0 means now.
        file: the TOML file that ``config`` was read from, if any.
        etcd_file: the file in etcd's format that it was read from instead.
    """
    require_asserts()
    watched = etcd_file if file is None else ConfigFile(file, parse_toml)
    launch = _Launch(configured_at or time.monotonic(), notify_socket, file, watched)
    try:
        telemetry.configure(config, actor="supervisor-0")
        log = telemetry.get_logger()
    except OSError as error:
        # Logging itself has failed, so fall back to standard error.
        telemetry.configure_process(
            node=config.name,
            actor="supervisor-0",
            logger=config.logger,
            log_format=config.log_format,
        )
        telemetry.get_logger().error(
            "cannot open the log",
            setting="log-outputs",
            file=error.filename,
            error=error.strerror or str(error),
            mend=f"create the log directory and make it writable by user {os.geteuid()}, or specify a "
            "different file",
        )
        return NodeExit(ExitCode.CONFIG, None)
    set_process_name(f"zetcd:{config.name}", f"zetcd: {config.name} supervisor")
    ending = NodeExit(ExitCode.FAILED, None)
    try:
        with stop_signals(ignores_interrupt=ignores_interrupt) as signals:
            # Install the signal handlers before logging the startup message, because a program watching the log may
            # send a signal as soon as the message appears.
            _log_start(config, warnings)
            _raise_descriptor_limit(config)
            if prepare is not None:
                prepare(config)
            ending = _supervise(config, program, signals, launch)
    except ZetcdError as error:
        ending = NodeExit(exit_code_of(error), None)
        log.error("cannot start", error=cause_of(error), exit_code=int(ending.code))
    except MemoryError:
        log.error("the supervisor ran out of memory; all actors were terminated")
    except SpawnerDied as error:
        log.error("the spawner died; all actors were terminated", error=str(error))
    except OSError as error:
        ending = NodeExit(ExitCode.DISK, None)
        log.error("stopped by the operating system", error=str(error), exit_code=int(ending.code))
    finally:
        log.info("stopped", exit_code=int(ending.code))
        telemetry.log_as_etcd(config, (etcd_lines.closed(config),))
        telemetry.close()
    return ending


def _raise_descriptor_limit(config: Config) -> None:
    """Raise the open file limit to the hard limit, and warn if it is too low for the maximum number of clients."""
    limit = raise_descriptor_limit()
    if limit < config.gateway.sessions_max + _DESCRIPTORS_SPARE:
        telemetry.get_logger().warning(
            "the limit of open files is too low for sessions-max clients",
            limit=limit,
            sessions_max=config.gateway.sessions_max,
            mend="raise the hard limit (ulimit -Hn, LimitNOFILE=)",
        )


def _log_start(config: Config, warnings: Sequence[Problem]) -> None:
    log = telemetry.get_logger()
    log.info("starting", version=__version__, pid=os.getpid(), data_dir=config.data_dir)
    if google_crc32c.implementation != "c":
        log.warning(
            "checksums are computed in Python, a thousand times slower: large writes will time out",
            mend="install google-crc32c 1.6 or later; without glibc, build it against the crc32c C library",
        )
    if is_scheduling_forbidden():
        log.error(
            "a system call filter forbids calls that ZeroMQ and the actors make, so their processes will die",
            calls=["sched_setscheduler", "setpriority"],
            mend="add this line to the systemd unit: SystemCallFilter=sched_setscheduler setpriority",
        )
    for each in (*config_warnings(config), *warnings):
        log.warning(
            "possible misconfiguration",
            setting=each.key,
            value=each.value,
            reason=each.why,
            mend=each.mend,
        )


def _supervise(config: Config, program: ActorProgram, signals: int, launch: _Launch) -> NodeExit:
    if launch.file is not None:
        refuse_missing_mount(launch.file, config)
    is_initialized = contains_log(config.wal_dir)
    telemetry.log_as_etcd(config, etcd_lines.starting(config, is_initialized=is_initialized))
    refuse_etcd_data(config)
    refuse_outdated_import(Path(config.data_dir))
    data = _lock_data_directory(config, signals)
    if isinstance(data, NodeExit):
        return data
    refuse_mixed_directories(_parts(config))
    prepare_directory(Path(config.wal_dir), "wal-dir")
    if is_overwritten(_parts(config)):
        return_to_copy(config)
    spare = fallback_runtime_dir(config)
    clear_fallback_sockets(spare)
    runtime_dir = socket_directory(Path(config.runtime_dir), spare)
    config = replace(config, runtime_dir=str(runtime_dir))
    clear_sockets(runtime_dir)
    tokens_of(config, follows_files=False)
    native_keys(config)
    with with_tunnel(with_certificates(config)) as prepared:
        _check_listening(prepared)
        known = resolve_identity(prepared, signals, file=launch.file)
        if known is None:
            data.close()
            return NodeExit(ExitCode.OK, next(iter(received_signals(signals)), None))
        known = replace(known, start_id=secrets.randbits(64))
        with with_memory_directory(known) as placed:
            return _run(placed, program, data, signals, launch)


def _lock_data_directory(config: Config, signals: int) -> DataDirectory | NodeExit:
    """Lock the data directory once no offline command is reading it, unless a signal stops the node first."""
    is_logged = False

    def wait() -> None:
        nonlocal is_logged
        if not is_logged:
            is_logged = True
            telemetry.get_logger().warning(
                "waiting for a command such as zetcd check to finish reading the data directory"
            )
        time.sleep(_READERS_PAUSE_SECONDS)
        if received := received_signals(signals):
            raise InterruptedError(received[0])

    try:
        return DataDirectory.open(Path(config.data_dir), wait_for_readers=wait)
    except InterruptedError as stop:
        return NodeExit(ExitCode.OK, stop.args[0])


def _parts(config: Config) -> MemberDirectories:
    return MemberDirectories(Path(config.data_dir), Path(config.wal_dir))


def _check_listening(config: Config) -> None:
    """Check that all listen addresses are local and not in use. See `check_listen_urls` for the errors raised."""
    native_urls = all_urls(config.listen_native_client_urls, config.gateway.native_processes)
    etcd_urls = [
        (key, url)
        for key, urls in (
            ("listen-client-urls", config.listen_client_urls),
            ("listen-client-http-urls", config.listen_client_http_urls),
            ("listen-metrics-urls", config.listen_metrics_urls),
            ("standby.listen-urls", config.standby.listen_urls),
        )
        for url in urls
        if config.gateway.etcd_processes
    ]
    check_listen_urls(
        [
            *(("listen-peer-urls", url) for url in config.listen_peer_urls),
            *(("listen-native-client-urls", url) for url in native_urls),
            *etcd_urls,
        ]
    )


def _note_service(config: Config, file: Path | None) -> None:
    """Update the evidence for later starts, now that the member is part of a working cluster."""
    try:
        forget_sources(Path(config.data_dir))
        if file is not None:
            record_place(file, config)
    except OSError as error:
        # Many configuration files are read-only on purpose. Root writes the record for deploy/zetcd.service.
        if error.errno not in (errno.EACCES, errno.EPERM, errno.EROFS):
            telemetry.get_logger().warning(
                "cannot record that this member has served", error=str(error)
            )


def _run(
    config: Config, program: ActorProgram, data: DataDirectory, signals: int, launch: _Launch
) -> NodeExit:
    with run_concurrently(lambda: stamp_start(_parts(config))):
        clear_sockets(Path(config.pipe_dir()))
        program.preload()
        preload_cryptography(config)
    addresses = {str(each): each for each in actor_addresses(config)}
    with telemetry.queue_across_fork():
        spawner = Spawner.start(
            lambda name, incarnation: program.run(config, addresses[name], incarnation),
            label=config.name,
        )
    context: zmq.Context[zmq.Socket[bytes]] | None = None
    ending: NodeExit | None = None
    try:
        in_background(load_mapped_code)
        keep_threads(_THREADS)
        context = zmq.Context(io_threads=1)
        supervisor = Supervisor(
            config,
            spawner=spawner,
            data=data,
            context=context,
            clock=SystemClock(),
            signals=signals,
            started_at=launch.began,
            notify_socket=launch.notify_socket,
            file=launch.watched,
            on_first_leader=lambda: in_background(lambda: _note_service(config, launch.file)),
        )
        ending = NodeExit(supervisor.run(), supervisor.stop_signal)
        return ending
    finally:
        spawner.close()
        if context is not None:
            context.destroy(linger=0)
        remove_runtime_dir(Path(config.runtime_dir))
        stamped = in_background(lambda: stamp_stop(_parts(config)))
        if ending is not None:
            # The store is not saved after an exception, because the apply actor may still be writing to it.
            save_store(config)
        stamped.result()
        data.close()
