"""Binds a ZeroMQ socket to a listen URL, even inside a systemd unit that blocks netlink sockets."""

from __future__ import annotations

import errno
import socket

import zmq

from zetcd.runtime.listening import listening_socket


def bind(inbox: zmq.Socket[bytes], endpoint: str) -> None:
    """Bind a socket, with the same errors as ``inbox.bind``, and refuse connections that do not greet in ZMTP.

    Before binding a TCP port, libzmq uses netlink to list the network interfaces. It aborts if netlink is blocked, for
    example by systemd's ``RestrictAddressFamilies``. When netlink is unavailable, this function creates the listening
    socket itself and passes it to libzmq.
    """
    # Without a ZAP domain, libzmq takes any unknown greeting for ZMTP 1.0. It would then read frames from the body of
    # an HTTP request, which every web page can send to a local port.
    inbox.setsockopt(zmq.ZAP_DOMAIN, inbox.getsockopt(zmq.ZAP_DOMAIN) or b"zetcd")
    if not endpoint.startswith("tcp://") or _has_netlink():
        inbox.bind(endpoint)
        return
    host, _, port = endpoint.removeprefix("tcp://").rpartition(":")
    try:
        listener, where = listening_socket(host.strip("[]"), 0 if port == "*" else int(port))
        with listener:
            listener.bind(where)
            listener.listen(socket.SOMAXCONN)
            inbox.setsockopt(zmq.USE_FD, listener.fileno())
            inbox.bind(endpoint)
            listener.detach()
    except OSError as error:
        raise zmq.ZMQError(error.errno or errno.EINVAL) from error
    finally:
        inbox.setsockopt(zmq.USE_FD, -1)


def _has_netlink() -> bool:
    try:
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW).close()
    except OSError:
        return False
    return True
