"""Handles the calls that can be completed immediately: gRPC health checks and unsupported methods.

Every method that a client can call is handled either here or in `unary`. Unsupported methods explicitly return
UNIMPLEMENTED, so that it does not look as if the whole service is missing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from zetcd.errors import Code
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.proto import health_pb2
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.messages.kv import ResponseHeader


class LocalCall(NamedTuple):
    """A call that the gateway responds to immediately, and the context needed to build the response."""

    transport: CallTransport
    token: int
    message: bytes
    header: ResponseHeader
    responses: ResponseEncoder

    def respond(self, rest: bytes = b"") -> None:
        """Send a response that consists of the current header and the encoded fields in ``rest``."""
        self.transport.respond_unary(self.token, self.responses.header(self.header) + rest)


LocalHandler = Callable[[LocalCall], None]


def _check_health(call: LocalCall) -> None:
    """Report that this member is serving. As in etcd, only the empty service name is registered."""
    request = health_pb2.HealthCheckRequest.FromString(call.message)
    if request.service:
        call.transport.finish(call.token, GrpcStatus(Code.NOT_FOUND, "unknown service"))
        return
    serving = health_pb2.HealthCheckResponse(status=health_pb2.HealthCheckResponse.SERVING)
    call.transport.respond_unary(call.token, serving.SerializeToString())


def _watch_health(call: LocalCall) -> None:
    """Send the health status once. The call stays open until the member stops."""
    request = health_pb2.HealthCheckRequest.FromString(call.message)
    status = (
        health_pb2.HealthCheckResponse.SERVICE_UNKNOWN
        if request.service
        else health_pb2.HealthCheckResponse.SERVING
    )
    call.transport.send(
        call.token, health_pb2.HealthCheckResponse(status=status).SerializeToString()
    )


def _list_health(call: LocalCall) -> None:
    """List the status of every service that `_check_health` recognizes."""
    health_pb2.HealthListRequest.FromString(call.message)
    serving = health_pb2.HealthCheckResponse(status=health_pb2.HealthCheckResponse.SERVING)
    response = health_pb2.HealthListResponse(statuses={"": serving})
    call.transport.respond_unary(call.token, response.SerializeToString())


#: Maps each gRPC method path to its handler.
LOCAL_HANDLERS: Final[Mapping[str, LocalHandler]] = {
    "/grpc.health.v1.Health/Check": _check_health,
    "/grpc.health.v1.Health/Watch": _watch_health,
    "/grpc.health.v1.Health/List": _list_health,
}
