"""Provides a common interface for native and gRPC calls, and records their results."""

from __future__ import annotations

import asyncio
import contextlib
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Final

from google.protobuf.message import Message as Proto

from tests.robustness import calls
from tests.robustness.history import PREFIX, Operation, Outcome, WatchHistory, WatchRecord
from zetcd.api.protobuf import decode, encode
from zetcd.client import AsyncClient, ClientOptions
from zetcd.client.grpc.connection import CallEnded, Connection, GoAwayReceived, MessageReceived
from zetcd.client.grpc.translation import METHODS, SNAPSHOT, WATCH, error_body
from zetcd.client.watch_stream import WatchCompacted
from zetcd.common.varint import bytes_field, number_field
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt.reader import BoltReader
from zetcd.core.etcd_snapshot.protobuf import decode_key_value
from zetcd.errors import (
    Canceled,
    Code,
    DeadlineExceeded,
    NotConnected,
    RetryClass,
    UnknownOutcome,
    ZetcdError,
    from_wire,
)
from zetcd.gateway.etcd.proto import rpc_pb2, v3election_pb2, v3lock_pb2
from zetcd.messages.base import Message
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.kv import (
    Event,
    EventType,
    KeyValue,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
)
from zetcd.messages.watch import WatchResponse

RANGE_STREAM: Final = "/etcdserverpb.KV/RangeStream"
_LOCK: Final = "/v3lockpb.Lock/Lock"
_CAMPAIGN: Final = "/v3electionpb.Election/Campaign"
_PATHS: Final = {
    calls.Unlock: "/v3lockpb.Lock/Unlock",
    calls.Resign: "/v3electionpb.Election/Resign",
    calls.Proclaim: "/v3electionpb.Election/Proclaim",
    calls.Leader: "/v3electionpb.Election/Leader",
    calls.Observe: "/v3electionpb.Election/Observe",
    SnapshotReadRequest: SNAPSHOT,
}
#: Field numbers in etcd's WatchRequest.
_CREATE, _CANCEL, _PROGRESS = 1, 2, 3
#: Timeout in seconds for creating or canceling a watch.
_WATCH_SECONDS_MAX: Final = 2.0


def methods_of(kind: type[Message]) -> tuple[str, ...]:
    """Return the etcd API methods that accept the given request type."""
    if kind is calls.Claim:
        return (_LOCK, _CAMPAIGN)
    own = (_PATHS[kind],) if kind in _PATHS else METHODS.get(kind, ())[:1]
    return (*own, RANGE_STREAM) if kind is RangeRequest else own


async def record(operation: Operation, call: Awaitable[Message]) -> Message | None:
    """Record the outcome of a call and return its response, or None if the call failed."""
    try:
        operation.response = await call
        operation.outcome = Outcome.OK
    except ZetcdError as error:
        is_unknown = error.retry is RetryClass.AMBIGUOUS or isinstance(error, Canceled)
        operation.outcome = Outcome.UNKNOWN if is_unknown else Outcome.REFUSED
        operation.error = error.with_traceback(None)
    operation.returned = time.monotonic()
    return operation.response


def _saved(content: bytes) -> calls.Saved:
    """Parse the contents of a snapshot file."""
    reader = BoltReader(lambda size, offset: content[offset : offset + size], len(content))
    revision, events = 1, []
    for key, value in reader.bucket(buckets.KEY):
        revision, _, is_tombstone = buckets.decode_revision(key)
        # In a large store, most records were not written by the workload. The key is the first field, so they can be
        # skipped without decoding.
        if value.startswith(PREFIX, 2):
            kv = KeyValue(*decode_key_value(value))
            gone = Event(EventType.DELETE, KeyValue(kv.key, 0, revision))
            events.append(gone if is_tombstone else Event(EventType.PUT, kv))
    return calls.Saved(ResponseHeader(revision, 0), tuple(events))


class NativeCaller:
    """Makes calls through the Python client, including its retry and fencing logic."""

    is_native = True

    def __init__(self, endpoints: Sequence[str]) -> None:
        options = ClientOptions(
            endpoints=tuple(endpoints), connect_timeout=1.0, reconnect_pause_max=0.1
        )
        self._client = AsyncClient(options=options)

    @property
    def endpoint(self) -> str:
        """The endpoint that sent the latest response."""
        endpoints = self._client.options.endpoints
        return endpoints[0] if len(endpoints) == 1 else self._client.endpoint

    def close(self) -> None:
        self._client.close()

    async def call(self, operation: Operation, seconds: float) -> Message:
        if isinstance(operation.request, SnapshotReadRequest):
            content = bytearray()
            await self._client.save_snapshot(
                content.extend, allow_unconfirmed=True, timeout=seconds
            )
            return _saved(bytes(content))
        fence = self._client._session.fence
        unfenced, is_promised = fence.unfenced_count, self._client.has_fence
        try:
            return await self._client.call_any(operation.request, seconds)
        except UnknownOutcome:
            operation.is_fenced = is_promised and fence.unfenced_count == unfenced
            raise

    async def watch(self, history: WatchHistory, seconds: float) -> None:
        """Run the watch ``history.request`` for a while.

        If the watch cannot be created, ``created`` remains unset.
        """
        try:
            async with await self._client.open_watch(history.request, _WATCH_SECONDS_MAX) as watch:
                history.created = time.monotonic()
                history.start_revision = history.start_revision or watch.created_revision + 1
                watch.request_progress()
                while (left := history.created + seconds - time.monotonic()) > 0:
                    if response := await watch.next(left):
                        found = (time.monotonic(), response.header.revision, response.events)
                        history.records.append(WatchRecord(*found))
        except ZetcdError as error:
            history.ended = str(error)
            history.compact_revision = (
                error.compact_revision if isinstance(error, WatchCompacted) else 0
            )


class _Channel(asyncio.Protocol):
    """A connection to the etcd API that never retries and exposes every message of a stream."""

    def __init__(self) -> None:
        self.connection = Connection(authority="zetcd", scheme="http", agent="robustness")
        self.calls: dict[int, asyncio.Queue[bytes | ZetcdError | None]] = {}
        self.transport: asyncio.Transport | None = None
        self.is_usable = True

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_usable = False
        for queue in self.calls.values():
            queue.put_nowait(UnknownOutcome("the connection was lost"))

    def data_received(self, data: bytes) -> None:
        for event in self.connection.receive(data):
            if isinstance(event, GoAwayReceived):
                self.is_usable = False
            elif isinstance(event, MessageReceived) and event.stream_id in self.calls:
                self.connection.consumed(event.stream_id, len(event.message))
                self.calls[event.stream_id].put_nowait(event.message)
            elif isinstance(event, CallEnded) and event.stream_id in self.calls:
                self.calls[event.stream_id].put_nowait(_error_of(event))
        self.flush()

    def flush(self) -> None:
        if self.connection.output and not self.transport.is_closing():
            self.transport.write(bytes(self.connection.output))
        self.connection.output.clear()


def _error_of(end: CallEnded) -> ZetcdError | None:
    if end.status.code is Code.OK:
        return None
    body = error_body(end.status, is_untouched=end.is_untouched)
    return from_wire(body.number, body.code, body.text, body.retry, body.detail)


class _Stream:
    """One call on a channel."""

    def __init__(self, channel: _Channel, stream_id: int) -> None:
        self._channel, self._id = channel, stream_id
        self._queue = channel.calls[stream_id] = asyncio.Queue()

    def send(self, message: bytes) -> None:
        self._channel.connection.send(self._id, message)
        self._channel.flush()

    async def next(self) -> bytes | None:
        """Return the next message, or None if the call has completed successfully."""
        found = await self._queue.get()
        if isinstance(found, ZetcdError):
            raise found
        return found

    async def rest(self) -> list[bytes]:
        found = []
        while (message := await self.next()) is not None:
            found.append(message)
        return found


class GrpcCaller:
    """A client for one member's etcd API.

    Like other gRPC clients, it cancels a call by resetting the stream.
    """

    is_native = False

    def __init__(
        self, port: int, tls: ssl.SSLContext | None = None, host: str = "127.0.0.1"
    ) -> None:
        self.endpoint = f"{'https' if tls else 'http'}://{host}:{port}"
        self._host, self._port, self._tls = host, port, tls
        self._channels: list[_Channel] = []
        self._connecting = asyncio.Lock()

    def close(self) -> None:
        for channel in self._channels:
            channel.transport.abort()

    async def _channel(self) -> _Channel:
        async with self._connecting:
            if not self._channels or not self._channels[-1].is_usable:
                loop = asyncio.get_running_loop()
                try:
                    _, channel = await loop.create_connection(
                        _Channel, self._host, self._port, ssl=self._tls
                    )
                except OSError as error:
                    raise NotConnected(str(error)) from None
                self._channels.append(channel)
        return self._channels[-1]

    @contextlib.asynccontextmanager
    async def _open(self, path: str, message: bytes, seconds: float) -> AsyncIterator[_Stream]:
        """Start a call, and reset its stream after ``seconds`` or when the block exits."""
        channel = await self._channel()
        stream_id = channel.connection.call(path, message, {}, ends=path != WATCH)
        stream = _Stream(channel, stream_id)
        channel.flush()
        try:
            async with asyncio.timeout(seconds):
                yield stream
        except TimeoutError:
            raise DeadlineExceeded from None
        finally:
            del channel.calls[stream_id]
            channel.connection.cancel(stream_id)
            channel.flush()

    async def call(self, operation: Operation, seconds: float) -> Message:
        request, path = operation.request, operation.method
        if isinstance(request, calls.Observe):
            return await self._observe(request, path)
        async with self._open(path, _encoded(request), seconds) as stream:
            messages = await stream.rest()
        if not messages:
            raise UnknownOutcome("the call ended without a response")
        return _decoded(request, path, messages)

    async def _observe(self, request: calls.Observe, path: str) -> Message:
        messages: list[bytes] = []
        try:
            async with self._open(path, _encoded(request), request.seconds) as stream:
                while (message := await stream.next()) is not None:
                    messages.append(message)
        except ZetcdError:
            if not messages:
                raise
        return _decoded(request, path, messages)

    async def watch(self, history: WatchHistory, seconds: float) -> None:
        """Run the watch ``history.request`` for a while, request a progress notification, and then cancel."""
        create = bytes_field(_CREATE, encode(history.request))
        loop = asyncio.get_running_loop()
        try:
            async with self._open(WATCH, create, seconds + _WATCH_SECONDS_MAX) as stream:
                while not history.ended and (message := await stream.next()) is not None:
                    response = decode(WatchResponse, message)
                    if response.created:
                        cancel = bytes_field(_CANCEL, number_field(1, response.watch_id))
                        loop.call_later(seconds / 2, stream.send, bytes_field(_PROGRESS, b""))
                        loop.call_later(seconds, stream.send, cancel)
                    _note(history, response)
        except ZetcdError as error:
            history.ended = str(error)


def _note(history: WatchHistory, response: WatchResponse) -> None:
    """Record an etcd watch response."""
    now, revision = time.monotonic(), response.header.revision
    if not (response.compact_revision or response.created):
        history.headers.append(revision)
    if response.canceled:
        history.ended = response.cancel_reason or "canceled"
        history.compact_revision = response.compact_revision
    elif response.created:
        history.created = now
        history.start_revision = history.start_revision or revision + 1
    else:
        if history.may_be_released and response.events:
            revision = min(revision, response.events[-1].kv.mod_revision)
        history.records.append(WatchRecord(now, revision, response.events))


def _encoded(request: Message) -> bytes:
    found: Proto
    if isinstance(request, calls.Claim):
        # This also encodes a LockRequest, whose fields are the first two fields of CampaignRequest.
        found = v3election_pb2.CampaignRequest(
            name=request.name, lease=request.lease, value=request.value
        )
    elif isinstance(request, calls.Unlock):
        found = v3lock_pb2.UnlockRequest(key=request.key)
    elif isinstance(request, calls.Resign):
        found = v3election_pb2.ResignRequest(leader={"key": request.key, "rev": request.revision})
    elif isinstance(request, calls.Proclaim):
        leader = {"key": request.key, "rev": request.revision, "lease": request.lease}
        found = v3election_pb2.ProclaimRequest(leader=leader, value=request.value)
    elif isinstance(request, calls.Leader | calls.Observe):
        found = v3election_pb2.LeaderRequest(name=request.name)
    else:
        return encode(request)
    return found.SerializeToString()


def _decoded(request: Message, path: str, messages: list[bytes]) -> Message:
    if path == SNAPSHOT:
        return _saved(b"".join(rpc_pb2.SnapshotResponse.FromString(each).blob for each in messages))
    if path == RANGE_STREAM:
        whole = rpc_pb2.RangeStreamResponse.FromString(b"".join(messages))
        return decode(RangeResponse, whole.range_response.SerializeToString())
    if path == _LOCK:
        locked = v3lock_pb2.LockResponse.FromString(messages[0])
        return calls.Claimed(_header(locked), locked.key)
    if path == _CAMPAIGN:
        won = v3election_pb2.CampaignResponse.FromString(messages[0])
        return calls.Claimed(_header(won), won.leader.key, won.leader.rev)
    if isinstance(request, calls.Leader | calls.Observe):
        told = [v3election_pb2.LeaderResponse.FromString(each) for each in messages]
        leaders = [
            (each.header.revision, decode(KeyValue, each.kv.SerializeToString())) for each in told
        ]
        return calls.Leaders(_header(told[0]), tuple(leaders))
    return decode(calls.Done if type(request) in _PATHS else METHODS[type(request)][1], messages[0])


def _header(response: Proto) -> ResponseHeader:
    return ResponseHeader(response.header.revision, response.header.raft_term)


Caller = NativeCaller | GrpcCaller
