"""Test harness for the etcd gateway core, with an in-memory store and socketless gRPC and HTTP clients."""

from __future__ import annotations

import json
from collections import defaultdict

from tests.unit.gateway.stage import Stage
from tests.unit.gateway.transport.grpc.peer import Peer, data, header_block, headers, message, parse
from tests.unit.gateway.transport.http.browser import request_of, unchunk
from zetcd.api.http2.frames import DATA, END_STREAM, HEADERS, SETTINGS_INITIAL_WINDOW_SIZE
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.http import HttpOptions
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import ActorRole, ApplyWait, Origin, ProposalBatch, Propose

_WINDOW = 2**31 - 1


class EtcdStage(Stage):
    """A stage that also transfers bytes between the gateway and its clients on every turn."""

    def __init__(self, options=None, http: HttpOptions | None = None) -> None:
        self._http_options = http
        self.peers: dict[int, Peer] = {}
        #: The bytes sent to each HTTP connection.
        self.heard: dict[int, bytearray] = defaultdict(bytearray)
        self.closed: set[int] = set()
        super().__init__(options)

    def new_gateway(self):
        return EtcdGateway(self.options, http=self._http_options)

    def turn(self, seconds: float = 0.0):
        self.now += seconds
        gateway = self.gateway
        gateway.step_calls(gateway.transport.take_events(), self.now)
        gateway.step_calls(gateway.http.take_events(), self.now)
        ready = gateway.ready(self.now)
        gateway.check()
        self.to_raft += ready.to_raft
        self.to_apply += [each for each in ready.to_apply if isinstance(each, ApplyWait)]
        self.to_watch += ready.to_watch
        self.record_snapshots(ready.to_apply)
        for output in gateway.transport.take_output():
            if output.number in self.peers:
                self.peers[output.number].frames += parse(output.data)
        for output in gateway.http.take_output():
            self.heard[output.number] += output.data
            if output.is_last:
                self.closed.add(output.number)
        return ready

    def finish(self) -> int:
        """Run the simulated node until the gateway is idle, and return the number of turns taken."""
        gateway, turns, idle = self.gateway, 0, 0
        while idle < 3:
            self.turn(0.002)
            self.commit()
            self.confirm_reads()
            self.reach()
            has_output = gateway.http.has_output or gateway.transport.has_output
            is_busy = has_output or gateway.wake_at() <= self.now + 0.02
            turns, idle = turns + 1, 0 if is_busy else idle + 1
            assert turns < 20_000
        return turns

    def store(self, requests) -> None:
        """Apply requests directly to the store, bypassing the gateway."""
        origin = Origin(1, ActorRole.GATEWAY, 0, 1)
        self.commit(Propose(0, encode(ProposalBatch(origin, 1, tuple(requests), is_internal=True))))

    def fill(self, count: int, value: bytes = b"v", lease: int = 0) -> None:
        self.store(PutRequest(b"k%06d" % number, value, lease) for number in range(count))

    # --- gRPC -------------------------------------------------------------------------------------

    def peer(self, *, reads: bool = True) -> Peer:
        settings = {SETTINGS_INITIAL_WINDOW_SIZE: _WINDOW} if reads else None
        peer = Peer(transport=self.gateway.transport, settings=settings)
        if reads:
            peer.open_window(0, _WINDOW - 65_535)
        peer.last_stream = -1
        self.peers[peer.number] = peer
        return peer

    @staticmethod
    def begin(peer: Peer, path: str, *requests, token: str = "", is_last: bool = True) -> int:
        """Start a call and return its stream id."""
        peer.last_stream += 2
        path = path if path.startswith("/") else f"/etcdserverpb.{path}"
        block = header_block(path, *([(b"token", token.encode())] if token else []))
        encoded = [
            each if isinstance(each, bytes) else each.SerializeToString() for each in requests
        ]
        peer.send(headers(peer.last_stream, block))
        # Send the body in chunks as the server's flow-control windows open.
        body = b"".join(map(message, encoded))
        for at in range(0, len(body) or 1, 65_536):
            is_end = is_last and at + 65_536 >= len(body)
            peer.send(data(peer.last_stream, body[at : at + 65_536], is_last=is_end))
        return peer.last_stream

    @staticmethod
    def messages(peer: Peer, stream: int, kind) -> list:
        body = b"".join(f.payload for f in peer.frames if f.kind == DATA and f.stream_id == stream)
        found, at = [], 0
        while at < len(body):
            end = at + 5 + int.from_bytes(body[at + 1 : at + 5], "big")
            found.append(kind.FromString(body[at + 5 : end]))
            at = end
        return found

    @staticmethod
    def has_ended(peer: Peer, stream: int) -> bool:
        frames = [frame for frame in peer.frames if frame.stream_id == stream]
        return any(frame.kind == HEADERS and frame.flags & END_STREAM for frame in frames)

    def call(self, path: str, request, kind, token: str = ""):
        """Make a call on a new connection and return the response, or the status if the call fails."""
        peer = self.peer()
        stream = self.begin(peer, path, request, token=token)
        self.finish()
        status = peer.status(stream)
        return status if status[0] else self.messages(peer, stream, kind)[0]

    def is_serving(self) -> bool:
        """Return whether the gateway responds to a new client."""
        peer = self.peer()
        stream = self.begin(peer, "KV/Range", pb.RangeRequest(key=b"k", serializable=True))
        self.finish()
        return self.has_ended(peer, stream)

    # --- HTTP -------------------------------------------------------------------------------------

    def connect(self, raw: bytes) -> int:
        number = self.gateway.http.connect(self.now)
        self.gateway.http.receive(number, raw, self.now)
        return number

    def post(self, path: str, body: str) -> int:
        """Send a POST request on a new connection and return the connection number."""
        return self.connect(request_of("POST", path, body).encode())

    def body_of(self, number: int) -> bytes:
        head, _, body = bytes(self.heard[number]).partition(b"\r\n\r\n")
        return unchunk(body) if b"chunked" in head else body

    def ask(self, path: str, request: dict):
        number = self.post(path, json.dumps(request))
        self.finish()
        return json.loads(self.body_of(number))
