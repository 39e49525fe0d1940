"""Sends range responses, which may be too large to hold in the gateway's memory.

gRPC messages are length-prefixed, so a range response cannot be sent until its size is known. A response is buffered
if it fits within the limits below. Otherwise, the rest of the range is read twice. The first pass only computes its
size, without decompressing values. The second pass reads at the same revision and sends each part as it goes, so it
only needs memory for one part and a queue. It begins after the buffered keys, unless the call is sorted or uses HTTP,
or the buffer for large responses has no room to keep them until the client has read them.

A compaction during the first pass restarts the read. If it happens during the second pass of a gRPC call, the message
is padded to its declared length so that the client can read the error status that follows. HTTP sends the status before
the body, so for HTTP calls the second pass builds the entire response before sending anything. Transaction responses
are built the same way.

RangeStream does not need a second pass, because it sends each part as a separate message.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, cast

import msgspec

from zetcd.common.varint import varint
from zetcd.core.mvcc.range_order import is_filtered
from zetcd.errors import (
    Code,
    Compacted,
    LimitReached,
    PermissionDenied,
    RequestTooManyRequests,
    ZetcdError,
)
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.key_messages import kv_chunks, range_end
from zetcd.gateway.etcd.large_responses import MESSAGE_BYTES_MAX, LargeResponses, too_large
from zetcd.gateway.etcd.outbox import Job, Outbox
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.replies import Recipient
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.statuses import status_of
from zetcd.gateway.pending import (
    CollectingRangeRecipient,
    Credentials,
    EncodedRangeRecipient,
    Pending,
    RangeStreamRecipient,
)
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.gateway.transport.http import HTTP_TOKENS
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    RangeRequest,
    RangeResponse,
    SortOrder,
    SortTarget,
    TxnRequest,
    TxnResponse,
)

#: Maximum size of a response that is joined and sent all at once.
BUFFERED_BYTES_MAX: Final = 4 * 1024 * 1024
#: Maximum total size of the buffered responses. Once this is exceeded, smaller ranges are also read twice.
TOTAL_BUFFERED_BYTES_MAX: Final = 16 * BUFFERED_BYTES_MAX
#: The largest buffer for larger responses. Queued output counts against it, and one response may use half of it.
LARGE_BUFFERED_BYTES_MAX: Final = 24 * BUFFERED_BYTES_MAX
#: That buffer takes at most one part in this many of the free memory.
_FREE_MEMORY_SHARE: Final = 16
#: Protobuf tag of the only field in RangeStreamResponse.
_RANGE_RESPONSE_TAG: Final = b"\x0a"
#: Tag and contents of the padding field. Its field number is unused in RangeResponse.
_FILLER_TAG: Final = b"\x7a"
_ZEROS: Final = bytes(64 * 1024)

_CHANGED: Final = GrpcStatus(
    Code.INTERNAL, "zetcd: the range changed while the response was being sent"
)

#: A callback that submits a read against the local store. Its arguments are (request id, request, recipient,
#: credentials).
Resubmit = Callable[[int, Message, Recipient, Credentials], None]


@dataclass(slots=True)
class _CollectedParts:
    """The parts of a range response that have been collected so far."""

    size: int = 0
    #: The buffered parts, which are the first ones, and their size and number of keys.
    chunks: list[bytes] = field(default_factory=list)
    buffered_bytes: int = 0
    buffered_count: int = 0
    #: The last buffered key-value pair, encoded.
    last: bytes = b""
    #: Whether a part has exceeded the size limit. From then on, only the total size is tracked.
    is_sizing: bool = False


class RangeResponder(CollectingRangeRecipient):
    """Sends the responses to unary Range calls."""

    def __init__(
        self,
        transport: CallTransport,
        outbox: Outbox,
        responses: ResponseEncoder,
        resubmit: Resubmit,
        traffic: TrafficSampler,
        *,
        free_bytes: int = 0,
    ) -> None:
        self._large_bytes_max = min(LARGE_BUFFERED_BYTES_MAX, free_bytes // _FREE_MEMORY_SHARE)
        self._transport = transport
        self._outbox = outbox
        self._responses = responses
        self._resubmit = resubmit
        self._traffic = traffic
        self._collected: dict[int, _CollectedParts] = {}
        self._buffered_bytes = 0
        #: Number of ranges that were read twice. Reported in the gateway's status.
        self.read_twice_count = 0

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Buffer part of the response. If the response is too large to buffer, only record the part's size."""
        collected = self._collected.setdefault(pending.request_id, _CollectedParts())
        chunks = kv_chunks(part)
        size = sum([len(chunk) for chunk in chunks])
        collected.size += size
        pending.parts_bytes = collected.size
        if collected.is_sizing or not chunks:
            return True
        if self._can_buffer(collected.size, size):
            collected.chunks.append(b"".join(chunks))
            collected.buffered_bytes += size
            collected.buffered_count += len(chunks)
            collected.last = chunks[-1]
            self._buffered_bytes += size
        elif _can_continue(pending) and self._held_bytes() <= self._large_bytes_max:
            collected.is_sizing = True
        else:
            self._buffered_bytes -= collected.buffered_bytes
            self._collected[pending.request_id] = _CollectedParts(collected.size, is_sizing=True)
        return True

    def is_sizing(self, token: int) -> bool:
        collected = self._collected.get(token)
        return collected is not None and collected.is_sizing

    def _can_buffer(self, size: int, added: int) -> bool:
        """Return whether a response may grow by ``added`` bytes to ``size``."""
        if size <= BUFFERED_BYTES_MAX:
            bytes_max = TOTAL_BUFFERED_BYTES_MAX + self._large_bytes_max // 2
            return self._buffered_bytes + added <= bytes_max
        return max(self._held_bytes() + added, 2 * size) <= self._large_bytes_max

    def _held_bytes(self) -> int:
        """Return what counts against the buffer for large responses."""
        return self._buffered_bytes + self._outbox.stream_bytes

    def _take_collected(self, token: int) -> _CollectedParts | None:
        collected = self._collected.pop(token, None)
        if collected is not None:
            self._buffered_bytes -= collected.buffered_bytes
        return collected

    def on_response(self, pending: Pending, response: Message) -> None:
        """Send the buffered response. If the response was too large to buffer, start the second pass instead."""
        response = cast(RangeResponse, response)
        token = pending.request_id
        collected = self._take_collected(token)
        if collected is None:
            message = self._responses.range(response)
            self._traffic.sent(pending, len(message))
            self._transport.respond_unary(token, message)
            return
        header = self._responses.header(response.header)
        end = b"".join([*kv_chunks(response), range_end(response)])
        total = len(header) + collected.size + len(end)
        self._traffic.sent(pending, total)
        if not collected.is_sizing:
            self._send_buffered(token, [header, *collected.chunks, end], total)
            return
        if total > MESSAGE_BYTES_MAX:
            self._transport.finish(token, too_large(total))
            return
        self.read_twice_count += 1
        send_parts = partial(self._send_parts, pending, response, collected, total)
        if token < HTTP_TOKENS:
            send_parts()
            return
        request = cast(RangeRequest, pending.request)
        again = msgspec.structs.replace(request, revision=max(0, request.revision))
        responder = BufferedRangeResponder(
            self._transport, self._outbox, self._responses, send_parts
        )
        self._resubmit(token, TxnRequest(success=(again,)), responder, pending.credentials)

    def _send_buffered(self, token: int, parts: list[bytes], total: int) -> None:
        if total <= BUFFERED_BYTES_MAX:
            self._transport.respond_unary(token, b"".join(parts))
            return
        self._transport.begin_message(token, total)
        self._outbox.send_whole(token, parts)

    def _send_parts(
        self, pending: Pending, last: RangeResponse, collected: _CollectedParts, total: int
    ) -> None:
        """Send the response's length prefix and its buffered keys, then read the others again and send them."""
        token, request = pending.request_id, cast(RangeRequest, pending.request)
        header = self._responses.header(last.header)
        self._transport.begin_message(token, total)
        for part in (header, *collected.chunks):
            self._outbox.send_part(token, part)
        again = msgspec.structs.replace(
            _without_buffered(request, collected),
            revision=request.revision if request.revision > 0 else last.header.revision,
            serializable=True,
        )
        left = total - len(header) - collected.buffered_bytes
        responder = SecondPassResponder(self._outbox, left, range_end(last))
        self._resubmit(token, again, responder, pending.credentials)

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        self._take_collected(pending.request_id)
        self._transport.finish(pending.request_id, status_of(error))

    def forget(self, token: int) -> None:
        """Drop the collected parts of a call that has ended, or whose read restarts."""
        self._take_collected(token)


def _can_continue(pending: Pending) -> bool:
    """Return whether a second pass can begin after the buffered keys."""
    request = cast(RangeRequest, pending.request)
    is_by_key = request.sort_target is SortTarget.KEY
    is_ascending = request.sort_order is not SortOrder.DESCEND
    return is_by_key and is_ascending and pending.request_id < HTTP_TOKENS


def _without_buffered(request: RangeRequest, collected: _CollectedParts) -> RangeRequest:
    if not collected.chunks:
        return request
    last_key = pb.RangeResponse.FromString(collected.last).kvs[0].key
    limit = request.limit - collected.buffered_count if request.limit > 0 else 0
    return msgspec.structs.replace(request, key=last_key + b"\0", limit=limit)


class SecondPassResponder(EncodedRangeRecipient):
    """The second pass over a large range. Sends the keys after the length prefix has gone out."""

    def __init__(self, outbox: Outbox, left: int, end: bytes) -> None:
        """Prepare to send exactly ``left`` more bytes. They finish with ``end``, which has the whole range's count."""
        self._end = end
        self._outbox = outbox
        self._left = left

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Send a part of the response, or return False if the client's queue is full."""
        token = pending.request_id
        if self._outbox.is_full(token):
            return False
        encoded = b"".join(kv_chunks(part))
        self._left -= len(encoded)
        if self._left >= 0:
            self._outbox.send_part(token, encoded)
        return True

    def on_response(self, pending: Pending, response: Message) -> None:
        """Send the final part, or fail the call if the total size does not match the length prefix."""
        response = cast(RangeResponse, response)
        end = b"".join([*kv_chunks(response), self._end])
        if self._left == len(end):
            self._outbox.send_part(pending.request_id, end)
            self._outbox.finish(pending.request_id)
        else:
            self._outbox.finish(pending.request_id, _CHANGED)

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Fail the call. The message is padded first so that a gRPC client can read the status that follows it."""
        token = pending.request_id
        # Do not pad the message after other errors. They mean that either the client is not reading or the member
        # cannot wait for the client.
        if token < HTTP_TOKENS and isinstance(error, (Compacted, PermissionDenied)):
            self._outbox.respond_later(token, filler(self._left), 0)
        self._outbox.finish(token, status_of(error))


def filler(size: int) -> Job:
    """Yield a padding field of ``size`` bytes that clients will ignore. The minimum field size is two bytes."""
    if size < 2:
        return
    # Pad the length field to the number of bytes needed to encode ``size`` as a varint. Protobuf allows leading zeros
    # in a varint.
    width = len(varint(size))
    left = size - 1 - width
    digits = [left >> 7 * place & 0x7F for place in range(width)]
    yield _FILLER_TAG + bytes([0x80 | digit for digit in digits[:-1]] + digits[-1:])
    for offset in range(0, left, len(_ZEROS)):
        yield _ZEROS[: left - offset]


class BufferedRangeResponder:
    """Reads a range as a single-operation transaction, so that nothing is sent until the response is complete."""

    def __init__(
        self,
        transport: CallTransport,
        outbox: Outbox,
        responses: ResponseEncoder,
        send_parts: Callable[[], None],
    ) -> None:
        """Initialize the handler for one call.

        ``send_parts`` is the fallback if the response does not fit in memory.
        """
        self._transport = transport
        self._large = LargeResponses(transport, outbox, responses)
        self._send_parts = send_parts

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because only range responses are split into parts."""
        raise AssertionError("unexpected partial response to a transaction")

    def on_response(self, pending: Pending, response: Message) -> None:
        """Send the range response, using the header from the enclosing transaction."""
        whole = cast(TxnResponse, response)
        only = msgspec.structs.replace(whole.responses[0], header=whole.header)
        self._large.send(pending.request_id, only, pending.parts_bytes)

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        """Fall back to sending the response in parts if there was not enough memory. Otherwise, fail the call."""
        if isinstance(error, (LimitReached, RequestTooManyRequests)):
            self._send_parts()
        else:
            self._transport.finish(pending.request_id, status_of(error))


class RangeStreamResponder(RangeStreamRecipient):
    """Sends a RangeStream response in parts. Only the final part includes the header, ``more`` and ``count``."""

    def __init__(self, outbox: Outbox, responses: ResponseEncoder, traffic: TrafficSampler) -> None:
        self._traffic = traffic
        self._outbox = outbox
        self._responses = responses

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Send a part of the response, or return False if the client's queue is full."""
        if self._outbox.is_full(pending.request_id):
            return False
        self._send(pending, kv_chunks(part))
        return True

    def on_response(self, pending: Pending, response: Message) -> None:
        """Send the last part."""
        self._send(pending, [self._responses.range(cast(RangeResponse, response))])
        self._outbox.finish(pending.request_id)

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        self._outbox.finish(pending.request_id, status_of(error))

    def _send(self, pending: Pending, fields: Sequence[bytes]) -> None:
        size = sum([len(each) for each in fields])
        self._traffic.sent(pending, size)
        message = b"".join([_RANGE_RESPONSE_TAG, varint(size), *fields])
        self._outbox.send(pending.request_id, message)


def can_stream(request: RangeRequest) -> bool:
    """Whether RangeStream supports the request. As in etcd, it must be unsorted or sorted by key."""
    is_by_key = request.sort_order is SortOrder.ASCEND and request.sort_target is SortTarget.KEY
    return (is_by_key or request.sort_order is SortOrder.NONE) and not is_filtered(request)
