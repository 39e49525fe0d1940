"""Generates protocol/zetcdpb.proto, which defines the gRPC services that zetcd adds to etcd's."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    ServiceDescriptorProto,
)

from zetcd.gateway.etcd.own_services import DESCRIPTOR, own_structs
from zetcd.messages.base import Message

FILE: Final = Path(__file__).parents[1] / DESCRIPTOR.name
_SERVED: Final = FileDescriptorProto.FromString(DESCRIPTOR.serialized_pb)
_HEAD: Final = f"""\
// The services that zetcd serves beside etcd's. `python -m tools` writes this file; do not edit it.
// Compile it, and the files that it imports, with the root of the repository as protoc's -I.
syntax = "proto3";

package {_SERVED.package};
"""
#: Matches a struct field and the comment above it.
_COMMENTED: Final = re.compile(r"((?: {4}#: .*\n)+) {4}(\w+):")


def _local(type_name: str) -> str:
    return type_name.removeprefix(f".{_SERVED.package}.").removeprefix(".")


def _service(service: ServiceDescriptorProto) -> Iterator[str]:
    yield f"\nservice {service.name} {{"
    for each in service.method:
        yield f"  rpc {each.name}({_local(each.input_type)}) returns ({_local(each.output_type)});"
    yield "}"


def _message(message: DescriptorProto, struct: type[Message]) -> Iterator[str]:
    comments = {name: text for text, name in _COMMENTED.findall(inspect.getsource(struct))}
    yield ""
    yield from (
        f"// {line}".rstrip() for line in inspect.cleandoc(struct.__doc__ or "").splitlines()
    )
    yield f"message {message.name} {{"
    for field in message.field:
        yield from comments.get(field.name, "").replace("    #:", "  //").splitlines()
        label = "repeated " if field.label == FieldDescriptorProto.LABEL_REPEATED else ""
        scalar = FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
        yield f"  {label}{_local(field.type_name) or scalar} {field.name} = {field.number};"
    yield "}"


def text() -> str:
    """Return the contents of the .proto file, including the comments from the structs."""
    lines = [_HEAD, *(f'import "{each}";' for each in _SERVED.dependency)]
    for service in _SERVED.service:
        lines += _service(service)
    for message, struct in zip(_SERVED.message_type, own_structs(), strict=True):
        lines += _message(message, struct)
    return "\n".join(lines).replace("``", "`") + "\n"
