"""The methods served over gRPC and JSON, derived from the protobuf service descriptors."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message_factory import GetMessageClass

from zetcd.api.calls import JSON_PATHS
from zetcd.gateway.etcd import own_services
from zetcd.gateway.etcd.proto import health_pb2, rpc_pb2, v3election_pb2, v3lock_pb2
from zetcd.gateway.transport.grpc import HandlingTimes, Method, MethodMetrics
from zetcd.gateway.transport.http import Binding

#: Method descriptors for all services, keyed by path (``/package.Service/Method``).
DESCRIPTORS: Final[Mapping[str, MethodDescriptor]] = {
    f"/{service.full_name}/{method.name}": method
    for module in (rpc_pb2, v3lock_pb2, v3election_pb2, health_pb2, own_services)
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}


def etcd_methods(handling_clock: Callable[[], float] | None = None) -> dict[str, Method]:
    """Return all methods, keyed by path. If a monotonic clock is given, it is used to time calls."""
    return {
        path: Method(
            path,
            client_streams=method.client_streaming,
            server_streams=method.server_streaming,
            metrics=MethodMetrics(times=handling_clock and HandlingTimes(handling_clock)),
        )
        for path, method in DESCRIPTORS.items()
    }


def bindings(methods: Mapping[str, Method]) -> dict[str, Binding]:
    """Map each JSON path to its binding. ``methods`` contains the gRPC methods, keyed by path."""
    found: dict[str, Binding] = {}
    for path, json_paths in JSON_PATHS.items():
        types = DESCRIPTORS[path].input_type, DESCRIPTORS[path].output_type
        found |= dict.fromkeys(json_paths, Binding(methods[path], *map(GetMessageClass, types)))
    return found
