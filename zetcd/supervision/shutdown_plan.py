"""Defines the order in which actors shut down and the deadline for each stage. Performs no I/O.

    stage 1  gateways       redirect clients to other members and finish in-flight requests
    stage 2  raft           transfers leadership to avoid waiting for an election, and forwards late proposals
    stage 3  apply, watch   finish processing committed entries; the apply actor closes LMDB
             snapshot       stops its background work
    stage 4  wal            syncs and closes the log
    stage 5  peer-tls       forwards any remaining messages from earlier stages to other members
             password       may still be computing a hash that is no longer needed
             audit          writes the remaining audit log lines from the gateways

None of the drain timeout is reserved for the last stage.

Invariants
    - A stage begins once all actors in the earlier stages have exited or timed out.
    - Each actor is asked to stop exactly once.
    - Any actors still running when the drain timeout expires are killed.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from zetcd.messages.node import ActorRole
from zetcd.supervision.restart_policy import ActorKey

_STAGES: Final = (
    (ActorRole.GATEWAY, ActorRole.ETCD_GATEWAY),
    (ActorRole.RAFT,),
    (ActorRole.APPLY, ActorRole.WATCH, ActorRole.SNAPSHOT),
    (ActorRole.WAL,),
    (ActorRole.PEER_TLS, ActorRole.PASSWORD, ActorRole.AUDIT),
)
#: The deadline for each stage, as a fraction of the drain timeout. Gateways get the largest share, because any write
#: they abandon leaves its client with an unknown outcome.
_STAGE_ENDS: Final = (0.5, 0.75, 0.85, 0.95, 0.95)


class ShutdownRequest(NamedTuple):
    """A request for one actor to stop."""

    actor: ActorKey
    #: The time allowed for the actor to stop, in seconds.
    drain_seconds: float


class ShutdownPlan:
    """Tracks a node's shutdown from the initial signal until the last actor exits."""

    def __init__(self, actors: Iterable[ActorKey], now: float, drain_seconds: float) -> None:
        """Plan to stop the running ``actors`` within ``drain_seconds`` of ``now``."""
        self._running = sorted(actors)
        self._started_at = now
        self._drain_seconds = drain_seconds
        #: Number of stages whose actors have been asked to stop.
        self._stop_requested = 0

    def exited(self, actor: ActorKey) -> None:
        """Record that an actor's process has exited."""
        if actor in self._running:
            self._running.remove(actor)

    def advance(self, now: float) -> tuple[ShutdownRequest, ...]:
        """Return the actors that should be told to stop now. Call this after each exit and each timeout."""
        requests: list[ShutdownRequest] = []
        while self._stop_requested < len(_STAGES) and (
            not self._is_stage_running() or now >= self._stage_end()
        ):
            self._stop_requested += 1
            seconds = max(0.0, self._stage_end() - now)
            roles = _STAGES[self._stop_requested - 1]
            requests += [ShutdownRequest(a, seconds) for a in self._running if a[0] in roles]
        return tuple(requests)

    def next_timer(self) -> float:
        """Return the time at which the current stage or the overall drain timeout expires."""
        return self._kill_at() if self._stop_requested == len(_STAGES) else self._stage_end()

    def to_kill(self, now: float) -> tuple[ActorKey, ...]:
        """Return the actors that are still running after the drain timeout has expired."""
        return tuple(self._running) if now >= self._kill_at() else ()

    def is_done(self) -> bool:
        """Return whether all actors have exited."""
        return not self._running

    def _is_stage_running(self) -> bool:
        """Return whether any actor in the current stage is still running, ignoring earlier stages."""
        roles = _STAGES[self._stop_requested - 1] if self._stop_requested else ()
        return any(actor[0] in roles for actor in self._running)

    def _stage_end(self) -> float:
        if not self._stop_requested:
            return self._started_at
        return self._started_at + self._drain_seconds * _STAGE_ENDS[self._stop_requested - 1]

    def _kill_at(self) -> float:
        return self._started_at + self._drain_seconds * _STAGE_ENDS[-1]
