"""Builds the protobuf descriptors for the ``zetcdpb.*`` services, which provide the zetcd-specific calls.

The descriptors are derived from the call table and the message structs, so there is a single source of truth. They are
serialized by hand, because importing the protobuf library's module for this would add a megabyte to each gateway.
`protocol/zetcdpb.proto` is generated from the descriptors.
"""

from __future__ import annotations

from typing import Final

from google.protobuf import descriptor_pool
from google.protobuf.descriptor import FieldDescriptor, FileDescriptor

from zetcd.api.calls import CALLS
from zetcd.api.fields import Field, fields_of, is_message
from zetcd.common.varint import bytes_field, number_field
from zetcd.gateway.etcd.proto import rpc_pb2
from zetcd.messages.base import Message

_PACKAGE: Final = "zetcdpb"
_ROWS: Final = tuple([row for row in CALLS.values() if row.grpc_path.startswith(f"/{_PACKAGE}.")])
#: etcd's message types, some of which (such as the header) are reused by zetcd's own calls.
_ETCD_TYPES: Final = rpc_pb2.DESCRIPTOR.message_types_by_name
#: Maps Python scalar types to protobuf types. Any scalar not listed here is an integer.
_SCALARS: Final[dict[object, int]] = {
    bool: FieldDescriptor.TYPE_BOOL,
    bytes: FieldDescriptor.TYPE_BYTES,
    str: FieldDescriptor.TYPE_STRING,
}


def own_structs() -> list[type[Message]]:
    """Return the services' request and response types, followed by the struct types nested in them."""
    found = [kind for row in _ROWS for kind in (row.request, row.response)]
    for kind in found:  # The list grows during the loop, so nested structs are visited too.
        for hint in [each.hint for each in fields_of(kind)]:
            if is_message(hint) and hint not in found and hint.__name__ not in _ETCD_TYPES:
                found.append(hint)
    return found


def _text(number: int, text: str) -> bytes:
    return bytes_field(number, text.encode())


def _type_name(number: int, kind: type[Message]) -> bytes:
    package = rpc_pb2.DESCRIPTOR.package if kind.__name__ in _ETCD_TYPES else _PACKAGE
    return _text(number, f".{package}.{kind.__name__}")


def _field(field: Field) -> bytes:
    """Return a FieldDescriptorProto."""
    label = FieldDescriptor.LABEL_REPEATED if field.is_repeated else FieldDescriptor.LABEL_OPTIONAL
    head = _text(1, field.name) + number_field(3, field.number) + number_field(4, label)
    if is_message(field.hint):
        return head + number_field(5, FieldDescriptor.TYPE_MESSAGE) + _type_name(6, field.hint)
    number = FieldDescriptor.TYPE_UINT64 if field.is_unsigned else FieldDescriptor.TYPE_INT64
    return head + number_field(5, _SCALARS.get(field.hint, number))


def _message(kind: type[Message]) -> bytes:
    """Return a DescriptorProto."""
    fields = [bytes_field(2, _field(each)) for each in fields_of(kind) if each.number]
    return _text(1, kind.__name__) + b"".join(fields)


def _services() -> list[bytes]:
    """Return a ServiceDescriptorProto for each service."""
    services: dict[str, bytes] = {}
    for row in _ROWS:
        service, name = row.grpc_path.removeprefix(f"/{_PACKAGE}.").split("/")
        method = _text(1, name) + _type_name(2, row.request) + _type_name(3, row.response)
        services[service] = services.get(service, _text(1, service)) + bytes_field(2, method)
    return list(services.values())


def _file() -> bytes:
    """Return a FileDescriptorProto."""
    head = (
        _text(1, "protocol/zetcdpb.proto") + _text(2, _PACKAGE) + _text(3, rpc_pb2.DESCRIPTOR.name)
    )
    messages = [bytes_field(4, _message(each)) for each in own_structs()]
    services = [bytes_field(6, each) for each in _services()]
    return b"".join([head, *messages, *services, _text(12, "proto3")])


DESCRIPTOR: Final[FileDescriptor] = descriptor_pool.Default().AddSerializedFile(_file())
