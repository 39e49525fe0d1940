"""Tests that the gateway enforces the field limits in protocol/schema.json.

Each limit is tested with a value on either side of the boundary.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import pytest

from protocol.tables import SCHEMA
from tests.unit.gateway.stage import ALICE, Stage
from zetcd.errors import RetryClass
from zetcd.messages.auth import RoleAddRequest, UserAddRequest
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, FrameType, pack_frame
from zetcd.messages.cluster import MemberAddRequest, MemberUpdateRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, PutTTLRequest, RangeRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.watch import WatchCreateRequest, WatchCredit

_URLS: Final = tuple(f"tcp://10.0.0.1:{port}" for port in range(1, 18))
_STREAM: Final = 9
#: A valid request of each type.
GOOD: Final[dict[str, Message]] = {
    "RangeRequest": RangeRequest(b"a"),
    "PutRequest": PutRequest(b"a"),
    "PutTTLRequest": PutTTLRequest(b"a", b"", 60),
    "DeleteRangeRequest": DeleteRangeRequest(b"a"),
    "LeaseGrantRequest": LeaseGrantRequest(60),
    "MemberAddRequest": MemberAddRequest(_URLS[:1]),
    "MemberUpdateRequest": MemberUpdateRequest(0x1234, _URLS[:1]),
    "UserAddRequest": UserAddRequest("a", "secret"),
    "RoleAddRequest": RoleAddRequest("a"),
    "WatchCredit": WatchCredit(_STREAM, 1, 1),
}
_BOUNDS: Final = ("min", "max", "length_min", "length_max")
LIMITS: Final = {
    (name, field["name"]): limits
    for name, message in SCHEMA["messages"].items()
    for field in message["fields"]
    if (limits := {bound: field[bound] for bound in _BOUNDS if bound in field})
}


def cases() -> Iterator[object]:
    """Yield (message, field, last valid value, first invalid value) for each limit."""
    for (message, field), limits in LIMITS.items():
        for name, limit in limits.items():
            last, first = limit, limit + (1 if name.endswith("max") else -1)
            good = getattr(GOOD[message], field)
            if name.startswith("length"):
                many = (
                    _URLS
                    if isinstance(good, tuple)
                    else type(good)(b"a" * 99)
                    if isinstance(good, bytes)
                    else "a" * 99
                )
                last, first = many[:last], many[:first]
            yield pytest.param(message, field, last, first, id=f"{message}.{field} {name}")


def answer(message: str, field: str, value: object) -> ErrorBody | None:
    """Return the gateway's error for a request with this field value, or None if it is accepted."""
    stage = Stage()
    stage.hello()
    request = msgspec.structs.replace(GOOD[message], **{field: value})
    if isinstance(request, WatchCredit):
        stage.frame(
            ALICE, pack_frame(FrameType.WATCH, _STREAM, encode(WatchCreateRequest(_STREAM, b"a")))
        )
        stage.frame(ALICE, pack_frame(FrameType.CREDIT, _STREAM, encode(request)))
    else:
        stage.request(request)
    stage.settle()
    return next((body for _, body in stage.received() if isinstance(body, ErrorBody)), None)


@pytest.mark.parametrize(("message", "field", "last", "first"), list(cases()))
def test_a_limit_is_where_the_schema_says(
    message: str, field: str, last: object, first: object
) -> None:
    refusal = answer(message, field, first)
    assert refusal is not None
    assert refusal.retry == RetryClass.NEVER
    passed = answer(message, field, last)
    assert passed is None or passed.number != refusal.number
