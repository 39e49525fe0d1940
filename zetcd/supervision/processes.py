"""Tracks each actor's process and state.

Invariant: each actor has at most one process. A new incarnation is only started after the previous one has been
reported dead.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from zetcd.messages.node import ActorReport, MetricSample
from zetcd.messages.state import (
    ActorState,
    ActorStates,
    ApplyActorState,
    GatewayActorState,
    PeerTlsActorState,
    RaftActorState,
    SnapshotActorState,
    WalActorState,
)
from zetcd.runtime.mailbox import Address
from zetcd.runtime.processes.activity import Activity, activity_of
from zetcd.runtime.processes.metrics import ProcessMetrics, ProcessSampler
from zetcd.supervision.node_status import ActorStatus
from zetcd.supervision.restart_policy import ActorKey, RestartPolicy

_NO_FACTS: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True)
class ActorProcess:
    """An actor's process, tracked from the moment the spawner is asked to start it."""

    address: Address
    incarnation: int
    #: The start time, in monotonic seconds.
    started_at: float
    #: The process id, or 0 until the spawner responds.
    pid: int = 0
    #: Whether the process must be killed as soon as its pid is known.
    is_kill_pending: bool = False
    sampler: ProcessSampler | None = None
    facts: tuple[tuple[str, str], ...] = _NO_FACTS
    state: ActorState | None = None
    #: The actor's most recently reported samples for /metrics.
    reported_samples: tuple[MetricSample, ...] = ()


class ProcessTable:
    """Tracks all processes that belong to a node."""

    def __init__(self, spawner_pid: int, now: float) -> None:
        self._started_at = now
        self._own = (
            ("supervisor-0", os.getpid(), ProcessSampler(os.getpid(), now)),
            ("spawner-0", spawner_pid, ProcessSampler(spawner_pid, now)),
        )
        self._by_address: dict[Address, ActorProcess] = {}

    def add(self, address: Address, incarnation: int, now: float) -> None:
        """Record that the spawner has been asked to start a process."""
        assert address not in self._by_address, f"{address} already has a process"
        self._by_address[address] = ActorProcess(address, incarnation, now)

    def forked(self, incarnation: int, pid: int, now: float) -> ActorProcess:
        """Record the pid of the process that was forked for this incarnation."""
        (process,) = (p for p in self._by_address.values() if p.incarnation == incarnation)
        process.pid = pid
        process.sampler = ProcessSampler(pid, now)
        return process

    def exited(self, pid: int) -> ActorProcess:
        """Remove the process with this pid and return it."""
        (process,) = (p for p in self._by_address.values() if p.pid == pid)
        return self._by_address.pop(process.address)

    def remove(self, address: Address) -> None:
        """Remove a process that could not be forked."""
        del self._by_address[address]

    def get(self, address: Address) -> ActorProcess | None:
        return self._by_address.get(address)

    def all(self) -> Sequence[ActorProcess]:
        """Return every actor's process."""
        return tuple(self._by_address.values())

    def activity(self, key: ActorKey) -> Activity | None:
        """Return the actor's thread activity as reported by the kernel, or None if it has no process."""
        process = self._by_address.get(Address(*key))
        return activity_of(process.pid) if process is not None and process.pid else None

    def record_report(self, address: Address, report: ActorReport) -> None:
        """Store an actor's report."""
        process = self._by_address.get(address)
        if process is not None:
            process.facts = report.facts
            process.state = report.state
            process.reported_samples = report.samples

    def states(self) -> ActorStates:
        """Return the latest state of each running actor."""
        return ActorStates(
            raft=self._state(RaftActorState),
            wal=self._state(WalActorState),
            apply=self._state(ApplyActorState),
            snapshot=self._state(SnapshotActorState),
            peer_tls=self._state(PeerTlsActorState),
            gateways={
                str(e.address): e.state
                for e in self.all()
                if isinstance(e.state, GatewayActorState)
            },
        )

    def _state[State](self, kind: type[State]) -> State | None:
        return next((each.state for each in self.all() if isinstance(each.state, kind)), None)

    def reported_samples(self) -> tuple[MetricSample, ...]:
        """Return the samples that all actors have reported for /metrics."""
        return tuple(each for process in self.all() for each in process.reported_samples)

    def sample(self, now: float) -> None:
        """Sample each process's CPU time so that usage percentages reflect the last few seconds."""
        for _, _, sampler in self._own:
            sampler.sample_cpu(now)
        for process in self._by_address.values():
            if process.sampler is not None:
                process.sampler.sample_cpu(now)

    def statuses(
        self, addresses: Iterable[Address], policy: RestartPolicy, *, incarnation: int, now: float
    ) -> tuple[ActorStatus, ...]:
        """Return the status of every process. ``incarnation`` is the supervisor's own incarnation number."""
        own = [
            ActorStatus(
                actor=name,
                pid=pid,
                incarnation=incarnation if pid == os.getpid() else 0,
                state="ready",
                uptime_seconds=now - self._started_at,
                **sampler.sample(now)._asdict(),
            )
            for name, pid, sampler in self._own
        ]
        return (*own, *(self._status(address, policy, now) for address in addresses))

    def _status(self, address: Address, policy: RestartPolicy, now: float) -> ActorStatus:
        process = self._by_address.get(address)
        state = policy.phase(address).name.lower()
        if process is None:
            return ActorStatus(str(address), state=state, restarts=policy.restarts(address))
        metrics = ProcessMetrics() if process.sampler is None else process.sampler.sample(now)
        return ActorStatus(
            actor=str(address),
            pid=process.pid,
            incarnation=process.incarnation,
            state="ready" if policy.is_actor_ready(address) else state,
            restarts=policy.restarts(address),
            uptime_seconds=now - process.started_at,
            facts=dict(process.facts),
            **metrics._asdict(),
        )
