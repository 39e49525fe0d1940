"""A program for tests that runs a node with stub actors in real processes.

    python small_node.py CONFIG_FILE                    one node
    python small_node.py local DIRECTORY NODES PORT     a local cluster

At startup, each actor reads its instructions from ``<data-dir>/orders/<actor>``. With ``exit N``, it exits immediately.
With ``stubborn``, it ignores stop requests. With ``silent``, it never sends a report. With ``slow``, it takes three
seconds to open its files. With ``late``, it connects only after another actor was asked to stop.
All other actors run normally and record their stop requests in ``<data-dir>/stopped``.
"""

from __future__ import annotations

import signal
import sys
import time
from pathlib import Path

import zmq

from zetcd.actors.actor import Actor, run
from zetcd.commands.local import LocalOptions, run_local
from zetcd.commands.supervise import ActorProgram, supervise
from zetcd.config import Config, load_config
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import ActorGone, ActorRole, Hello, LeaderInfo, Role, Shutdown
from zetcd.runtime.clock import SystemClock
from zetcd.runtime.mailbox import Address, ZmqMailbox

_Inbox = Hello | Shutdown | ActorGone
SUPERVISOR = Address(ActorRole.SUPERVISOR)


class SmallActor(Actor):
    """A stub actor that sends reports, records which actors have died and stops on request."""

    def __init__(self, mailbox: ZmqMailbox, data_dir: Path, order: str) -> None:
        super().__init__(mailbox, SystemClock())
        self.order = order
        self.data_dir = data_dir
        self.gone: list[str] = []
        self.is_ready = True

    def neighbour_started(self, neighbour: Address) -> None:
        self.report(self.clock.now())
        if self.mailbox.address.role is ActorRole.RAFT:
            self.mailbox.send(neighbour, LeaderInfo(7, 1, Role.LEADER))

    def handle(self, sender: Address, message: Message, now: float) -> None:
        assert isinstance(message, ActorGone)
        self.gone.append(f"{Address(message.role, message.instance)}/{message.incarnation}")
        self.report(now)

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (("gone", " ".join(self.gone)),)

    def shut_down(self, request: Shutdown, now: float) -> None:
        with (self.data_dir / "stopped").open("a") as file:
            file.write(f"{self.mailbox.address}\n")
        if self.order != "stubborn":
            super().shut_down(request, now)


def compute_until(file: Path) -> None:
    while not file.exists():
        pass


def run_small_actor(config: Config, address: Address, incarnation: int) -> int:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    data_dir = Path(config.data_dir)
    order_file = data_dir / "orders" / str(address)
    order = order_file.read_text() if order_file.exists() else ""
    if order.startswith("exit"):
        return int(order.split()[1])
    while order == "silent":
        time.sleep(60)
    while order == "late" and not (data_dir / "stopped").exists():
        time.sleep(0.01)
    mailbox = ZmqMailbox(
        config.pipe_dir(),
        address,
        incarnation,
        neighbours=(SUPERVISOR,),
        decoder=UnionDecoder(_Inbox),
        context=zmq.Context(),
    )
    if order == "slow":
        time.sleep(3)
    if order == "busy":
        signal.signal(signal.SIGUSR1, lambda *_: compute_until(data_dir / "enough"))
    run(SmallActor(mailbox, data_dir, order), [mailbox])
    mailbox.close()
    return 0


if __name__ == "__main__":
    program = ActorProgram(run_small_actor, ())
    if sys.argv[1] == "local":
        directory, nodes, port = Path(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4])
        options = LocalOptions(nodes, directory, port, program=program)
        raise SystemExit(run_local(options))
    raise SystemExit(supervise(load_config(sys.argv[1]), program=program))
