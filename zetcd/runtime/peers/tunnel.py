"""Creates the TLS tunnel's listening socket before any process is forked.

This module can also run the tunnel's relay in a thread.

The tunnel's socket remains open for the lifetime of the supervisor. While the peer-tls actor is restarting, connections
from other actors wait in the accept queue, and no other process can claim the port.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import uvloop

from zetcd.config import Config
from zetcd.config.tree import PeerTunnel
from zetcd.runtime.tls.relay import PeerRelay

_KEY_BYTES: Final = 16
_BACKLOG: Final = 128


@contextlib.contextmanager
def with_tunnel(config: Config) -> Iterator[Config]:
    """Yield the configuration, adding a tunnel to it if the node uses TLS for peer connections.

    Raises:
        OSError: there is no loopback interface.
    """
    if not config.has_peer_tls():
        yield config
        return
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(_BACKLOG)
        tunnel = PeerTunnel(
            port=int(listener.getsockname()[1]),
            key=secrets.token_hex(_KEY_BYTES),
            descriptor=listener.fileno(),
        )
        yield replace(config, peer_tunnel=tunnel)


def relay_in_thread(config: Config) -> None:
    """Start a relay in a thread, for a short-lived process that has no peer-tls actor.

    Raises:
        OSError: a certificate is unreadable or invalid.
        PortInUse: another process is already listening on a peer port.
    """
    relay = PeerRelay(config)

    def carry() -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(relay.serve())

    threading.Thread(target=carry, daemon=True).start()
