"""Decodes the leading fields of a watch response without decoding its events."""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.common.scalars import Revision, WatchID
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.watch import WatchResponse

#: The encoded form of an empty event list.
NO_EVENTS: Final = msgspec.Raw(b"\x90")


class WatchBody(
    msgspec.Struct, frozen=True, array_like=True, gc=False, tag=WatchResponse.__struct_config__.tag
):
    """A `WatchResponse` whose events are still encoded."""

    header: ResponseHeader
    sequence: int
    watch_id: WatchID
    created: bool = False
    canceled: bool = False
    compact_revision: Revision = 0
    cancel_reason: str = ""
    fragment: bool = False
    events: msgspec.Raw = NO_EVENTS


#: Decodes a watch response, leaving its events encoded.
decode_body: Final = msgspec.msgpack.Decoder(WatchBody).decode
