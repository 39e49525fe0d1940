"""Listens on loopback ports that answer probes like the ports of a member."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import zmq

HOST = "127.0.0.1"


@contextmanager
def zeromq(kind: int) -> Iterator[int]:
    with zmq.Context() as context, context.socket(kind) as server:
        yield server.bind_to_random_port(f"tcp://{HOST}")


@contextmanager
def stream(serve: Callable[[socket.socket], None], path: str = "") -> Iterator[int]:
    """Handle each connection with the given function until the test finishes. ``path`` selects a Unix socket."""
    family = socket.AF_UNIX if path else socket.AF_INET
    with socket.create_server(path or (HOST, 0), family=family) as server:

        def accept() -> None:
            with suppress(OSError):
                while True:
                    connection, _ = server.accept()
                    with connection, suppress(OSError):
                        serve(connection)

        thread = threading.Thread(target=accept, daemon=True)
        thread.start()
        yield 0 if path else int(server.getsockname()[1])
        server.shutdown(socket.SHUT_RDWR)
        thread.join()


def web(connection: socket.socket) -> None:
    connection.recv(1000)
    connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
