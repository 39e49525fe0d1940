"""Messages for fencing, which prevents a client's abandoned writes from being applied later."""

from __future__ import annotations

import struct
from typing import Final

from zetcd.common.scalars import RequestID, Revision
from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.kv import ResponseHeader

#: The binary layout of the write id in a log entry, consisting of the session, index and request id
#: (`zetcd.core.apply.fences`). The write id is all zeros if the write cannot be fenced.
WRITE_ID: Final = struct.Struct(">QQQ")
WRITE_ID_BYTES: Final = WRITE_ID.size


class FenceRequest(ConfidentialMessage, frozen=True, tag=18):
    """Prevents a session's outstanding writes, up to the given request id, from being applied."""

    #: The secret for the session that sent the writes, as issued in that session's WELCOME frame.
    fence_secret: bytes
    last_id: RequestID
    #: If nonzero, the response reports which writes in the range from this id to ``last_id`` were applied.
    first_id: RequestID = 0
    #: A revision that the client observed before sending request ``first_id``, or 0 if it had not observed any.
    revision: Revision = 0


class FenceResponse(Message, frozen=True, tag=82):
    """The response to `FenceRequest`. Any fenced write that has not already been applied will never be applied."""

    header: ResponseHeader
    #: Whether the ``executed`` list is complete.
    is_known: bool = False
    #: The ids of the writes that were applied successfully, in ascending order.
    executed: tuple[RequestID, ...] = ()


class Fence(Message, frozen=True):
    """The form in which a `FenceRequest` is stored in the log. The secret itself is omitted."""

    #: The hash of the session's fence secret.
    session: int
    last_id: RequestID
    first_id: RequestID = 0
    #: A revision that the store is known to have reached before request ``first_id`` was sent.
    revision: Revision = 0
