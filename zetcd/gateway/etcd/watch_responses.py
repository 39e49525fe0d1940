"""Turns bodies of watch into WatchResponses of the etcd API, the events once for all.

A thousand watchers of one key get the same events in bodies that differ only in their outline: the
translated events are kept by the bytes they came as.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.gateway.etcd.key_messages import encoded_events
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.responses import Responses
from zetcd.gateway.reads.long_lists import slices_of
from zetcd.gateway.watches.body import WatchBody
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import Event, ResponseHeader
from zetcd.varint import varint

#: Bytes of translated events that are kept; what is larger alone is not kept.
_KEPT_BYTES_MAX: Final = 4 * 1024 * 1024
_KEPT_COUNT_MAX: Final = 1024

_EVENT_WORK: Final = 5

_WATCH_ID_TAG: Final = b"\x10"
_FRAGMENT: Final = b"\x38\x01"

_decode_events: Final = decoder_of(tuple[Event, ...]).decode
_NO_EVENTS: Final = b"\x90"


class WatchResponses:
    """Encodes watch responses; keeps translated events for others that want the same."""

    def __init__(self, responses: Responses) -> None:
        """Keep nothing yet."""
        self._responses = responses
        self._kept: dict[bytes, bytes] = {}
        self._kept_bytes = 0
        #: Work of translating so far, in about microseconds; its reader resets it.
        self.work = 0

    def encode(self, header: ResponseHeader, body: WatchBody) -> bytes:
        """Return the WatchResponse of the etcd API."""
        return self._with_events(header, body, self._events(bytes(body.events)))

    def encode_in_steps(self, header: ResponseHeader, body: WatchBody) -> Iterator[bytes | int]:
        """Yield the work of each slice of events, then the WatchResponse: a job of the outbox."""
        chunks = [self._with_events(header, body, b"")]
        for each in slices_of(body.events):
            before = self.work
            chunks.append(self._events(each))
            work, self.work = self.work - before, before
            yield work + min(len(each) // 64, 300) + len(each) // 300
        message = b"".join(chunks)
        chunks.clear()
        yield message

    def _with_events(self, header: ResponseHeader, body: WatchBody, events: bytes) -> bytes:
        head = self._responses.header(header)
        watch_id = body.watch_id
        if body.created or body.canceled or watch_id < 0:
            rest = pb.WatchResponse(
                watch_id=watch_id,
                created=body.created,
                canceled=body.canceled,
                compact_revision=body.compact_revision,
                cancel_reason=body.cancel_reason,
                fragment=body.fragment,
            )
            return head + rest.SerializeToString() + events
        encoded_id = _WATCH_ID_TAG + varint(watch_id) if watch_id else b""
        return b"".join((head, encoded_id, _FRAGMENT if body.fragment else b"", events))

    def _events(self, raw: bytes) -> bytes:
        """Return the field ``events``."""
        if raw == _NO_EVENTS:
            return b""
        encoded = self._kept.get(raw)
        if encoded is None:
            events = _decode_events(raw)
            encoded = encoded_events(events)
            self.work += _EVENT_WORK * len(events) + len(raw) // 500
            self._keep(raw, encoded)
        return encoded

    def _keep(self, raw: bytes, encoded: bytes) -> None:
        size = len(raw) + len(encoded)
        if size > _KEPT_BYTES_MAX // 4:
            return
        if self._kept_bytes + size > _KEPT_BYTES_MAX or len(self._kept) >= _KEPT_COUNT_MAX:
            self._kept.clear()
            self._kept_bytes = 0
        self._kept[raw] = encoded
        self._kept_bytes += size
