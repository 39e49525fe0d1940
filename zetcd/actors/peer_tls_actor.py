"""The process that runs `PeerRelay`, which carries the TLS traffic between members.

The peer-tls process runs only if a peer URL uses https. It has no state to lose. If it dies, no other actor has to be
restarted with it. ZeroMQ reconnects, and Raft resends any messages that were in flight. In the meantime, connections
from other actors queue up on a socket that outlives the process.

Like the etcd gateways, the peer-tls actor runs on an asyncio event loop, whose transports handle TLS.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import structlog

from zetcd.actors.actor import SUPERVISOR, Actor
from zetcd.actors.defect_log import logged_defects
from zetcd.actors.event_loop import run_on_event_loop
from zetcd.actors.run import ActorContext
from zetcd.config import Config
from zetcd.errors import ExitCode
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import ActorGone, Hello, MetricSample, Shutdown
from zetcd.messages.state import PeerTlsActorState
from zetcd.runtime.mailbox import Address
from zetcd.runtime.processes.crash_log import report_crash
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.runtime.tls.certificate_files import certificate_metrics
from zetcd.runtime.tls.relay import PeerRelay

_Inbox = Hello | Shutdown | ActorGone
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)


def neighbours(_config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the actors that the peer-tls actor communicates with."""
    return (SUPERVISOR,)


class PeerTlsActor(Actor):
    """The actor that runs the `PeerRelay`."""

    def __init__(self, setting: ActorContext, relay: PeerRelay) -> None:
        super().__init__(setting.mailbox, setting.clock)
        self._relay = relay
        #: Set when the inbox may have a message.
        self._due: asyncio.Event

    def run(self, sources: Sequence[Pollable]) -> None:
        """Relay traffic until the actor stops. Exceptions propagate to the caller."""
        run_on_event_loop(self._serve, sources)

    async def _serve(self, descriptor: int) -> None:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(_on_loop_failure)
        self._due = asyncio.Event()
        carrying = loop.create_task(self._relay.serve())
        turning = loop.create_task(self._run_loop())
        loop.add_reader(descriptor, self._due.set)
        try:
            # The process exits if either task fails.
            done, _ = await asyncio.wait((carrying, turning), return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            loop.remove_reader(descriptor)
            for task in (carrying, turning):
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task
            await self._relay.close()

    async def _run_loop(self) -> None:
        self.become_ready()
        while self.is_running:
            self._due.clear()
            self.run_once()
            # Add a millisecond, because the event loop rounds its timers and may wake up early.
            seconds = self.wait_seconds(self.clock.now()) + 0.001
            timer = asyncio.get_running_loop().call_later(seconds, self._due.set)
            await self._due.wait()
            timer.cancel()

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Ignore the message, because the relay does not depend on other actors."""

    def state(self) -> PeerTlsActorState:
        return PeerTlsActorState(self._relay.certificates())

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return connection statistics for `zetcd status`."""
        return tuple(sorted(self._relay.facts().items()))

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the certificate expiration metrics."""
        return certificate_metrics(self._relay.certificates())


def _on_loop_failure(_loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
    """Log an error on one connection without disrupting the others, but exit if memory has run out."""
    failure = context.get("exception")
    if isinstance(failure, MemoryError):
        # uvloop leaks a connection's descriptor if it cannot allocate the TLS buffers. A restart loses nothing, whereas
        # an orderly exit would need memory.
        os._exit(ExitCode.SHORTAGE)
    if not isinstance(failure, OSError):
        report_crash(f"a peer connection failed: {context}")
        structlog.get_logger().error(
            "peer connection failed", error=repr(failure or context.get("message"))
        )


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Read the certificates and bind the peer port."""
    return PeerTlsActor(setting, PeerRelay(setting.config, logged_defects())), ()
