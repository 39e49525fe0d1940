"""Receives frames from a member's client socket."""

from __future__ import annotations

from tests.waiting import wait_until
from zetcd.runtime.client_socket import ClientFrame, ZmqClientSocket


def receive(server: ZmqClientSocket, count: int = 1) -> list[ClientFrame]:
    received: list[ClientFrame] = []

    def has_enough() -> bool:
        received.extend(server.receive(100))
        return len(received) >= count

    wait_until(has_enough)
    return received
