"""Configures TCP keep-alive for all of a member's connections.

Keep-alive probes prevent firewalls and NAT devices from dropping idle connections, and allow connections to dead hosts
to be closed. Accepted connections inherit these options from their listener.
"""

from __future__ import annotations

import socket
from typing import Final

#: The idle time before each probe. This value and `PROBES` match Go's defaults.
IDLE_SECONDS: Final = 15
#: The number of unanswered probes after which a connection is closed.
PROBES: Final = 9


def keep_alive(connection: socket.socket) -> None:
    """Enable keep-alive on a TCP connection or listener."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, IDLE_SECONDS)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, IDLE_SECONDS)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, PROBES)
