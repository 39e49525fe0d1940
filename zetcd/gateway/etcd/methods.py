"""The list of methods served, taken from the descriptors that protoc made."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from google.protobuf.descriptor import FileDescriptor

from zetcd.gateway.etcd.own_calls import OWN_CALLS
from zetcd.gateway.etcd.proto import health_pb2, rpc_pb2, v3election_pb2, v3lock_pb2
from zetcd.gateway.transport.grpc import HandlingTimes, Method, MethodMetrics

#: zetcd's own method. Its messages are so small that they have no .proto: docs/monitoring.md has their fields.
HEALTH_PATH: Final = "/zetcdpb.Health/Verdict"

_FILES: Final[tuple[FileDescriptor, ...]] = (
    rpc_pb2.DESCRIPTOR,
    v3lock_pb2.DESCRIPTOR,
    v3election_pb2.DESCRIPTOR,
    health_pb2.DESCRIPTOR,
)


def etcd_methods(handling_clock: Callable[[], float] | None = None) -> dict[str, Method]:
    """Return every method of every service by its path, ``/package.Service/Method``.

    With a clock (monotonic seconds) it is measured how long calls take.
    """
    methods = [
        Method(
            f"/{service.full_name}/{method.name}",
            client_streams=method.client_streaming,
            server_streams=method.server_streaming,
            metrics=MethodMetrics(times=handling_clock and HandlingTimes(handling_clock)),
        )
        for file in _FILES
        for service in file.services_by_name.values()
        for method in service.methods
    ]
    for path in (HEALTH_PATH, *(each.path for each in OWN_CALLS)):
        times = handling_clock and HandlingTimes(handling_clock)
        methods.append(Method(path, metrics=MethodMetrics(times=times)))
    return {method.path: method for method in methods}
