"""Tests that session frames are translated into etcd API calls, and the responses back into frames."""

from __future__ import annotations

import hashlib
from typing import cast

import pytest

from tests.unit.client.grpc.server import Pair
from tests.unit.gateway.etcd.stage import EtcdStage
from zetcd.client.grpc.connection import Connection
from zetcd.client.grpc.translation import (
    AUTHENTICATE,
    SNAPSHOT,
    STATUS,
    WATCH,
    GrpcAdapter,
    error_body,
)
from zetcd.client.snapshot import download_steps
from zetcd.errors import Code, InvalidAuthToken, LeaseNotFound, NotCapable, RetryClass
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.pending import Pending
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.gateway.transport.grpc.events import Call, Closed, Opened, StreamMessage
from zetcd.gateway.transport.grpc.head import Head
from zetcd.messages.auth import AuthenticateRequest, AuthenticateResponse
from zetcd.messages.base import Message
from zetcd.messages.client import (
    HEADER_BYTES,
    ClientHello,
    ErrorBody,
    FrameType,
    GoAway,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import PutRequest, PutResponse, PutTTLRequest
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.watch import (
    WatchCloseRequest,
    WatchCreateRequest,
    WatchCredit,
    WatchProgressRequest,
    WatchResponse,
)

HEADER = pb.ResponseHeader(cluster_id=2**64 - 1, member_id=2**64 - 2, revision=9, raft_term=3)


class Member(Pair):
    """A fake etcd API server with scripted responses, accessed through a `GrpcAdapter`."""

    def __init__(self, **credentials: str) -> None:
        super().__init__(list(etcd_methods().values()))
        self.translation = GrpcAdapter(self.client, **credentials)
        self.frames: list[bytes] = []
        # Route incoming data through the translation layer, which forwards it to the connection.
        self.client = cast(Connection, _Tapped(self.client, self.translation, self.frames))

    def say(self, kind: FrameType, request_id: int = 0, body: Message | None = None) -> None:
        data = b"" if body is None else encode(body)
        self.translation.send([pack_frame(kind, request_id, data, 1_000)])
        self.frames += self.translation.take_frames()
        self.exchange()

    def call(self) -> Call:
        call = self.seen[-1]
        assert isinstance(call, Call)
        return call

    def answer(self, message: object) -> None:
        self.server.respond_unary(self.last_token(), message.SerializeToString())  # type: ignore[attr-defined]
        self.exchange()

    def heard[M: Message](self, kind: type[M], frame_type: FrameType, request_id: int = 0) -> M:
        """Return the single frame that the session has received since the previous call."""
        (frame,) = self.frames
        self.frames.clear()
        header = unpack_header(frame)
        assert (header.type, header.request_id) == (frame_type, request_id)
        return decoder_of(kind).decode(frame[HEADER_BYTES:])


class _Tapped:
    """Wraps the client connection of a `Pair` so that incoming data passes through a `GrpcAdapter`."""

    def __init__(
        self, connection: Connection, translation: GrpcAdapter, frames: list[bytes]
    ) -> None:
        self._connection, self._translation, self._frames = connection, translation, frames

    @property
    def output(self) -> bytearray:
        return self._connection.output

    @output.setter
    def output(self, data: bytearray) -> None:
        self._connection.output = data

    def receive(self, data: bytes) -> list[object]:
        self._frames += self._translation.receive(data)
        return []


def greeted(**credentials: str) -> Member:
    member = Member(**credentials)
    member.say(FrameType.HELLO, 0, ClientHello())
    if credentials:
        assert member.call().head.method.path == AUTHENTICATE
        request = pb.AuthenticateRequest.FromString(member.call().message)
        assert {"user": request.name, "password": request.password} == credentials
        member.answer(pb.AuthenticateResponse(token="secret"))
        assert member.heard(AuthenticateResponse, FrameType.RES).token == "secret"
        assert member.call().head.get("token") == "secret"
    member.answer(pb.StatusResponse(header=HEADER, version="3.6.0"))
    welcome = member.heard(Welcome, FrameType.WELCOME)
    assert (welcome.cluster_id, welcome.member_id) == (2**64 - 1, 2**64 - 2)
    assert welcome.server_version == "3.6.0"
    return member


def test_a_request_and_its_response() -> None:
    member = greeted()
    member.say(FrameType.REQ, 5, PutRequest(b"k", b"v"))
    assert pb.PutRequest.FromString(member.call().message) == pb.PutRequest(key=b"k", value=b"v")
    assert member.call().deadline == 1.0
    member.answer(pb.PutResponse(header=HEADER))
    assert member.heard(PutResponse, FrameType.RES, 5).header.revision == 9


def test_what_etcd_has_no_call_for_is_refused() -> None:
    member = greeted()
    member.say(FrameType.REQ, 5, PutTTLRequest(b"k", b"v", 30))
    error = member.heard(ErrorBody, FrameType.ERR, 5)
    assert (error.number, error.retry) == (NotCapable.number, RetryClass.NEVER)
    assert "tcp://" in error.detail


def test_every_call_carries_the_token_of_its_user() -> None:
    member = greeted(user="root", password="pw")
    member.say(FrameType.REQ, 5, PutRequest(b"k", b"v"))
    assert member.call().head.get("token") == "secret"


def test_a_wrong_password_ends_the_session() -> None:
    member = Member(user="root", password="pw")
    member.say(FrameType.HELLO, 0, ClientHello())
    text = "etcdserver: authentication failed, invalid user ID or password"
    member.server.finish(member.last_token(), GrpcStatus(Code.INVALID_ARGUMENT, text))
    member.exchange()
    error = member.heard(ErrorBody, FrameType.ERR)
    assert (error.text, error.retry) == (text, RetryClass.NEVER)


def refuse(member: Member, code: Code, text: str) -> None:
    member.server.finish(member.last_token(), GrpcStatus(code, f"etcdserver: {text}"))
    member.exchange()


def test_a_password_is_needless_while_authentication_is_off() -> None:
    member = Member(user="root", password="pw")
    member.say(FrameType.HELLO, 0, ClientHello())
    refuse(member, Code.FAILED_PRECONDITION, "authentication is not enabled")
    assert member.call().head.get("token") is None
    member.answer(pb.StatusResponse(header=HEADER))
    assert member.heard(Welcome, FrameType.WELCOME)


def test_a_token_of_before_spares_the_password_as_long_as_it_is_good() -> None:
    member = Member(user="root", password="pw")
    member.say(FrameType.HELLO, 0, ClientHello(token="old"))
    assert (member.call().head.method.path, member.call().head.get("token")) == (STATUS, "old")
    refuse(member, Code.UNAUTHENTICATED, "invalid auth token")
    assert (member.call().head.method.path, member.call().head.get("token")) == (AUTHENTICATE, None)
    member.answer(pb.AuthenticateResponse(token="new"))
    assert member.heard(AuthenticateResponse, FrameType.RES).token == "new"
    refuse(member, Code.UNAUTHENTICATED, "invalid auth token")
    assert member.heard(ErrorBody, FrameType.ERR).number == InvalidAuthToken.number


@pytest.mark.parametrize(("raft_index", "last_call"), [(49, AUTHENTICATE), (50, STATUS)])
def test_a_token_from_beyond_the_servers_log_is_replaced(raft_index, last_call):
    member = Member(user="root", password="pw")
    member.say(FrameType.HELLO, 0, ClientHello(token="abcdefghABCDEFGH.50"))
    member.answer(pb.StatusResponse(header=HEADER, raftIndex=raft_index))
    assert member.call().head.method.path == last_call


def test_who_is_nobody_may_log_in_later() -> None:
    member = Member()
    member.say(FrameType.HELLO, 0, ClientHello())
    refuse(member, Code.INVALID_ARGUMENT, "user name is empty")
    assert member.heard(Welcome, FrameType.WELCOME).member_id == 0
    member.say(FrameType.REQ, 5, AuthenticateRequest("al", "pw"))
    member.answer(pb.AuthenticateResponse(token="secret"))
    assert member.heard(AuthenticateResponse, FrameType.RES, 5).token == "secret"
    member.say(FrameType.REQ, 6, PutRequest(b"k", b"v"))
    assert member.call().head.get("token") == "secret"


def test_a_user_who_is_denied_the_status_gets_a_session() -> None:
    member = Member(user="al", password="pw")
    member.say(FrameType.HELLO, 0, ClientHello(token="secret"))
    refuse(member, Code.PERMISSION_DENIED, "permission denied")
    assert member.heard(Welcome, FrameType.WELCOME)
    member.say(FrameType.REQ, 5, PutRequest(b"k", b"v"))
    assert member.call().head.get("token") == "secret"


def test_a_bad_token_without_a_password_is_reported_by_the_first_call() -> None:
    member = Member()
    member.say(FrameType.HELLO, 0, ClientHello(token="forged"))
    refuse(member, Code.UNAUTHENTICATED, "invalid auth token")
    assert member.heard(Welcome, FrameType.WELCOME)
    member.say(FrameType.REQ, 5, PutRequest(b"k", b"v"))
    assert member.call().head.get("token") == "forged"
    refuse(member, Code.UNAUTHENTICATED, "invalid auth token")
    assert member.heard(ErrorBody, FrameType.ERR, 5).number == InvalidAuthToken.number


def test_a_cancelled_request_is_cancelled_there_too() -> None:
    member = greeted()
    member.say(FrameType.REQ, 5, PutRequest(b"k", b"v"))
    member.say(FrameType.CANCEL, 5)
    assert isinstance(member.seen[-1], Closed)
    assert not member.frames


def test_a_watch_never_promises_more_than_it_has_sent() -> None:
    """While a watch is catching up, etcd reports the store's current revision with every batch of old events."""
    member = greeted()
    member.say(FrameType.WATCH, 6, WatchCreateRequest(6, b"k", start_revision=2))
    opened = next(each for each in member.seen if isinstance(each, Opened))
    assert (opened.head.method.path, opened.head.get("hasleader")) == (WATCH, "true")
    token = opened.token
    response = pb.WatchResponse(header=HEADER, created=True)
    member.server.send(token, response.SerializeToString())
    member.exchange()
    created = member.heard(WatchResponse, FrameType.WATCH, 6)
    assert (created.sequence, created.created, created.header.revision) == (1, True, 9)
    response = pb.WatchResponse(header=HEADER)
    response.events.add().kv.mod_revision = 4
    member.server.send(token, response.SerializeToString())
    member.exchange()
    delivered = member.heard(WatchResponse, FrameType.WATCH, 6)
    assert (delivered.sequence, delivered.header.revision) == (2, 4)
    member.say(FrameType.CREDIT, 6, WatchCredit(6, 2, 100))
    member.say(FrameType.WATCH, 6, WatchProgressRequest(6))
    asked = member.seen[-1]
    assert isinstance(asked, StreamMessage)
    assert pb.WatchRequest.FromString(asked.message).HasField("progress_request")
    member.say(FrameType.WATCH, 6, WatchCloseRequest(6))
    assert isinstance(member.seen[-1], Closed)


@pytest.mark.parametrize("code", [Code.UNAVAILABLE, Code.INTERNAL])
def test_a_watch_that_its_member_cannot_serve_goes_on_elsewhere(code: Code) -> None:
    member = greeted()
    member.say(FrameType.WATCH, 6, WatchCreateRequest(6, b"k"))
    member.server.finish(member.last_token(), GrpcStatus(code, "etcdserver: no leader"))
    member.exchange()
    assert member.heard(GoAway, FrameType.GOAWAY).reason == "etcdserver: no leader"


@pytest.mark.parametrize("request_", [LeaseKeepAliveRequest(1), PutRequest(b"k")])
def test_a_watch_that_is_sent_away_waits_for_renewals_and_writes(request_) -> None:
    member = greeted()
    member.say(FrameType.WATCH, 6, WatchCreateRequest(6, b"k"))
    watch = member.last_token()
    member.say(FrameType.REQ, 7, request_)
    member.server.finish(watch, GrpcStatus(Code.UNAVAILABLE, "etcdserver: unhealthy cluster"))
    member.exchange()
    assert not member.frames
    member.server.respond_unary(
        member.last_token(), pb.PutResponse(header=HEADER).SerializeToString()
    )
    member.exchange()
    assert [frame[2] for frame in member.frames] == [FrameType.RES, FrameType.GOAWAY]


@pytest.mark.parametrize(
    ("code", "text", "need_leader"),
    [
        (Code.PERMISSION_DENIED, "etcdserver: permission denied", False),
        (Code.UNAVAILABLE, "etcdserver: no leader", True),
    ],
)
def test_a_watch_that_is_refused_ends(code: Code, text: str, *, need_leader: bool) -> None:
    member = greeted()
    member.say(FrameType.WATCH, 6, WatchCreateRequest(6, b"k", need_leader=need_leader))
    member.server.finish(member.last_token(), GrpcStatus(code, text))
    member.exchange()
    assert member.heard(ErrorBody, FrameType.ERR, 6).text == text


def test_a_snapshot_is_read_part_by_part() -> None:
    member = greeted()
    content = bytes(range(256)) * 1_000
    written: list[bytes] = []
    reads = download_steps(written.append)
    request = next(reads)
    member.say(FrameType.REQ, 9, request)
    assert member.call().head.method.path == SNAPSHOT
    token = member.last_token()
    assert not member.frames
    half = len(content) // 2
    blobs = ((content[:half], half), (content[half:], 0), (hashlib.sha256(content).digest(), 0))
    version = ""
    for number, (blob, remaining) in enumerate(blobs, 9):
        response = pb.SnapshotResponse(
            header=HEADER, blob=blob, remaining_bytes=remaining, version="3.6.0"
        )
        member.server.send(token, response.SerializeToString())
        member.exchange()
        part = member.heard(SnapshotReadResponse, FrameType.RES, number)
        try:
            member.say(FrameType.REQ, number + 1, reads.send(part))
        except StopIteration as end:
            version = end.value
    assert version == "3.6.0"
    assert b"".join(written) == content + hashlib.sha256(content).digest()


def test_the_member_learns_the_timeout_of_a_snapshot_but_does_not_enforce_it() -> None:
    member, request = greeted(), SnapshotReadRequest()
    member.say(FrameType.REQ, 9, request)
    assert member.call().deadline is None
    head, maintenance = member.call().head, EtcdStage().gateway.service._queues.maintenance

    def timeout_with(*metadata):
        pending = Pending(None, 9, request, started=0.0, deadline=7.0)
        pending.credentials = Head(head.method, metadata, "")
        return maintenance.read_snapshot(pending, 0).timeout_seconds

    assert timeout_with(*head.metadata) == 1.0
    assert timeout_with(("user-agent", "grpc-go/1.80.0")) == 0.0


def test_a_snapshot_that_breaks_off() -> None:
    member = greeted()
    member.say(FrameType.REQ, 9, SnapshotReadRequest())
    member.server.finish(member.last_token(), GrpcStatus(Code.UNAVAILABLE, "disk"))
    member.exchange()
    assert member.heard(ErrorBody, FrameType.ERR, 9).text == "disk"
    member.say(FrameType.REQ, 10, SnapshotReadRequest(3, 100))
    assert member.heard(ErrorBody, FrameType.ERR, 10).retry == RetryClass.NEVER


def test_pings_without_a_call_are_not_sent() -> None:
    """etcd closes a connection if the client pings it while no call is in progress."""
    member = greeted()
    member.say(FrameType.PING)
    assert [unpack_header(each).type for each in member.frames] == [FrameType.PONG]
    assert not member.client.output


@pytest.mark.parametrize(
    ("status", "number", "text", "retry", "detail"),
    [
        (
            GrpcStatus(Code.NOT_FOUND, LeaseNotFound.text),
            LeaseNotFound.number,
            LeaseNotFound.text,
            RetryClass.NEVER,
            "",
        ),
        (
            GrpcStatus(Code.INVALID_ARGUMENT, "zetcd: invalid argument: a is 1, but must be 2"),
            110,
            "zetcd: invalid argument",
            RetryClass.NEVER,
            "a is 1, but must be 2",
        ),
        (
            GrpcStatus(Code.DEADLINE_EXCEEDED, "context deadline exceeded"),
            73,
            "context deadline exceeded",
            RetryClass.AMBIGUOUS,
            "",
        ),
        (
            GrpcStatus(Code.UNKNOWN, "context deadline exceeded"),
            73,
            "context deadline exceeded",
            RetryClass.AMBIGUOUS,
            "",
        ),
        (GrpcStatus(Code.UNKNOWN, "new"), 0, "new", RetryClass.AMBIGUOUS, ""),
        (GrpcStatus(Code.OUT_OF_RANGE, "new"), 0, "new", RetryClass.NEVER, ""),
        (GrpcStatus(Code.INTERNAL), 0, "INTERNAL", RetryClass.AMBIGUOUS, ""),
    ],
)
def test_errors_are_known_by_their_texts(
    status: GrpcStatus, number: int, text: str, retry: RetryClass, detail: str
) -> None:
    assert error_body(status) == ErrorBody(number, status.code, text, retry, detail)
    assert error_body(status, is_untouched=True).retry == RetryClass.SAFE


def test_a_write_gets_its_answer_from_a_server_that_leaves() -> None:
    member = greeted()
    member.say(FrameType.REQ, 5, PutRequest(b"a"))
    token = member.last_token()
    member.server.drain(0.0, 60.0)
    member.exchange()
    member.say(FrameType.REQ, 6, PutRequest(b"b"))
    assert (member.frames, member.last_token()) == ([], token)

    member.answer(pb.PutResponse(header=HEADER))
    answer = member.frames.pop(0)
    assert (unpack_header(answer).type, unpack_header(answer).request_id) == (FrameType.RES, 5)
    assert member.heard(GoAway, FrameType.GOAWAY).first_unread_id == 6
