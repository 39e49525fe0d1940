"""Which path of the JSON gateway is which call, as etcd's .proto files bind them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from google.protobuf.descriptor import FileDescriptor
from google.protobuf.message_factory import GetMessageClass

from zetcd.api.calls import CALLS, COMPOSED
from zetcd.gateway.etcd.own_calls import OWN_CALLS
from zetcd.gateway.etcd.proto import rpc_pb2, v3election_pb2, v3lock_pb2
from zetcd.gateway.transport.grpc import Method
from zetcd.gateway.transport.http import Binding

#: The paths of each method of gRPC.
PATHS: Final = {row.grpc_path: row.json_paths for row in CALLS.values()} | dict(COMPOSED)

_FILES: Final[tuple[FileDescriptor, ...]] = (
    rpc_pb2.DESCRIPTOR,
    v3lock_pb2.DESCRIPTOR,
    v3election_pb2.DESCRIPTOR,
)


def bindings(methods: Mapping[str, Method]) -> dict[str, Binding]:
    """Return every call by each of its HTTP paths; ``methods`` are those of gRPC, by path."""
    found = {
        each.json_path: Binding(methods[each.path], each.request, each.response)
        for each in OWN_CALLS
    }
    for file in _FILES:
        for service in file.services_by_name.values():
            for method in service.methods:
                binding = Binding(
                    methods[f"/{service.full_name}/{method.name}"],
                    GetMessageClass(method.input_type),
                    GetMessageClass(method.output_type),
                )
                for path in PATHS[binding.method.path]:
                    found[path] = binding
    return found
