"""Queries a running node's status through the control socket in its runtime directory."""

from __future__ import annotations

import os
import struct
from contextlib import ExitStack
from pathlib import Path
from socket import AF_UNIX, SO_PEERCRED, SOL_SOCKET
from socket import socket as system_socket
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from zetcd.config import Config
from zetcd.config.loading import used_fallback_runtime_dir
from zetcd.messages.health import ReplicatorReport
from zetcd.supervision.node_status import CONTROL_NAME, SUPERVISOR_NAME, ControlRequest, NodeStatus

if TYPE_CHECKING:
    import zmq

#: The archiver and the replicator keep their connection, because libzmq aborts a supervisor that has reached its limit
#: on open files when a new one arrives.
_kept_sockets: dict[Path, zmq.Socket[bytes]] = {}

#: The timeout for a status request. Unless the supervisor is stuck, it responds within one event loop iteration.
RESPONSE_SECONDS_MAX: Final = 2.0
#: The index of the path column in /proc/net/unix.
_PATH_COLUMN: Final = 7
#: The process, user and group ids of a Unix socket's peer.
_CREDENTIALS: Final = struct.Struct("iII")


class NodeReply(NamedTuple):
    """The result of querying one node."""

    name: str
    #: The node's status, or None if it did not respond.
    status: NodeStatus | None
    #: The reason the node did not respond.
    reason: str = ""
    #: Whether the node's process exists, but did not respond.
    is_silent: bool = False


def query_status(
    config: Config,
    seconds: float = RESPONSE_SECONDS_MAX,
    archives_every: float = 0.0,
    replicator: ReplicatorReport | None = None,
    *,
    ends_archiving: bool = False,
) -> NodeReply:
    """Query the status of the node described by ``config``, waiting up to ``seconds`` for a response."""
    path = Path(config.runtime_dir) / CONTROL_NAME
    spare = used_fallback_runtime_dir(config)
    if spare is not None and not os.path.lexists(path) and os.path.lexists(spare / CONTROL_NAME):
        path = spare / CONTROL_NAME
    request = ControlRequest("status", archives_every, replicator, ends_archiving)
    return _query_socket(config.name, path, seconds, request)


def query_running() -> list[NodeReply]:
    """Query every node on this machine, using the kernel's list of sockets to find them."""
    try:
        lines = Path("/proc/net/unix").read_bytes().splitlines()
    except OSError:
        return []
    paths = {Path(os.fsdecode(line.split(maxsplit=_PATH_COLUMN)[-1])) for line in lines}
    # Require both socket names, so that other programs' control sockets are ignored.
    controls = [
        each
        for each in paths
        if each.name == CONTROL_NAME and each.with_name(SUPERVISOR_NAME) in paths
    ]
    request = ControlRequest("status")
    replies = [
        _query_socket(str(each.parent), each, RESPONSE_SECONDS_MAX, request) for each in controls
    ]
    return sorted(replies, key=lambda each: each.status.name if each.status else each.name)


def _query_socket(name: str, path: Path, seconds: float, request: ControlRequest) -> NodeReply:
    try:
        path.stat()
    except PermissionError:
        return NodeReply(name, None, _no_permission(path))
    except OSError:
        return NodeReply(name, None, f"not running: {path} does not exist")
    socket = _kept_sockets.pop(path, None) or _connect(path)
    with ExitStack() as closing:
        closing.callback(socket.close)
        socket.send(msgspec.json.encode(request))
        if not socket.poll(int(seconds * 1000)):
            return _diagnose_timeout(name, path, seconds)
        response = socket.recv()
        is_periodic = request.archives_every > 0 or request.replicator is not None
        if is_periodic and not _kept_sockets and _kept_sockets.setdefault(path, socket) is socket:
            closing.pop_all()
    try:
        return NodeReply(name, msgspec.json.decode(response, type=NodeStatus))
    except msgspec.DecodeError as error:
        return NodeReply(name, None, f"unexpected response: {error}")


def _connect(path: Path) -> zmq.Socket[bytes]:
    import zmq  # noqa: PLC0415 - `zetcd --help` loads this module, and must answer at once

    socket: zmq.Socket[bytes] = zmq.Context.instance().socket(zmq.REQ)
    socket.setsockopt(zmq.LINGER, 0)
    socket.connect(f"ipc://{path}")
    return socket


def _diagnose_timeout(name: str, path: Path, seconds: float) -> NodeReply:
    """Diagnose a timeout by checking whether a process is listening on the socket and what state it is in."""
    import psutil  # noqa: PLC0415 - as zmq above

    silent = f"running, but did not respond within {seconds:g} s: it is either hung or overloaded"
    try:
        with system_socket(AF_UNIX) as probe:
            probe.setblocking(False)  # noqa: FBT003
            probe.connect(str(path))
            pid, _, _ = _CREDENTIALS.unpack(
                probe.getsockopt(SOL_SOCKET, SO_PEERCRED, _CREDENTIALS.size)
            )
        state = psutil.Process(pid).status()
    except BlockingIOError, psutil.Error:
        # Either the listen backlog is full or the process is in another container.
        return NodeReply(name, None, silent, is_silent=True)
    except PermissionError:
        return NodeReply(name, None, _no_permission(path))
    except OSError:
        return NodeReply(name, None, f"not running: no process is listening on {path}")
    if state == psutil.STATUS_STOPPED:
        return NodeReply(
            name,
            None,
            f"paused by a signal: resume process {pid} and its descendants with kill -CONT",
            is_silent=True,
        )
    return NodeReply(name, None, f"{silent} (process {pid}: {state})", is_silent=True)


def _no_permission(path: Path) -> str:
    return f"permission denied for {path}: run this command as root or as the user that runs the member"
