"""Asks a running node for its status, on the control socket in its runtime directory."""

from __future__ import annotations

from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import zmq

from zetcd.config import Config
from zetcd.config.loading import spare_runtime_dir
from zetcd.supervision.node_status import CONTROL_NAME, ControlRequest, NodeStatus

#: A supervisor answers within a turn of its loop; a longer silence means that it is stuck.
ANSWER_SECONDS_MAX: Final = 2.0


class NodeReply(NamedTuple):
    """What came of asking one node."""

    name: str
    #: None: it does not answer.
    status: NodeStatus | None
    #: Why not.
    reason: str = ""


def ask(config: Config, seconds: float = ANSWER_SECONDS_MAX) -> NodeReply:
    """Ask the supervisor of the node with ``config``; wait at most ``seconds``."""
    path = Path(config.runtime_dir) / CONTROL_NAME
    spare = spare_runtime_dir(config)
    if spare is not None and not path.exists() and (spare / CONTROL_NAME).exists():
        path = spare / CONTROL_NAME
    if not path.exists():
        return NodeReply(config.name, None, f"not running: there is no {path}")
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context.instance()
    with context.socket(zmq.REQ) as socket:
        socket.setsockopt(zmq.LINGER, 0)
        socket.connect(f"ipc://{path}")
        socket.send(msgspec.json.encode(ControlRequest("status")))
        if not socket.poll(int(seconds * 1000)):
            return NodeReply(config.name, None, f"not running: no answer on {path}")
        answer = socket.recv()
    try:
        return NodeReply(config.name, msgspec.json.decode(answer, type=NodeStatus))
    except msgspec.DecodeError as error:
        return NodeReply(config.name, None, f"unexpected answer: {error}")
