"""The fence, which keeps the writes that a client gave up on from being executed later."""

from __future__ import annotations

from zetcd.messages.base import ConfidentialMessage, Message
from zetcd.messages.kv import ResponseHeader
from zetcd.scalars import RequestID, Revision


class FenceRequest(ConfidentialMessage, frozen=True, tag=18):
    """Keeps the writes of a session, up to a request id, from being executed from now on."""

    #: From the WELCOME of the session that sent the writes.
    fence_secret: bytes
    last_id: RequestID
    #: Not 0: asks which writes from this id to ``last_id`` were executed.
    first_id: RequestID = 0
    #: A revision that the session had received before it sent ``first_id``; 0 = none.
    revision: Revision = 0


class FenceResponse(Message, frozen=True, tag=82):
    """Answers `FenceRequest`: each of these writes was executed before, or never will be."""

    header: ResponseHeader
    #: ``executed`` is complete.
    is_known: bool = False
    #: Ids of the writes that were executed without an error, ascending.
    executed: tuple[RequestID, ...] = ()
