"""Schedules the actors of a simulated node and delivers messages between them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import lmdb

from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.simulation.disk import Killed
from zetcd.actors import raft_actor
from zetcd.actors.actor import APPLY, Actor
from zetcd.errors import DiskFailed, ForeignHistory, NothingToRestore
from zetcd.messages.base import Message
from zetcd.messages.node import ActorRole, Propose
from zetcd.messages.storage import StorageApply
from zetcd.runtime.mailbox import Address

if TYPE_CHECKING:
    from tests.simulation.node import SimulatedNode

GATEWAY: Final = Address(ActorRole.GATEWAY)
ETCD_GATEWAY: Final = Address(ActorRole.ETCD_GATEWAY)
GATEWAYS: Final = (GATEWAY, ETCD_GATEWAY)
_NEVER: Final = float("inf")
#: Pipes stall occasionally, so that an actor's messages to different receivers can arrive in any order.
_STALL_CHANCE: Final = 0.005
_STALL_SECONDS: Final = (0.001, 0.01, 0.1)


class Post(MemoryPost):
    """Delivers each message, wakes its receiver, and reports it to the invariant checkers.

    Each pair of actors has its own pipe, which preserves message order but may add a delay.
    """

    def __init__(self, node: SimulatedNode) -> None:
        super().__init__(raft_actor.INBOX)
        self._node = node
        self._rng = node.world.rng(f"pipes {node.name}")
        #: The time until which each pipe is stalled, keyed by (sender, incarnation, receiver).
        self._stalled: dict[tuple[Address, int, Address], float] = {}
        self._starts = 0

    def node_starts(self) -> None:
        """Discard in-flight messages, since pipes do not survive a restart and incarnations may be reused."""
        self._starts += 1

    def deliver(self, sender: MemoryMailbox, to: Address, meant_for: int, message: Message) -> None:
        if sender.address == APPLY and type(message) is Propose:
            message = self._node.proposed_by_apply(message)
        self._node.saw(sender.address, to, message)
        world, pipe = self._node.world, (sender.address, sender.incarnation, to)
        until = self._stalled.get(pipe, 0.0)
        if until <= world.now and self._rng.random() < _STALL_CHANCE:
            until = self._stalled[pipe] = world.now + self._rng.choice(_STALL_SECONDS)
        elif type(message) is StorageApply and self._node.is_replaying_slowly:
            # Simulate a much larger backlog of entries to apply.
            until = self._stalled[pipe] = max(until, world.now + self._rng.uniform(0.0, 0.6))
        starts = self._starts

        def arrive() -> None:
            if starts == self._starts:
                MemoryPost.deliver(self, sender, to, meant_for, message)
                self._node.wake(to)

        if until <= world.now:
            arrive()
        else:
            world.at(until, arrive)

    def incarnation(self, address: Address) -> int:
        """Return the incarnation currently running at ``address``, or 0 if there is none."""
        box = self._boxes.get(address)
        return 0 if box is None else box.incarnation


class Process:
    """A simulated process that runs one loop iteration each time it is woken."""

    def __init__(
        self, node: SimulatedNode, mailbox: MemoryMailbox, turn: Callable[[], None]
    ) -> None:
        self._node = node
        self.mailbox = mailbox
        self.address = mailbox.address
        self._turn = turn
        self.actor: Actor | None = None
        self.paused_until = 0.0
        self.is_alive = True
        self._next_wake = _NEVER

    def wake(self, time: float) -> None:
        """Schedule the process to run no later than ``time``."""
        time = max(time, self.paused_until)
        if time < self._next_wake:
            self._next_wake = time
            self._node.world.at(time, lambda: self._run(time))

    def resume(self) -> None:
        """Resume a suspended process, as SIGCONT would."""
        if self.paused_until > self._node.world.now:
            self.paused_until = 0.0
            self.wake(self._node.world.now)

    def _run(self, time: float) -> None:
        if not self.is_alive or time != self._next_wake:
            return
        self._next_wake = _NEVER
        if self._node.world.now < self.paused_until:
            self.wake(self.paused_until)
            return
        try:
            self._turn()
        except (OSError, DiskFailed, lmdb.Error, Killed) as reason:
            self._node.failed(self.address, reason)
            return
        except NothingToRestore as reason:
            self._node.give_up(reason)
            return
        except ForeignHistory as reason:
            self._node.yield_to(reason)
            return
        self._node.had_turn(self)
        if self.actor is not None and not self.actor.is_running:
            self._node.exited(self)
        elif self.actor is not None:
            clock = self._node.clock
            seconds = min(self.actor.wait_seconds(clock.now()) / clock.rate, 0.5)
            self.wake(self._node.world.now + seconds + self._node.latency(self.address))
