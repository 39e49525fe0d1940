"""Watches of the etcd API whose clients lose the right to read while a watcher is being created."""

from __future__ import annotations

from tests.unit.gateway.transport.grpc.peer import BIDI, Peer, header_block, headers
from zetcd.errors import PermissionDenied, ZetcdError
from zetcd.gateway.auth.guard import Verdict
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.responses import Responses
from zetcd.gateway.etcd.watch_calls import STREAM, WatchCalls
from zetcd.gateway.pending import NOTHING, Credentials
from zetcd.messages.auth import Caller
from zetcd.messages.base import Message
from zetcd.messages.codec import encode
from zetcd.messages.kv import Event, EventType, KeyValue, ResponseHeader
from zetcd.messages.node import WatchDelivery, WatchForward
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchResponse

HEADER = ResponseHeader(7, 3)
EVENT = Event(EventType.PUT, KeyValue(b"k", 7, 7, 1, b"secret", 0))


def _responses(octets: bytes) -> list[pb.WatchResponse]:
    found = []
    while octets:
        end = 5 + int.from_bytes(octets[1:5], "big")
        found.append(pb.WatchResponse.FromString(octets[5:end]))
        octets = octets[end:]
    return found


def test_a_watcher_that_lost_its_right_before_it_was_there_gets_no_event() -> None:
    peer = Peer()
    peer.send(headers(1, header_block(BIDI.path)))
    (opened,) = peer.events()
    denied: set[bytes] = set()

    def judge(_credentials: Credentials, _request: Message, then: Verdict) -> None:
        then(Caller("al", 1))

    def refusal_of(_caller: Caller, _shown: Credentials, request: Message) -> ZetcdError | None:
        assert isinstance(request, WatchCreateRequest)
        return PermissionDenied() if request.key in denied else None

    watch = WatchCalls(
        Outbox(peer.transport), Responses(1, 2), judge, refusal_of, incarnation=1, watches_max=9
    )
    watch.open(opened.token, NOTHING)
    for key in (b"k", b"l"):
        create = pb.WatchCreateRequest(key=key)
        watch.message(opened.token, pb.WatchRequest(create_request=create).SerializeToString())
    session_id = watch.to_watch[0].session_id
    denied.add(b"k")
    watch.rights_changed()
    bodies = (
        WatchResponse(HEADER, 1, 0, created=True),
        WatchResponse(HEADER, 2, 0, events=(EVENT,)),
        WatchResponse(HEADER, 3, 1, created=True),
        WatchResponse(HEADER, 4, 1, events=(EVENT,)),
    )
    watch.deliver(WatchDelivery(session_id, tuple((STREAM, encode(body)) for body in bodies)))
    told = [
        (each.watch_id, each.created, each.canceled, len(each.events))
        for each in _responses(peer.body(1))
    ]
    assert told == [
        (0, True, False, 0),
        (0, False, True, 0),
        (1, True, False, 0),
        (1, False, False, 1),
    ]
    assert WatchForward(session_id, WatchCancelRequest(STREAM, 0)) in watch.to_watch
