"""Test harness that connects either gateway to a real hub, with one client interface for both protocols."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import NamedTuple

from tests.unit.gateway.auth.guarded_stage import KEY, WALL
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import Stage, client_id, options_of
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.actors.stored_revisions import StoredRevisions
from zetcd.core.auth.tokens import make_token
from zetcd.core.watch import Hub, WatchOptions
from zetcd.core.watch.room import RoomRequests
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.client import ClientHello, FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.node import ActorRole, AuthChanged, WatchDelivery
from zetcd.messages.watch import (
    WatchCancelRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
    WatchResponse,
)


class Seen(NamedTuple):
    """A summary of a watch response. ``what`` is created, refused, canceled, progress or events."""

    what: str
    watch_id: int
    revision: int
    events: tuple[int, ...]


def seen(response) -> Seen:
    what = "events" if response.events else "progress"
    if response.created or response.canceled:
        what = "canceled" if not response.created else "refused" if response.canceled else "created"
    events = tuple(each.kv.mod_revision for each in response.events)
    return Seen(what, response.watch_id, response.header.revision, events)


class WithHub:
    """A mixin that adds a simulated watch actor to a stage."""

    def __init__(self, **limits):
        tokens = SimpleTokens(300, lambda: WALL, lambda: bytes(8))
        self.hub = None
        super().__init__(replace(options_of(**limits), tokens=tokens, wall_seconds=lambda: WALL))
        self.history = StoredRevisions()
        self.history.backend = self.backend
        self.hub = Hub(self.history, Random(1), WatchOptions())
        self.room = RoomRequests(self.hub)
        self.hub.resynchronise()
        self.history.release()
        #: The largest number of messages sent to the watch actor in a single turn.
        self.turn_messages_max = 0

    def restart_watch(self):
        self.to_watch.clear()
        self.hub = Hub(self.history, Random(1), WatchOptions())
        self.room = RoomRequests(self.hub)
        self.restart(ActorRole.WATCH)

    def serve_watch(self) -> bool:
        """Run one turn of the hub and return whether it did any work."""
        messages, self.to_watch = self.to_watch, []
        self.turn_messages_max = max(self.turn_messages_max, len(messages))
        self.hub.resynchronise()
        for each in messages:
            self.hub.step(each)
        self.hub.set_capacity(0, 1 << 30)
        deliveries = self.hub.ready(self.now)
        self.history.release()
        for each in deliveries:
            self.gateway.step_node(WatchDelivery(each.session_id, each.bodies), self.now)
        for _, wanted in self.room.take(self.now):
            self.gateway.watches.unread.make_room(wanted.body_bytes, is_overdue=wanted.is_overdue)
        return bool(messages or deliveries)

    def run(self, *, has_quorum=True):
        """Run the gateway and the simulated watch, raft and apply actors until they are idle."""
        idle = 0
        while idle < 5:
            self.turn(0.002)
            if has_quorum:
                self.commit()
                self.confirm_reads()
                self.reach()
            is_busy = self.serve_watch() or self.gateway.wake_at() <= self.now
            idle = 0 if is_busy else idle + 1

    store = EtcdStage.store

    def change_users(self, *changes):
        self.store(changes)
        self.step_node(AuthChanged(1))

    def token_of(self, user):
        revision = self.applier.permissions.revision
        return make_token(KEY, user, issued_at=WALL, auth_revision=revision, nonce=bytes(8))

    @property
    def watchers_count(self):
        return self.gateway.facts()["watchers"]


class NativeClient:
    """A native client with one session and one stream, which grants credit for everything it reads."""

    def __init__(self, stage, token):
        stage.clients_count += 1
        self.stage, self.id = stage, client_id(stage.clients_count)
        stage.hello(self.id, ClientHello(token=token))
        self.has_ended = False
        self.is_open = False

    def send(self, *requests):
        frames = [pack_frame(FrameType.WATCH, 1, encode(each)) for each in requests]
        if not self.is_open:
            frames.append(pack_frame(FrameType.CREDIT, 1, encode(WatchCredit(1, 60_000, 1 << 25))))
        self.is_open = True
        for frame in frames:
            self.stage.gateway.step_client(self.id, frame, self.stage.now)

    def read(self):
        bodies = [body for _, body in self.stage.received(self.id)]
        self.has_ended |= not all(isinstance(each, WatchResponse) for each in bodies)
        return [seen(each) for each in bodies if isinstance(each, WatchResponse)]

    def disconnect(self):
        self.stage.gateway.connection_closed(self.id)


class GrpcClient:
    """A gRPC client with one connection and one Watch call."""

    def __init__(self, stage, token, *metadata):
        self.stage, self.peer, self.stream = stage, stage.peer(), 1
        login = [(b"token", token.encode())] if token else []
        self.peer.send(headers(1, header_block("/etcdserverpb.Watch/Watch", *login, *metadata)))
        self.read_count = 0

    def send(self, *requests):
        body = b"".join(message(_translated(each).SerializeToString()) for each in requests)
        self.peer.send(data(self.stream, body, is_last=False))

    def responses(self):
        return self.stage.messages(self.peer, self.stream, pb.WatchResponse)

    def read(self):
        responses = self.responses()
        fresh, self.read_count = responses[self.read_count :], len(responses)
        return [seen(each) for each in fresh]

    @property
    def has_ended(self):
        return self.stage.has_ended(self.peer, self.stream)

    def disconnect(self):
        self.stage.gateway.transport.lost(self.peer.number)


def _translated(request):
    if isinstance(request, WatchCancelRequest):
        return pb.WatchRequest(cancel_request={"watch_id": request.watch_id})
    if isinstance(request, WatchProgressRequest):
        return pb.WatchRequest(progress_request={})
    names = "key range_end start_revision watch_id fragment prev_kv progress_notify"
    fields = {name: getattr(request, name) for name in names.split()}
    return pb.WatchRequest(create_request=fields)


class NativeStage(WithHub, Stage):
    clients_count = 0

    def client(self, token=""):
        return NativeClient(self, token)


class GrpcStage(WithHub, EtcdStage):
    def client(self, token="", *metadata):
        return GrpcClient(self, token, *metadata)


def create(key=b"a", **fields):
    return WatchCreateRequest(1, key, **fields)


def cancel(watch_id):
    return WatchCancelRequest(1, watch_id)


#: The metadata by which etcd's Go client is recognized.
GO_CLIENT = (b"client-api-version", b"3.7")
#: All that etcd's proxy says about itself.
GO_AGENT = (b"user-agent", b"grpc-go/1.80.0")
PROGRESS = WatchProgressRequest(1)
