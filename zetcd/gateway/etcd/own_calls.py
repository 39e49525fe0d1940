"""The services ``zetcdpb.Console`` and ``zetcdpb.Limits``: requests that etcd lacks, as calls of gRPC and of JSON.

Their protobuf messages are derived from the structs, so there is one definition: the number of a field is its position.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple, get_args, get_origin, get_type_hints

from google.protobuf import descriptor_pool
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message as ProtoMessage
from google.protobuf.message_factory import GetMessageClass

from zetcd.gateway.etcd.proto import rpc_pb2
from zetcd.messages import browse, limits
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader
from zetcd.varint import bytes_field, number_field

_PACKAGE: Final = "zetcdpb"
_SCALARS: Final[dict[object, int]] = {
    int: FieldDescriptor.TYPE_INT64,
    bool: FieldDescriptor.TYPE_BOOL,
    bytes: FieldDescriptor.TYPE_BYTES,
    str: FieldDescriptor.TYPE_STRING,
}
#: Service, request and response of each call.
_METHODS: Final[tuple[tuple[str, type[Message], type[Message]], ...]] = (
    *(
        ("Console", *pair)
        for pair in zip(
            get_args(browse.BrowseRequest), get_args(browse.BrowseResponse), strict=True
        )
    ),
    ("Limits", limits.LimitSetRequest, limits.LimitSetResponse),
    ("Limits", limits.LimitListRequest, limits.LimitListResponse),
)
_REQUESTS: Final = tuple(request for _, request, _ in _METHODS)
RESPONSES: Final = tuple(response for _, _, response in _METHODS)
_PARTS: Final[tuple[type[Message], ...]] = (
    *(browse.Child, browse.KeyChange, browse.ListedLease),
    *(limits.Limit, limits.LimitUse),
)


def _text(number: int, text: str) -> bytes:
    return bytes_field(number, text.encode())


def _field_descriptor(number: int, name: str, hint: type) -> bytes:
    """Return a FieldDescriptorProto; by hand, because its module would cost each gateway a megabyte."""
    label = FieldDescriptor.LABEL_OPTIONAL
    if get_origin(hint) is tuple:
        label, hint = FieldDescriptor.LABEL_REPEATED, get_args(hint)[0]
    elif get_args(hint):  # An optional message.
        hint = get_args(hint)[0]
    kind = number_field(5, _SCALARS.get(hint, FieldDescriptor.TYPE_MESSAGE))
    if hint not in _SCALARS:
        package = rpc_pb2.DESCRIPTOR.package if hint is ResponseHeader else _PACKAGE
        kind += _text(6, f".{package}.{hint.__name__}")
    return _text(1, name) + number_field(3, number) + number_field(4, label) + kind


def _message_descriptor(kind: type[Message]) -> bytes:
    hints = get_type_hints(kind)
    fields = [
        bytes_field(2, _field_descriptor(number, name, hints[name]))
        for number, name in enumerate(kind.__struct_fields__, 1)
    ]
    return _text(1, kind.__name__) + b"".join(fields)


def _classes() -> dict[type[Message], type[ProtoMessage]]:
    kinds = (*_REQUESTS, *RESPONSES, *_PARTS)
    parts = [_text(1, "zetcd/console.proto"), _text(2, _PACKAGE), _text(3, rpc_pb2.DESCRIPTOR.name)]
    parts += [bytes_field(4, _message_descriptor(each)) for each in kinds]
    file = descriptor_pool.Default().AddSerializedFile(b"".join([*parts, _text(12, "proto3")]))
    return {each: GetMessageClass(file.message_types_by_name[each.__name__]) for each in kinds}


_CLASSES: Final = _classes()


class OwnCall(NamedTuple):
    """One method of a service."""

    path: str
    json_path: str
    request: type[ProtoMessage]
    response: type[ProtoMessage]
    #: Bytes of a call → request.
    read: Callable[[bytes], Message]


_KINDS: Final = {message: kind for kind, message in _CLASSES.items()}


def _struct(message: ProtoMessage) -> Message:
    kind = _KINDS[type(message)]
    values = (getattr(message, name) for name in kind.__struct_fields__)
    return kind(*[_struct(each) if type(each) in _KINDS else each for each in values])


def _read(kind: type[Message], encoded: bytes) -> Message:
    return _struct(_CLASSES[kind].FromString(encoded))


def _call(service: str, request: type[Message], response: type[Message]) -> OwnCall:
    name = request.__name__.removesuffix("Request")
    paths = f"/{_PACKAGE}.{service}/{name}", f"/v3/zetcd/{name.lower()}"
    return OwnCall(*paths, _CLASSES[request], _CLASSES[response], partial(_read, request))


OWN_CALLS: Final = tuple(_call(*each) for each in _METHODS)


def _fields(message: Message) -> dict[str, object]:
    names = (each for each in message.__struct_fields__ if each != "header")
    return {name: _value(getattr(message, name)) for name in names}


def _value(value: object) -> object:
    if isinstance(value, tuple):
        return list(map(_value, value))
    return _fields(value) if isinstance(value, Message) else value


def response_body(response: Message) -> bytes:
    """Return the protobuf of a response, without its header."""
    return _CLASSES[type(response)](**_fields(response)).SerializeToString()
