"""Encodes large responses as protobuf incrementally. See also `zetcd.gateway.reads.long_lists`.

gRPC messages and their nested messages are length-prefixed, so each response is encoded twice. The first pass only
computes the size, and the second produces chunks as the client reads them. The gateway never holds the entire encoded
response in memory.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Final

from zetcd.common.varint import varint
from zetcd.errors import Code
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.key_messages import encoded_kvs
from zetcd.gateway.etcd.outbox import Job, Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.responses import ResponseEncoder, key_value
from zetcd.gateway.reads.long_lists import slices_of
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.messages.base import Message
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, TxnResponse
from zetcd.messages.lease import LeaseLeasesResponse, LeaseTimeToLiveResponse

#: Maximum message size that etcd clients accept (math.MaxInt32 in Go).
MESSAGE_BYTES_MAX: Final = 2**31 - 1
#: Chunks smaller than this are coalesced before being sent.
_PART_BYTES: Final = 16 * 1024
#: Protobuf tags for ``TxnResponse.responses``, ``DeleteRangeResponse.prev_kvs`` and the ``ResponseOp`` variants.
_RESPONSES_TAG: Final = b"\x1a"
_PREV_KVS_TAG: Final = b"\x1a"
_OPERATION_TAGS: Final[dict[type[Message], bytes]] = {
    RangeResponse: b"\x0a",
    PutResponse: b"\x12",
    DeleteRangeResponse: b"\x1a",
    TxnResponse: b"\x22",
}

_decode_kvs: Final = decoder_of(tuple[KeyValue, ...]).decode
_decode_keys: Final = decoder_of(tuple[bytes, ...]).decode
_decode_ids: Final = decoder_of(tuple[int, ...]).decode


def too_large(size: int) -> GrpcStatus:
    """Return grpc-go's status for a response that is too large for any client."""
    text = f"trying to send message larger than max ({size} vs. {MESSAGE_BYTES_MAX})"
    return GrpcStatus(Code.RESOURCE_EXHAUSTED, text)


class LargeResponses:
    """Sends a gateway's large responses."""

    def __init__(
        self, transport: CallTransport, outbox: Outbox, responses: ResponseEncoder
    ) -> None:
        self._transport = transport
        self._outbox = outbox
        self._responses = responses

    def send(self, token: int, response: Message, size: int) -> None:
        """Queue a response for sending. ``size`` is the number of bytes it occupies."""
        self._outbox.respond_later(token, self._job(token, response), size)

    def _job(self, token: int, response: Message) -> Job:
        header = self._responses.header(response.header)  # type: ignore[attr-defined]
        sizes: dict[int, int] = {}
        size = len(header) + (yield from _measure(response, sizes))
        if size > MESSAGE_BYTES_MAX:
            self._outbox.finish(token, too_large(size))
            return
        self._transport.begin_message(token, size)
        part = bytearray(header)
        for chunk in _chunks(response, sizes):
            part += chunk
            yield _cost_of(chunk)
            if len(part) >= _PART_BYTES:
                yield bytes(part)
                part.clear()
        if part:
            yield bytes(part)
        self._outbox.finish(token)


def _cost_of(chunk: bytes) -> int:
    """Estimate the time taken to encode a chunk, in microseconds. A chunk contains at most 512 items."""
    return 10 + min(len(chunk) // 8, 2_000) + len(chunk) // 1_000


def _measure(response: Message, sizes: dict[int, int]) -> Generator[int, None, int]:
    """Return the size of a response without its header, and record the size of each nested response."""
    size = 0
    for chunk in _own_fields(response):
        size += len(chunk)
        yield _cost_of(chunk)
    for inner in response.responses if isinstance(response, TxnResponse) else ():
        sizes[id(inner)] = inner_size = yield from _measure(inner, sizes)
        size += len(_operation_prefix(inner, inner_size)) + inner_size
    return size


def _chunks(response: Message, sizes: dict[int, int]) -> Iterator[bytes]:
    yield from _own_fields(response)
    for inner in response.responses if isinstance(response, TxnResponse) else ():
        yield _operation_prefix(inner, sizes[id(inner)])
        yield from _chunks(inner, sizes)


def _operation_prefix(
    response: RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse, size: int
) -> bytes:
    """Encode the tags, lengths and header that precede the other fields of an operation's response."""
    # etcd does not set the revision on nested transactions.
    revision = 0 if isinstance(response, TxnResponse) else response.header.revision
    header = pb.PutResponse(header=pb.ResponseHeader(revision=revision)).SerializeToString()
    choice = _OPERATION_TAGS[type(response)] + varint(len(header) + size) + header
    return _RESPONSES_TAG + varint(len(choice) + size) + choice


def _own_fields(response: Message) -> Iterator[bytes]:
    """Yield the fields of a response, except for its header and its nested responses."""
    if isinstance(response, RangeResponse):
        for each in slices_of(response.kvs):
            yield encoded_kvs(_decode_kvs(each))
        yield pb.RangeResponse(more=response.more, count=response.count).SerializeToString()
    elif isinstance(response, DeleteRangeResponse):
        yield pb.DeleteRangeResponse(deleted=response.deleted).SerializeToString()
        for each in slices_of(response.prev_kvs):
            yield b"".join([_PREV_KVS_TAG + encoded_kvs((kv,))[1:] for kv in _decode_kvs(each)])
    elif isinstance(response, PutResponse):
        if response.prev_kv is not None:
            yield pb.PutResponse(prev_kv=key_value(response.prev_kv)).SerializeToString()
    elif isinstance(response, TxnResponse):
        yield pb.TxnResponse(succeeded=response.succeeded).SerializeToString()
    else:
        yield from _lease_fields(response)


def _lease_fields(response: Message) -> Iterator[bytes]:
    if isinstance(response, LeaseLeasesResponse):
        for each in slices_of(response.leases):
            leases = [pb.LeaseStatus(ID=lease) for lease in _decode_ids(each)]
            yield pb.LeaseLeasesResponse(leases=leases).SerializeToString()
        return
    assert isinstance(response, LeaseTimeToLiveResponse)
    times = pb.LeaseTimeToLiveResponse(
        ID=response.id, TTL=response.ttl, grantedTTL=response.granted_ttl
    )
    yield times.SerializeToString()
    for each in slices_of(response.keys):
        yield pb.LeaseTimeToLiveResponse(keys=_decode_keys(each)).SerializeToString()
