"""Runs one node by starting, monitoring, restarting and stopping its actors.

The supervisor delegates all decisions. `RestartPolicy` decides which actors to start and kill, `ShutdownPlan`
determines the shutdown order, and `RepairPolicy` decides how to handle damaged files. The supervisor itself only issues
commands to the spawner, sends messages and responds to status requests.

Invariants
    - A process remains in the `ProcessTable` from the time it is requested until its exit is reported.
    - The supervisor never blocks except in its poll call.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import zmq

from zetcd import __version__
from zetcd.actors.actor import (
    APPLY,
    AUDIT,
    GATEWAY_ROLES,
    PASSWORD,
    RAFT,
    SUPERVISOR,
    gateway_addresses,
)
from zetcd.actors.apply.entry_mark import EntryMark
from zetcd.actors.apply.store_failures import distrust_store, retries_on_disk, take_report
from zetcd.actors.parts import Part, Parts, handlers, ignored, on, on_timed, on_timed_from
from zetcd.config import Config
from zetcd.core.repair.policy import DamageReport
from zetcd.errors import ExitCode
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.damage import DamageFound, PeerActive, Repairing
from zetcd.messages.health import ClusterView
from zetcd.messages.node import (
    ActorGone,
    ActorReport,
    ActorRole,
    Drained,
    Hello,
    LeaderInfo,
    MetricsRequest,
    OverviewQuery,
    ResolveNames,
    Role,
    Shutdown,
)
from zetcd.messages.standby import ReplicatorPresent
from zetcd.messages.top import GatewayTraffic, TopQuery
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.background import LatestResult
from zetcd.runtime.files.runtime_directory import DataDirectory, make_private_directory
from zetcd.runtime.listener_check import descriptor_problem
from zetcd.runtime.mailbox import Address, ZmqMailbox, socket_path
from zetcd.runtime.processes.crash_log import report_crash
from zetcd.runtime.processes.process import process_age_seconds
from zetcd.runtime.processes.service_notify import notify
from zetcd.runtime.processes.shortage import ShortageWatch
from zetcd.runtime.processes.spawner import EventKind, Spawner, SpawnerEvent
from zetcd.runtime.processes.stop_signals import received_signals
from zetcd.supervision.config_file import ConfigFile
from zetcd.supervision.control import ControlServer
from zetcd.supervision.monitoring import Monitoring, SupervisorView
from zetcd.supervision.node_status import ControlRequest, NodeStatus
from zetcd.supervision.peer_names import PeerNames
from zetcd.supervision.processes import ProcessTable
from zetcd.supervision.repairs import Repairs, observation_of
from zetcd.supervision.restart_policy import ActorKey, RestartPolicy, Stop
from zetcd.supervision.shutdown_plan import ShutdownPlan
from zetcd.supervision.store_watch import StoreMonitor
from zetcd.telemetry import etcd_lines
from zetcd.telemetry import log as telemetry
from zetcd.telemetry.progress import StartProgress

_Inbox = (
    Hello
    | ActorReport
    | DamageFound
    | PeerActive
    | Drained
    | LeaderInfo
    | MetricsRequest
    | ResolveNames
    | ClusterView
    | OverviewQuery
    | TopQuery
    | GatewayTraffic
)
#: Decodes the messages that the supervisor may receive.
INBOX: Final = UnionDecoder(_Inbox)

#: The maximum number of messages to handle per event loop iteration.
_MESSAGES_PER_ITERATION_MAX: Final = 1_024
#: The maximum poll timeout, which determines how quickly an unresponsive actor is detected.
_ITERATION_SECONDS_MAX: Final = 0.5
#: The maximum poll timeout while a background repair job is running.
_JOB_POLL_SECONDS: Final = 0.02
#: The maximum window over which CPU usage is measured.
_SAMPLE_SECONDS: Final = 5.0
#: Repeated signals within this interval are ignored. When a tool signals an entire process group, the node receives the
#: signal twice: once directly and once through its parent.
_SIGNAL_ECHO_SECONDS: Final = 0.3
#: How long to wait for a killed process to exit.
_KILL_TIMEOUT_SECONDS: Final = 1.0


def actor_addresses(config: Config) -> tuple[Address, ...]:
    """Return the addresses of all of a node's actors."""
    roles = (
        ActorRole.RAFT,
        ActorRole.WAL,
        ActorRole.APPLY,
        ActorRole.WATCH,
        ActorRole.SNAPSHOT,
    )
    tls = (Address(ActorRole.PEER_TLS),) if config.has_peer_tls() else ()
    audit = (AUDIT,) if config.audit.file else ()
    return (*(Address(role) for role in roles), *tls, *gateway_addresses(config), PASSWORD, *audit)


class Supervisor:
    """The supervisor's main loop."""

    def __init__(  # noqa: PLR0913 - one argument per thing it is built from, all by name
        self,
        config: Config,
        *,
        spawner: Spawner,
        data: DataDirectory,
        context: zmq.Context[zmq.Socket[bytes]],
        clock: Clock,
        signals: int,
        started_at: float,
        notify_socket: str = "",
        file: ConfigFile | None = None,
        on_first_leader: Callable[[], object],
    ) -> None:
        """Initialize the supervisor. No actors are started until `run` is called.

        Args:
            config: the node's configuration.
            spawner: forks the actors.
            data: the locked data directory, which issues incarnation numbers.
            context: the ZeroMQ context for the mailbox and the control socket.
            clock: the monotonic clock.
            signals: the file descriptor provided by `stop_signals`.
            started_at: when the configuration was read, according to ``clock``.
            notify_socket: the service manager's notification socket, or an empty string if there is none.
            file: the configuration file, if there is one.
            on_first_leader: called once, when the node first learns of a leader. It must not block.
        """
        now = clock.now()
        self._config = config
        self._log = telemetry.get_logger()
        self._clock = clock
        self._spawner = spawner
        self._data = data
        self._signals = signals
        self._notify_socket = notify_socket
        self._on_first_leader = on_first_leader
        self._has_had_leader = False
        self._addresses = actor_addresses(config)
        self._started_at = started_at
        self._policy = RestartPolicy(config.supervisor, self._addresses, now)
        self._processes = ProcessTable(spawner.pid, now)
        self._context = context
        self._poller = zmq.Poller()
        self._mailbox = self._open_mailbox()
        self._control = ControlServer(context, Path(config.runtime_dir), self._on_control_request)
        self._entry_mark = EntryMark(config.memory_dir or config.runtime_dir)
        self._entry_mark.clear()
        progress = StartProgress(config.memory_dir or config.runtime_dir, clock.now)
        progress.end()
        self._start_progress = LatestResult(progress.read, "")
        self._last_progress = ""
        self._repairs = Repairs(config)
        self._shortages = ShortageWatch()
        self._store_monitor = StoreMonitor(config)
        self._repairing = Repairing(None)
        #: The latest cluster view from the currently running raft actor.
        self._view: ClusterView | None = None
        self._names = PeerNames(self._send)
        monitoring = Monitoring(
            config, self._supervisor_view(), self._send, notifies=bool(notify_socket), file=file
        )
        self._health = monitoring.health
        self._parts = Parts(self._own_part(), monitoring.as_part(), self._names.as_part())
        self._leader = LeaderInfo(0, 0, Role.FOLLOWER)
        self._is_ready = False
        #: Whether the node has ever been ready.
        self._was_ready = False
        self._next_sample = now + _SAMPLE_SECONDS
        #: The signal that triggered the shutdown.
        self.stop_signal: signal.Signals | None = None
        #: The shutdown plan, or None until shutdown begins.
        self._plan: ShutdownPlan | None = None
        #: The stop requests so far. One that is sent before its actor's `Hello` is lost, and must be sent again.
        self._shutdowns: dict[Address, Shutdown] = {}
        self._stop_started_at = 0.0
        self._is_done = False
        self._shutdown_deadline = 0.0
        self._exit_code = ExitCode.OK

    def _supervisor_view(self) -> SupervisorView:
        return SupervisorView(
            self._addresses,
            self._policy,
            self._processes,
            self._repairs,
            lambda: self._is_ready,
            self.status,
        )

    def _own_part(self) -> Part:
        return Part(
            handlers(
                on_timed_from(ActorReport, self._on_report),
                on_timed_from(Hello, self._on_hello),
                on(LeaderInfo, self._on_leader),
                on(ClusterView, self._on_view),
                on_timed(DamageFound, self._repairs.take),
                on_timed(PeerActive, self._repairs.take),
                ignored(Drained),
            )
        )

    def _send(self, to: Address, message: Message) -> None:
        # Look up the mailbox on each call, because it is replaced if its directory is removed.
        self._mailbox.send(to, message)

    def _open_mailbox(self) -> ZmqMailbox:
        mailbox = ZmqMailbox(
            self._config.pipe_dir(),
            SUPERVISOR,
            self._data.next_incarnation(),
            neighbours=self._addresses,
            decoder=INBOX,
            context=self._context,
        )
        self._poller.register(mailbox.inbox, zmq.POLLIN)
        return mailbox

    def run(self) -> ExitCode:
        """Run the node until it shuts down, and return the process exit code.

        Raises:
            SpawnerDied: the spawner died, taking all actors with it.
            OSError: the next incarnation number could not be saved.
        """
        poller = self._poller
        poller.register(self._control.inbox, zmq.POLLIN)
        poller.register(self._spawner.fileno(), zmq.POLLIN)
        poller.register(self._signals, zmq.POLLIN)
        poller.register(self._names.fileno(), zmq.POLLIN)
        try:
            while not self._is_done:
                self.run_once()
                # Round up, because waking a fraction of a millisecond early would cause a busy loop until the timer
                # fires.
                poller.poll(int(self._wait_seconds() * 1000 + 0.999))
            self._repairs.close()
        finally:
            self._mailbox.close()
        return self._exit_code

    def run_once(self) -> None:
        """Handle the pending messages, and carry out the policy's decisions."""
        now = self._clock.now()
        self._handle_signals(now)
        for event in self._spawner.events():
            self._on_process_event(event, now)
        for sender, incarnation, message in self._mailbox.receive(_MESSAGES_PER_ITERATION_MAX):
            process = self._processes.get(sender)
            if process is None or process.incarnation != incarnation:
                # Ignore late reports from dead processes, because the files may have been replaced in the meantime.
                continue
            self._parts.handle(sender, message, now)
        self._parts.advance(now)
        self._observe_silent(now)
        self._policy.handle_timer(now)
        if self._plan is None and self._has_lost_sockets():
            self._restore_memory_directory()
        else:
            self._repair(now)
        self._perform(now)
        self._advance_stop(now)
        self._record_readiness()
        self._mailbox.flush()
        self._control.serve()
        if now >= self._next_sample:
            self._next_sample = now + _SAMPLE_SECONDS
            self._processes.sample(now)

    def _wait_seconds(self) -> float:
        now = self._clock.now()
        due = min(now + _ITERATION_SECONDS_MAX, self._policy.next_timer())
        if self._plan is not None:
            due = min(now + _ITERATION_SECONDS_MAX, max(now + 0.001, self._plan.next_timer()))
        elif self._repairs.is_busy:
            due = min(due, now + _JOB_POLL_SECONDS)
        return 0.0 if self._is_done else max(0.0, due - now)

    # --- incoming events ------------------------------------------------------------------------

    def _handle_signals(self, now: float) -> None:
        for number in received_signals(self._signals):
            name = number.name
            if self._plan is None:
                self.stop_signal = number
                self._log.info("stopping", signal=name)
                telemetry.log_as_etcd(self._config, (etcd_lines.closing(self._config),))
                self._begin_stop(now, self._config.supervisor.drain_seconds)
            elif now >= self._stop_started_at + _SIGNAL_ECHO_SECONDS:
                self._log.warning("stopping immediately", signal=name)
                self._begin_stop(now, 0.0)

    def _observe_silent(self, now: float) -> None:
        """Ask the kernel for the state of any actor whose report is overdue."""
        for key in self._policy.overdue_actors(now):
            if (activity := self._processes.activity(key)) is not None:
                self._policy.record_activity(key, activity, now)
            elif descriptor_problem():
                self._policy.assume_active(key, now)
            if key == APPLY and (progress := self._start_progress()) != self._last_progress:
                self._last_progress = progress
                self._policy.record_progress(key)

    def _on_report(self, sender: Address, report: ActorReport, now: float) -> None:
        self._policy.record_report(sender, now, is_ready=report.is_ready)
        self._processes.record_report(sender, report)
        self._repairs.take(report, now)

    def _on_hello(self, sender: Address, hello: Hello, now: float) -> None:
        # The actor still has to open its files, which may be slow. It counts as running only after its first report.
        if self._repairing.part:
            self._send_repair_state(sender)
        if sender in self._shutdowns:
            self._mailbox.send(sender, self._shutdowns[sender])

    def _on_leader(self, info: LeaderInfo) -> None:
        self._leader = info
        telemetry.set_term(info.term)
        if info.leader and not self._has_had_leader:
            self._has_had_leader = True
            self._on_first_leader()

    def _on_view(self, view: ClusterView) -> None:
        self._view = view

    def _on_process_event(self, event: SpawnerEvent, now: float) -> None:
        if event.kind is EventKind.EXITED:
            self._on_exit(event.key, event.value, now)
            return
        process = self._processes.forked(event.key, event.value, now)
        if event.value == 0:
            self._log.error("could not fork", died=str(process.address))
            self._processes.remove(process.address)
            self._policy.exited(process.address, ExitCode.SHORTAGE, now)
        elif process.is_kill_pending:
            self._spawner.kill(process.pid)

    def _on_exit(self, pid: int, code: int, now: float) -> None:
        process = self._processes.exited(pid)
        # Record any damage before the apply actor is restarted or notified of this exit.
        if code < 0:
            report_crash(f"{process.address} of {self._config.name} died of {_code_text(code)}")
        code = self._record_damage(process.address, pid, code)
        entry = self._entry_mark.read() if process.address == APPLY else 0
        self._policy.exited(process.address, code, now, entry)
        if self._plan is not None:
            self._plan.exited(process.address)
        elif code == ExitCode.RESTORE:
            self._log.info(
                "restarting an actor at its request", restarted=str(process.address), pid=pid
            )
        else:
            self._log.warning(
                "actor died", died=str(process.address), pid=pid, exit_code=_code_text(code)
            )
        gone = ActorGone(process.address.role, process.address.instance, process.incarnation)
        for other in self._processes.all():
            self._mailbox.send(other.address, gone)
        if process.address.role is ActorRole.RAFT:
            self._leader = LeaderInfo(self._leader.term, 0, Role.FOLLOWER)
            self._view = None

    def _record_damage(self, address: Address, pid: int, code: int) -> int:
        """Record any file damage indicated by an actor's exit, and return the code to pass to the restart policy."""
        repairs = self._repairs
        if (damage := take_report(self._config, pid)) is not None:
            repairs.report(DamageReport(damage))
            return ExitCode.RESTORE
        if address == APPLY and retries_on_disk(self._config, code):
            return ExitCode.RESTORE
        if self._shortages.explains(code, self._clock.now()):
            return ExitCode.SHORTAGE
        hung = self._policy.has_hung(address)
        if found := repairs.policy.suspected_damage(address.role, code, time.time(), hung=hung):
            repairs.report(found)
        return code

    # --- actions --------------------------------------------------------------------------------

    def _has_lost_sockets(self) -> bool:
        directory = self._config.pipe_dir()
        is_in_memory = directory == self._config.memory_dir
        return is_in_memory and not os.path.lexists(socket_path(directory, SUPERVISOR))

    def _restore_memory_directory(self) -> None:
        """Restart all actors after the store and sockets have been deleted, for example by logind on logout."""
        directory = self._config.memory_dir
        self._policy.hold(frozenset(ActorRole))
        if self._processes.all():
            return
        self._log.warning(
            "the in-memory directory was removed; restarting all actors", directory=directory
        )
        make_private_directory(Path(directory), "apply.store-location")
        self._poller.unregister(self._mailbox.inbox)
        self._mailbox.close()
        self._mailbox = self._open_mailbox()

    def _repair(self, now: float) -> None:
        if self._plan is not None:
            return
        repairs = self._repairs
        seen = observation_of(self._processes.states(), self._view)
        if seen.applied is not None and (removal := self._store_monitor.removal(now)):
            repairs.report(DamageReport(removal))
        running = frozenset(each.address.role for each in self._processes.all())
        if reason := repairs.advance(seen, running, now):
            self._abort(Stop(ExitCode.CORRUPTION, reason), now)
            return
        self._policy.hold(repairs.policy.held_actors())
        if repairs.repairing != self._repairing:
            self._repairing = repairs.repairing
            for each in self._addresses:
                self._send_repair_state(each)

    def _send_repair_state(self, address: Address) -> None:
        if address == RAFT or address.role in GATEWAY_ROLES:
            self._mailbox.send(address, self._repairing)

    def _perform(self, now: float) -> None:
        actions = self._policy.ready()
        for key in actions.kill:
            reason = self._policy.kill_reason(key)
            self._log.warning("killing an actor", killed=str(Address(*key)), reason=reason)
            self._kill(key)
        for key in actions.start:
            address, incarnation = Address(*key), self._data.next_incarnation()
            self._processes.add(address, incarnation, now)
            self._spawner.spawn(str(address), incarnation)
        if actions.stop is not None:
            self._abort(actions.stop, now)

    def _kill(self, key: ActorKey) -> None:
        process = self._processes.get(Address(*key))
        if process is None:
            return
        process.is_kill_pending = True
        if process.pid:
            self._spawner.kill(process.pid)

    def _abort(self, stop: Stop, now: float) -> None:
        """Stop the member immediately, before the problem can get worse."""
        self._log.error("stopping the member", reason=stop.reason, exit_code=int(stop.exit_code))
        self._exit_code = stop.exit_code
        if stop.exit_code is ExitCode.GIVE_UP:
            distrust_store(self._config)
        self._begin_stop(now, 0.0)

    def _begin_stop(self, now: float, drain_seconds: float) -> None:
        notify(self._notify_socket, "STOPPING=1")
        self._policy.stop()
        self._stop_started_at = now
        running = [process.address for process in self._processes.all()]
        self._plan = ShutdownPlan(running, now, drain_seconds)
        self._shutdown_deadline = now + drain_seconds + _KILL_TIMEOUT_SECONDS

    def _advance_stop(self, now: float) -> None:
        plan = self._plan
        if plan is None:
            return
        for request in plan.advance(now):
            address = Address(*request.actor)
            self._shutdowns[address] = Shutdown(request.drain_seconds)
            self._mailbox.send(address, self._shutdowns[address])
        for key in plan.to_kill(now):
            process = self._processes.get(Address(*key))
            if process is not None and not process.is_kill_pending:
                if self._exit_code is ExitCode.OK:
                    self._log.warning(
                        "killing an actor that did not stop",
                        killed=str(Address(*key)),
                        reason=f"still running {now - self._stop_started_at:.1f} s after the shutdown signal",
                    )
                self._kill(key)
        if plan.is_done() or now >= self._shutdown_deadline:
            self._is_done = True

    # --- readiness and status -------------------------------------------------------------------

    def _record_readiness(self) -> None:
        is_ready = self._plan is None and self._leader.leader != 0 and self._policy.is_ready()
        if is_ready and not self._is_ready:
            fields = {
                "leader": f"{self._leader.leader:016x}",
                "member_id": f"{self._config.member_id():016x}",
                "role": self._role(),
            }
            if self._was_ready:
                self._log.info("ready again", **fields)
            else:
                if url := self._config.console_url():
                    fields["console"] = url
                self._log.info("ready", seconds=round(process_age_seconds(), 2), **fields)
                telemetry.log_as_etcd(self._config, etcd_lines.ready(self._config))
            notify(self._notify_socket, "READY=1")
            self._was_ready = True
        self._is_ready = is_ready

    def _role(self) -> str:
        if not self._leader.term:
            return ""
        return "learner" if self._leader.is_learner else _role_name(self._leader.role)

    def _state(self) -> str:
        if self._plan is not None:
            return "stopping"
        if self._is_ready:
            return "ready"
        return "not ready" if self._was_ready else "starting"

    def _on_control_request(self, request: ControlRequest) -> NodeStatus:
        if request.archives_every > 0:
            self._health.archiver.record_poll(request.archives_every, self._clock.now())
        if request.ends_archiving:
            self._health.archive.end()
        if request.replicator is not None:
            self._health.replicator.record_report(request.replicator, self._clock.now())
            apply = self._processes.states().apply
            if apply is not None and apply.role is None:
                self._mailbox.send(APPLY, ReplicatorPresent())
        return self.status()

    def status(self) -> NodeStatus:
        if (apply := self._processes.get(APPLY)) is not None and apply.state is None:
            apply.facts = (("progress", text),) if (text := self._start_progress()) else ()
        now = self._clock.now()
        config = self._config
        leader = self._leader.leader
        return NodeStatus(
            name=config.name,
            member_id=f"{config.member_id():016x}",
            cluster_id=f"{config.cluster_id():016x}",
            version=__version__,
            pid=os.getpid(),
            state=self._state(),
            uptime_seconds=now - self._started_at,
            role=self._role(),
            leader=f"{leader:016x}" if leader else "",
            term=self._leader.term,
            data_dir=config.data_dir,
            native_urls=config.advertise_native_client_urls,
            peer_urls=config.initial_advertise_peer_urls,
            actors=self._processes.statuses(
                self._addresses, self._policy, incarnation=self._mailbox.incarnation, now=now
            ),
            archive=self._health.archive_summary(),
            verdict=self._health.verdict(now, time.time()),
            states=self._processes.states(),
            repair=self._repairs.policy.condition(time.time()),
        )


def _role_name(role: Role) -> str:
    return role.name.lower().replace("_", "-")


def _code_text(code: int) -> str:
    """Format an exit code for display, such as ``DISK (5)`` or ``SIGKILL``."""
    if code < 0:
        known = {int(each): each.name for each in signal.Signals}
        return known.get(-code, f"signal {-code}")
    names = {int(each): each.name for each in ExitCode}
    return f"{names.get(code, 'unknown')} ({code})"
