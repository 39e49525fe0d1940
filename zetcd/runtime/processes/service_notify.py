"""Reports the node's state to a service manager with the sd_notify protocol."""

from __future__ import annotations

import contextlib
import socket


def notify(address: str, state: str) -> None:
    """Send a state such as ``READY=1`` to the datagram socket at ``address``, if an address is given.

    It is not an error if the service manager is not listening.
    """
    if not address:
        return
    # A leading "@" represents the null byte that starts an abstract socket address.
    target = "\0" + address[1:] if address.startswith("@") else address
    with (
        contextlib.suppress(OSError),
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender,
    ):
        sender.sendto(state.encode(), target)
