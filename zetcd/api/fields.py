"""Maps our struct fields to protobuf field numbers, for both the client and the server.

Our structs declare the same fields as etcd's messages, in the same order, so a field's number is its position. The
table below lists the exceptions.

    >>> [(each.name, each.number) for each in fields_of(ResponseHeader)]
    [('revision', 3), ('raft_term', 4)]
"""

from __future__ import annotations

from functools import cache
from types import UnionType
from typing import Final, TypeGuard, get_args, get_origin, get_type_hints

from msgspec import Struct

from zetcd.common.scalars import UNSIGNED
from zetcd.messages.auth import AuthEnableRequest, UserAddRequest, UserChangePasswordRequest
from zetcd.messages.base import Message
from zetcd.messages.cluster import DowngradeResponse, Member
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.lease import LeaseLeasesResponse
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

#: Explicit field numbers for structs in which the numbers do not match the field positions. Fields that are not listed
#: are omitted from the protobuf message.
_NUMBERS: Final[dict[type[Message], dict[str, int]]] = {
    ResponseHeader: {"revision": 3, "raft_term": 4},
    Member: {"id": 1, "name": 2, "peer_urls": 3, "client_urls": 4, "is_learner": 5},
    # The token signing key in this request is filled in by the gateway, not by the client.
    AuthEnableRequest: {},
    # etcd also accepts a password hash as text, but only its own tools send one.
    UserAddRequest: {"name": 1, "password": 2, "no_password": 3},
    UserChangePasswordRequest: {"name": 1, "password": 2},
    WatchCreateRequest: {
        "key": 1,
        "range_end": 2,
        "start_revision": 3,
        "progress_notify": 4,
        "filters": 5,
        "prev_kv": 6,
        "watch_id": 7,
        "fragment": 8,
    },
    # This field is a zetcd extension. Its number is much higher than any that etcd is likely to use.
    DowngradeResponse: {"header": 1, "is_enabled": 100},
    WatchResponse: {
        "header": 1,
        "watch_id": 2,
        "created": 3,
        "canceled": 4,
        "compact_revision": 5,
        "cancel_reason": 6,
        "fragment": 7,
        "events": 11,
    },
}
#: Numeric fields that etcd wraps in a single-field message: UserAddOptions and LeaseStatus.
_WRAPPED: Final = frozenset({(UserAddRequest, "no_password"), (LeaseLeasesResponse, "leases")})


class Field(Struct, frozen=True):
    """Describes how a struct field is represented in protobuf."""

    name: str
    #: The field number, or 0 if the field is not part of the protobuf message.
    number: int
    #: The field's type, or its item type if it is repeated.
    hint: object
    is_repeated: bool
    #: Whether the field is a message that may be None.
    is_optional: bool
    is_unsigned: bool
    is_wrapped: bool


@cache
def fields_of(kind: type[Message]) -> tuple[Field, ...]:
    """Return the protobuf descriptions of a struct's fields, in declaration order."""
    numbers, hints = _NUMBERS.get(kind), get_type_hints(kind)
    marked = get_type_hints(kind, include_extras=True)
    fields = []
    for position, name in enumerate(kind.__struct_fields__, 1):
        hint = hints[name]
        is_repeated, is_optional = get_origin(hint) is tuple, isinstance(hint, UnionType)
        field = Field(
            name,
            position if numbers is None else numbers.get(name, 0),
            get_args(hint)[0] if is_repeated or is_optional else hint,
            is_repeated,
            is_optional,
            is_unsigned=_is_unsigned(marked[name]),
            is_wrapped=(kind, name) in _WRAPPED,
        )
        fields.append(field)
    return tuple(fields)


def _is_unsigned(hint: object) -> bool:
    """Return whether a type, or the type of its items, is marked as unsigned."""
    return any(each is UNSIGNED or _is_unsigned(each) for each in get_args(hint))


def is_message(hint: object) -> TypeGuard[type[Message]]:
    """Return whether a field's type is one of our message structs."""
    return isinstance(hint, type) and issubclass(hint, Message)
