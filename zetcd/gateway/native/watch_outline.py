"""Decodes the first fields of a watch response, and skips its events."""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.messages.kv import ResponseHeader
from zetcd.messages.watch import WatchResponse
from zetcd.scalars import Revision, WatchID


class WatchOutline(
    msgspec.Struct, frozen=True, array_like=True, gc=False, tag=WatchResponse.__struct_config__.tag
):
    """The first fields of a `WatchResponse`: all but its events, which are skipped unread."""

    header: ResponseHeader
    sequence: int
    watch_id: WatchID
    created: bool = False
    canceled: bool = False
    compact_revision: Revision = 0
    cancel_reason: str = ""
    fragment: bool = False


#: Decodes the outline of an encoded `WatchResponse`.
outline_of: Final = msgspec.msgpack.Decoder(WatchOutline).decode
