"""The event loop shared by all actors: poll, read a bounded batch of messages, and act on them.

Under load, the event loop naturally groups messages into batches, with one fsync per batch. An uncaught exception is
logged and terminates the process, and the supervisor decides what happens next. Exceptions that affect only one client
are caught earlier, by `zetcd.common.defects`.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from zetcd.actors.parts import Parts
from zetcd.config import Config
from zetcd.errors import ExitCode
from zetcd.messages.base import Message
from zetcd.messages.damage import DamageFound
from zetcd.messages.node import ActorReport, ActorRole, Drained, Hello, MetricSample, Shutdown
from zetcd.messages.state import ActorState
from zetcd.runtime.clock import Clock
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.sockets.inlet import Pollable, Waiter

SUPERVISOR: Final = Address(ActorRole.SUPERVISOR)
RAFT: Final = Address(ActorRole.RAFT)
WAL: Final = Address(ActorRole.WAL)
APPLY: Final = Address(ActorRole.APPLY)
WATCH: Final = Address(ActorRole.WATCH)
SNAPSHOT: Final = Address(ActorRole.SNAPSHOT)
PASSWORD: Final = Address(ActorRole.PASSWORD)
AUDIT: Final = Address(ActorRole.AUDIT)

#: The actor roles that serve clients.
GATEWAY_ROLES: Final = (ActorRole.GATEWAY, ActorRole.ETCD_GATEWAY)

#: The interval between reports to the supervisor. An idle actor never sleeps longer than this.
REPORT_INTERVAL_SECONDS: Final = 0.5
#: The maximum number of messages that an actor reads in one pass through its loop before carrying out the resulting
#: work.
MESSAGES_PER_ITERATION_MAX: Final = 256
#: How often to retry sending when a pipe is full. This requires a timer because poll only waits for input.
_FLUSH_INTERVAL_SECONDS: Final = 0.005


def gateway_addresses(config: Config) -> tuple[Address, ...]:
    """Return the addresses of all of a node's gateways."""
    processes = (config.gateway.native_processes, config.gateway.etcd_processes)
    return tuple(
        Address(role, instance)
        for role, count in zip(GATEWAY_ROLES, processes, strict=True)
        for instance in range(count)
    )


class Actor:
    """The base class of all actors.

    Subclasses set `parts` and override the methods that are on the hot path for requests.

    Invariant: no method blocks, except for the poll call in `run`.
    """

    def __init__(self, mailbox: Mailbox, clock: Clock) -> None:
        self.mailbox = mailbox
        self.clock = clock
        self.parts = Parts()
        self.messages_per_iteration_max = MESSAGES_PER_ITERATION_MAX
        #: Set this to False to stop the event loop and make the process exit with `exit_code`.
        self.is_running = True
        self.exit_code = ExitCode.OK
        #: Whether `Shutdown` has been received. A draining actor finishes the work in progress but accepts no new work.
        self.is_draining = False
        self.is_ready = False
        self._next_report = 0.0
        #: How long to wait before resending a report that has not changed, in seconds.
        self.resend_seconds = 0.0
        self._reported: ActorReport | None = None
        self._resend_at = 0.0

    def run_once(self) -> None:
        """Run the loop once: process the inbox, carry out the resulting work, and report to the supervisor."""
        now = self.clock.now()
        self.receive(now)
        self.process_pending(now)

    def receive(self, now: float) -> None:
        """Handle incoming messages from other actors."""
        for sender, _, message in self.mailbox.receive(self.messages_per_iteration_max):
            self.dispatch(sender, message, now)

    def dispatch(self, sender: Address, message: Message, now: float) -> None:
        if type(message) is Hello:
            if sender == SUPERVISOR:
                self._next_report = self._resend_at = 0.0
            self.neighbour_started(sender)
        elif type(message) is Shutdown:
            self.shut_down(message, now)
        else:
            self.handle(sender, message, now)

    def process_pending(self, now: float) -> None:
        """Perform the pending work, flush outgoing messages, and report to the supervisor if a report is due."""
        self.advance(now)
        self.mailbox.flush()
        if now >= self._next_report:
            self.report(now)

    def report(self, now: float) -> None:
        """Send the supervisor a heartbeat with this actor's state."""
        # All actors report at multiples of the interval, so the supervisor handles several reports per wake-up.
        self._next_report = now - now % REPORT_INTERVAL_SECONDS + REPORT_INTERVAL_SECONDS
        report = ActorReport(os.getpid(), self.is_ready, self.facts(), self.metrics(), self.state())
        is_due = now >= self._resend_at or report != self._reported
        if is_due and self.mailbox.send(SUPERVISOR, report):
            self._reported = report
            self._resend_at = now + self.resend_seconds

    def report_damage(self, damage: DamageFound) -> None:
        """Report a damaged file to the supervisor, which stops the affected actors."""
        self.mailbox.send(SUPERVISOR, damage)

    def become_ready(self) -> None:
        """Mark the actor as ready, and report this without waiting for the next report interval."""
        if not self.is_ready:
            self.is_ready = True
            self._next_report = 0.0

    def shut_down(self, request: Shutdown, now: float) -> None:
        """Start draining. The base class has no work to finish, so it stops immediately."""
        self.is_draining = True
        self.stop()

    def stop(self) -> None:
        """Notify the supervisor that this actor is stopping, and exit the event loop."""
        self.mailbox.send(SUPERVISOR, Drained())
        self.is_running = False

    def close(self) -> None:
        """Close files and sockets. This is called once when the event loop exits, even after a failure."""
        self.parts.close()

    def state(self) -> ActorState | None:
        """Return the actor's structured state, which the supervisor and external programs use to make decisions."""
        return None

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return sorted key-value pairs for `zetcd status`. They are for display only."""
        return self.parts.facts()

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return this actor's samples for /metrics."""
        return self.parts.metrics()

    def neighbour_started(self, neighbour: Address) -> None:
        """Handle a restart of ``neighbour``. All messages sent to it before the restart are lost."""
        self.parts.neighbour_started(neighbour)

    def handle(self, sender: Address, message: Message, now: float) -> None:
        self.parts.handle(sender, message, now)

    def advance(self, now: float) -> None:
        """Collect the core's pending work, and carry it out in the documented order."""
        self.parts.advance(now)

    def wait_seconds(self, now: float) -> float:
        """Return the time until the next timer fires, which is how long the loop may sleep if no input arrives."""
        return max(0.0, min(self._next_report, self.parts.wake_at()) - now)

    def run(self, sources: Sequence[Pollable]) -> None:
        """Run the event loop until the actor stops. Exceptions propagate to the caller."""
        run(self, sources)


def run(actor: Actor, sources: Sequence[Pollable]) -> None:
    """Run the actor's event loop until the actor stops. Exceptions propagate to the caller."""
    waiter = Waiter(sources)
    while actor.is_running:
        wait_and_run_once(actor, waiter)


def wait_and_run_once(actor: Actor, waiter: Waiter) -> None:
    """Wait until there is work to do, then run the actor's loop once."""
    now = actor.clock.now()
    seconds = min(actor.wait_seconds(now), actor._next_report - now)
    if actor.mailbox.has_backlog():
        seconds = min(seconds, _FLUSH_INTERVAL_SECONDS)
    waiter.wait(seconds, actor.messages_per_iteration_max)
    actor.run_once()
