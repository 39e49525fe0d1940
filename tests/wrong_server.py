"""Plays another kind of server at a peer's address."""

import socket

from tests.waiting import PATIENCE_SECONDS

#: The greeting of a ZeroMQ server that requires keys, such as a native port.
GREETING = (b"\xff" + bytes(8) + b"\x7f\x03\x01CURVE").ljust(64, b"\0")


def listen(url):
    server = socket.create_server(("127.0.0.1", int(url.rpartition(":")[2])))
    server.settimeout(PATIENCE_SECONDS)
    return server


def answer_wrongly(server, count=1):
    """Greet ``count`` connections in a way that makes libzmq hang up."""
    for _ in range(count):
        with server.accept()[0] as connection:
            connection.settimeout(PATIENCE_SECONDS)
            connection.sendall(GREETING)
            while connection.recv(4096):
                pass
