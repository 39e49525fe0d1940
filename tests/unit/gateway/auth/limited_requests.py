"""Sets limits on a gateway core, and sends requests that count against them."""

from __future__ import annotations

from tests.unit.gateway.stage import ALICE, Stage
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse
from zetcd.messages.node import AuthChanged
from zetcd.messages.watch import WatchCreateRequest

#: This request counts as 3,000 bytes.
LARGE = PutRequest(b"/a/1", bytes(2740))


def limit(stage: Stage, *limits: Limit) -> None:
    """Set limits through client requests, then notify the gateway as the apply actor would."""
    for each in limits:
        assert isinstance(stage.do(LimitSetRequest(each)), LimitSetResponse)
    stage.step_node(AuthChanged(2))


def refusal(stage: Stage, request: Message, routing_id: bytes = ALICE) -> ErrorBody | None:
    """Send a request and return its error, or None if it succeeds."""
    answer = stage.do(request, routing_id)
    return answer if isinstance(answer, ErrorBody) else None


def watch(stage: Stage, stream_id: int, key: bytes, routing_id: bytes = ALICE) -> None:
    """Request a watch and, if the gateway forwards the request, simulate the watch actor's confirmation."""
    stage.frame(
        routing_id,
        pack_frame(FrameType.WATCH, stream_id, encode(WatchCreateRequest(stream_id, key))),
    )
    stage.settle()
