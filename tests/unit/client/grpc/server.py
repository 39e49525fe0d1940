"""An in-memory gRPC server paired with a client connection. The test controls when data is delivered."""

from __future__ import annotations

import random

from zetcd.client.grpc.connection import Connection, Event
from zetcd.gateway.transport.grpc import Event as ServerEvent
from zetcd.gateway.transport.grpc import Method, Transport, TransportOptions
from zetcd.gateway.transport.grpc.events import Call, Opened, StreamMessage

UNARY = "/etcdserverpb.KV/Range"
STREAM = "/etcdserverpb.Maintenance/Snapshot"
BIDI = "/etcdserverpb.Watch/Watch"


class Pair:
    """A client and a server whose traffic is split into random chunks in transit."""

    def __init__(self, methods: list[Method] | None = None, **options: float) -> None:
        self.client = Connection(authority="h:1", scheme="http", agent="test/1")
        self.server = Transport(
            methods
            or [
                Method(UNARY),
                Method(STREAM, server_streams=True),
                Method(BIDI, client_streams=True, server_streams=True),
            ],
            TransportOptions(**options),  # type: ignore[arg-type]
        )
        number = self.server.connect(0.0)
        assert number is not None
        self.number = number
        self.seen: list[ServerEvent] = []
        self._cuts = random.Random(1)

    def _chunks(self, data: bytes) -> list[bytes]:
        chunks = []
        while data:
            size = self._cuts.choice((1, 9, 100, 20_000))
            chunks.append(data[:size])
            data = data[size:]
        return chunks

    def exchange(self) -> list[Event]:
        """Transfer data in both directions until none is pending, and return the client's events."""
        events: list[Event] = []
        is_moving = True
        while is_moving:
            is_moving = False
            data, self.client.output = bytes(self.client.output), bytearray()
            for chunk in self._chunks(data):
                is_moving = True
                self.server.receive(self.number, chunk, 0.0)
            self.seen += self.server.take_events()
            for output in self.server.take_output():
                is_moving = True
                for chunk in self._chunks(output.data):
                    events += self.client.receive(chunk)
        return events

    def last_token(self) -> int:
        """Return the token of the most recent call."""
        token = [each.token for each in self.seen if isinstance(each, Call | Opened)][-1]
        assert isinstance(token, int)
        return token

    def messages(self) -> list[bytes]:
        """Return the messages that the server has received."""
        return [each.message for each in self.seen if isinstance(each, Call | StreamMessage)]
