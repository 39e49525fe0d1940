"""Large answers to ranges: collected up to a limit for each and for all, read twice beyond it."""

from __future__ import annotations

from tests.unit.gateway.transport.grpc.peer import UNARY, Peer, call
from zetcd.gateway.etcd import ranges
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.ranges import RangeAsker
from zetcd.gateway.etcd.responses import Responses
from zetcd.gateway.pending import Pending
from zetcd.messages.base import Message
from zetcd.messages.kv import KeyValue, RangeRequest, RangeResponse, ResponseHeader

HEADER = ResponseHeader(7, 3)
PART_BYTES = ranges.KEPT_BYTES_MAX // 2
PART = RangeResponse(HEADER, (KeyValue(b"k", 1, 1, 1, bytes(PART_BYTES), 0),))
REST = RangeResponse(HEADER, (), False, 1)


def test_many_large_answers_at_once_are_not_all_kept() -> None:
    """The memory of a gateway does not grow with the number of its readers."""
    peer = Peer()
    again: list[int] = []

    def read_again(
        request_id: int, _request: Message, _asker: object, _credentials: object
    ) -> None:
        again.append(request_id)

    outbox = Outbox(peer.transport)
    asker = RangeAsker(peer.transport, outbox, Responses(1, 2), read_again)
    readers = ranges.ALL_KEPT_BYTES_MAX // PART_BYTES + 10
    peer.send(*(call(2 * number + 1, path=UNARY.path) for number in range(readers)))
    request = RangeRequest(b"k", b"l")
    pendings = [
        Pending(asker, event.token, request, started=0.0, deadline=9.0) for event in peer.events()
    ]
    for pending in pendings:
        assert asker.part(pending, PART)
    for pending in pendings:
        asker.answered(pending, REST)
    assert 10 <= len(again) <= 12
    assert again == [pending.request_id for pending in pendings[-len(again) :]]
    peer.open_window(0, 2**30)
    peer.open_window(1, 2**30)
    answer = pb.RangeResponse.FromString(peer.body(1)[5:])
    assert len(answer.kvs[0].value) == PART_BYTES
    # What is sent no longer counts.
    (last,) = pendings[:1]
    assert asker.part(last, PART)
    asker.answered(last, REST)
    assert len(again) <= 12
