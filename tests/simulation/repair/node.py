"""A simulated machine that runs the real scrubber, and whose supervisor runs the real `Repairs`."""

from __future__ import annotations

import errno
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import replace
from typing import Final

import lmdb

from tests.simulation.disk import Killed
from tests.simulation.node import ACTORS, SimulatedNode
from tests.simulation.processes import ETCD_GATEWAY, GATEWAYS, Process
from zetcd.actors.actor import APPLY, RAFT, SNAPSHOT, SUPERVISOR, WAL, Actor
from zetcd.actors.repair.unusable_log import UnusableLog, open_usable_log
from zetcd.actors.run import ActorContext
from zetcd.errors import ExitCode
from zetcd.messages.base import Message
from zetcd.messages.damage import DamageFound, Part, PeerActive, Repairing
from zetcd.messages.health import ClusterView, NodeCondition
from zetcd.messages.node import ActorReport, Hello
from zetcd.messages.state import ActorState, ActorStates
from zetcd.runtime.files.durable import ReadFailed
from zetcd.runtime.lmdb.failures import is_damage
from zetcd.runtime.mailbox import Address
from zetcd.supervision.repairs import Repairs, SystemCalls, observation_of

_TURN_SECONDS: Final = 0.5
#: How long a background job may wait for the disk.
_JOB_SECONDS: Final = (0.001, 0.001, 0.01, 0.5)


class RepairingNode(SimulatedNode):
    """A simulated node that scrubs and repairs its own files."""

    is_scrubbing = True
    #: The time until which all disk reads fail, and the time until which the kernel is out of file descriptors.
    unreadable_until = 0.0
    exhausted_until = 0.0
    #: The reason why the member has stopped and requires manual intervention, or empty if it has not stopped.
    stop_reason = ""

    def _observe_disk(self, kind: str) -> None:
        if kind == "pread" and self.world.now < self.unreadable_until:
            raise ReadFailed(errno.EIO, "injected read error")
        if kind == "open" and self.world.now < self.exhausted_until:
            raise OSError(errno.ENFILE, "injected lack of descriptors")

    def _wal(self, setting: ActorContext) -> Actor:
        log = open_usable_log(setting, self.disk, replace(self.log_options(), skips_damage=True))
        return log if isinstance(log, UnusableLog) else self._wal_of(setting, log)

    # --- the supervisor ---------------------------------------------------------------------------

    def start(self) -> None:
        try:
            super().start()
        except OSError as reason:
            if reason.errno != errno.ENFILE:
                raise
            # A real supervisor that cannot open its ledger waits, and then exits with a code that its unit restarts.
            self.world.note("failed boot", self.name)
            self.failed(SUPERVISOR, reason)

    def _start_supervisor(self) -> None:
        self.disk.before_call = None
        self._supervisor = self._mailbox(SUPERVISOR)
        self.processes[SUPERVISOR] = Process(self, self._supervisor, self._supervise)
        machine = SystemCalls(self.disk, lambda: self.world.now, self._start_job, lambda *_: [])
        self.repairs = Repairs(self.config, machine)
        self._states: dict[Address, ActorState | None] = {}
        self._view: ClusterView | None = None
        self._repairing = Repairing(None)

    def _start_job(self, job: Callable[[], object]) -> Future[object]:
        future: Future[object] = Future()
        supervisor = self.processes[SUPERVISOR]

        def run() -> None:
            if supervisor.is_alive:
                try:
                    future.set_result(job())
                    self.wake(SUPERVISOR)
                except (OSError, Killed) as reason:
                    self.failed(SUPERVISOR, reason)

        self.world.after(self._rng.choice(_JOB_SECONDS), run)
        return future

    def _supervise(self) -> None:
        self.processes[SUPERVISOR].wake(self.world.now + _TURN_SECONDS)
        for sender, incarnation, message in self._supervisor.receive(1_000):
            if incarnation == self._post.incarnation(sender):
                self._take(sender, message)
        if self._plan is not None:
            return
        states = ActorStates(*map(self._states.get, (RAFT, WAL, APPLY, SNAPSHOT)))
        running = frozenset(each.role for each in self.processes)
        if reason := self.repairs.advance(
            observation_of(states, self._view), running, self.clock.now()
        ):
            self.give_up(reason)
            return
        held = self.repairs.policy.held_actors()
        for address in ACTORS:
            if address.role in held and address in self.processes:
                self._restart(address)
        if self._repairing != self.repairs.repairing:
            self._repairing = self.repairs.repairing
            self.world.note("repairing", f"{self.name} {self._repairing}")
            for address in (RAFT, *GATEWAYS):
                self._supervisor.send(address, self._repairing)

    def _take(self, sender: Address, message: Message) -> None:
        if type(message) is ActorReport:
            self._states[sender] = message.state
            self.repairs.take(message, self.clock.now())
        elif type(message) is Hello and sender in (RAFT, *GATEWAYS):
            self._supervisor.send(sender, self._repairing)
        elif type(message) is ClusterView:
            self._view = message
            condition = NodeCondition(repair=self.repairs.policy.condition(self.world.now))
            if condition != message.own.condition:
                self._supervisor.send(RAFT, condition)
        elif isinstance(message, DamageFound | PeerActive):
            self.world.note("reported", f"{self.name} {message}")
            self.repairs.take(message, self.clock.now())

    def describe(self) -> str:
        """Return diagnostic information about the node for use in failure messages."""
        states = [self._states.get(each) for each in (RAFT, WAL)]
        return f"{self.name}: {self.stop_reason} applied {self.applied_index()} {states} {self.repairs.policy.ledger}"

    # --- processes --------------------------------------------------------------------------------

    def _restart(self, address: Address) -> None:
        self._bury(address)
        self._start_later(address, self._rng.uniform(0.01, 0.1))

    def _start_actor(self, address: Address) -> None:
        if address.role in self.repairs.policy.held_actors():
            self._start_later(address, 0.05)
        elif address != ETCD_GATEWAY:
            # The etcd gateway is not needed, because the only client uses the native protocol.
            super()._start_actor(address)

    def _bury(self, address: Address) -> None:
        super()._bury(address)
        self._states.pop(address, None)
        if address == RAFT:
            self._view = None

    def exited(self, process: Process) -> None:
        super().exited(process)
        if process.address == WAL and process.actor.exit_code == ExitCode.RESTORE:
            self._restart(RAFT)

    def failed(self, address: Address, reason: BaseException) -> None:
        if isinstance(reason, lmdb.Error) and is_damage(reason):
            self.repairs.take(DamageFound(Part.STORE, str(reason)), self.clock.now())
        if address == SUPERVISOR:
            self.crash(is_power_loss=isinstance(reason, Killed) and reason.is_power_loss)
            self.went_down(self)
        else:
            super().failed(address, reason)

    def give_up(self, reason: object) -> None:
        self.world.note("gave up", f"{self.name} {reason}")
        self.stop_reason = str(reason)
        self.crash(is_power_loss=False)
