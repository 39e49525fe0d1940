"""Watchers on plain sockets, which read only when they are asked to. A library would read ahead for them."""

from __future__ import annotations

import json
import selectors
import socket
from base64 import b64encode
from collections.abc import Sequence
from urllib.parse import urlsplit

from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2 import frames
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.client import HEADER_BYTES, ClientHello, FrameType, pack_frame, unpack_header
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.watch import WatchCreateRequest, WatchCredit, WatchResponse

KEY = b"a"


class SocketWatcher:
    """Watches a key, and records the revisions of its events."""

    def __init__(self, url: str, start_revision: int, key: bytes = KEY, end: bytes = b"") -> None:
        self.key = key
        self.end = end
        self.socket = socket.socket()
        # With loopback's usual sizes, the kernel would buffer megabytes for each connection.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 * 1024)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1_400)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(120)
        self.socket.connect((urlsplit(url).hostname, urlsplit(url).port))
        self.buffer = bytearray()
        self.revisions: list[int] = []
        self.begin(start_revision)

    def begin(self, start_revision: int) -> None:
        raise NotImplementedError

    def parse(self) -> int:
        """Handle the first item in the buffer and return its size, or return 0 if it is incomplete."""
        raise NotImplementedError

    def read(self) -> None:
        received = self.socket.recv(1 << 20)
        assert received, "the member closed the connection"
        self.buffer += received
        while self.buffer and (size := self.parse()):
            del self.buffer[:size]


class GrpcWatcher(SocketWatcher):
    def begin(self, start_revision):
        self.body = bytearray()
        request = pb.WatchRequest(
            create_request={
                "key": self.key,
                "range_end": self.end,
                "start_revision": start_revision,
            }
        )
        self.socket.sendall(
            frames.PREFACE
            + frames.pack_settings({frames.SETTINGS_INITIAL_WINDOW_SIZE: 1 << 30})
            + frames.pack_window_update(0, 1 << 30)
            + headers(1, header_block("/etcdserverpb.Watch/Watch"))
            + data(1, message(request.SerializeToString()), is_last=False)
        )

    def parse(self):
        size = 9 + int.from_bytes(self.buffer[:3])
        if len(self.buffer) < size:
            return 0
        if self.buffer[3] == frames.DATA:
            self.body += self.buffer[9:size]
        if len(self.body) == 5 + int.from_bytes(self.body[1:5]):
            events = pb.WatchResponse.FromString(bytes(self.body[5:])).events
            self.revisions += [each.kv.mod_revision for each in events]
            self.body.clear()
        return size


class JsonWatcher(SocketWatcher):
    def begin(self, start_revision):
        self.line = bytearray()
        body = json.dumps(
            {
                "create_request": {
                    "key": b64encode(self.key).decode(),
                    "range_end": b64encode(self.end).decode(),
                    "start_revision": start_revision,
                }
            }
        )
        head = f"POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}"
        self.socket.sendall(f"{head}\r\n\r\n{body}".encode())

    def parse(self):
        if self.buffer.startswith(b"H"):
            return self.buffer.index(b"\r\n\r\n") + 4 if b"\r\n\r\n" in self.buffer else 0
        start = self.buffer.find(b"\n") + 1
        if not start or len(self.buffer) < (end := start + int(self.buffer[:start], 16)) + 2:
            return 0
        self.line += self.buffer[start:end]
        if self.line.endswith(b"\n"):
            events = json.loads(self.line)["result"].get("events", ())
            self.revisions += [int(each["kv"]["mod_revision"]) for each in events]
            self.line.clear()
        return end + 2


class NativeWatcher(SocketWatcher):
    def begin(self, start_revision):
        self.socket.sendall((b"\xff" + bytes(8) + b"\x7f\x03\x00NULL").ljust(64, b"\0"))
        self.socket.sendall(b"\x04\x1c\x05READY\x0bSocket-Type\0\0\0\x06DEALER")
        while b"ROUTER" not in self.buffer:
            received = self.socket.recv(1_024)
            assert received, "the member closed the connection"
            self.buffer += received
        del self.buffer[:64]
        self.send(FrameType.HELLO, 0, encode(ClientHello()))
        self.send(
            FrameType.WATCH, 1, encode(WatchCreateRequest(1, self.key, self.end, start_revision))
        )

    def send(self, kind, request_id, body=b""):
        frame = pack_frame(kind, request_id, body)
        self.socket.sendall(bytes([0, len(frame)]) + frame)

    def parse(self):
        is_long, is_command = self.buffer[0] & 2, self.buffer[0] & 4
        start = 9 if is_long else 2
        size = start + int.from_bytes(self.buffer[1:start])
        if len(self.buffer) < size:
            return 0
        if not is_command:
            self.handle(bytes(self.buffer[start:size]))
        return size

    def handle(self, frame):
        header, body = unpack_header(frame), frame[HEADER_BYTES:]
        assert header.type not in (FrameType.ERR, FrameType.GOAWAY), body
        if header.type == FrameType.PING:
            self.send(FrameType.PONG, header.request_id)
        elif header.type == FrameType.WATCH:
            events = decoder_of(WatchResponse).decode(body).events
            self.revisions += [each.kv.mod_revision for each in events]
            self.send(FrameType.CREDIT, 1, encode(WatchCredit(1, 1, len(body))))


def read_all(watchers: Sequence[SocketWatcher], revisions: list[int]) -> None:
    """Read until each watcher has received exactly these revisions."""
    left = set(watchers)
    with selectors.DefaultSelector() as selector:
        for watcher in watchers:
            selector.register(watcher.socket, selectors.EVENT_READ, watcher)
        while left:
            ready = selector.select(120)
            assert ready, f"{len(left)} watchers receive nothing"
            for key, _ in ready:
                key.data.read()
                if len(key.data.revisions) >= len(revisions):
                    assert key.data.revisions == revisions
                    left.discard(key.data)
