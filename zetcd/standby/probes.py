"""Discovers a source's limits and client-facing features with read-only network probes."""

from __future__ import annotations

import http.client
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from http import HTTPStatus
from typing import Final

from zetcd.client.grpc.transport import tls_context
from zetcd.client.web import TlsOptions, WebAddress
from zetcd.config import Config
from zetcd.errors import Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.verdict import MemberState, from_json
from zetcd.messages.cluster import HealthRequest, HealthResponse
from zetcd.standby.comparison import Difference
from zetcd.standby.source import CALL_SECONDS, SourceClient, SourceError, SourceOptions

_PAGE_BYTES_MAX: Final = 16 * 1024**2
#: The allowance for gRPC overhead. A read request may exceed ``max-request-bytes`` by this amount.
_OVERHEAD_BYTES: Final = 512 * 1024


def http_get(address: WebAddress, tls: TlsOptions, path: str) -> tuple[int, bytes]:
    """Send a GET request and return the status code and body. The status is 0 if there is no response."""
    connection = http.client.HTTPConnection(address.host, address.port, CALL_SECONDS)
    if address.scheme == "https":
        context = tls_context(tls)
        context.set_alpn_protocols(["http/1.1"])
        connection = http.client.HTTPSConnection(
            address.host, address.port, timeout=CALL_SECONDS, context=context
        )
    try:
        with closing(connection):
            connection.request("GET", path)
            with connection.getresponse() as response:
                return response.status, response.read(_PAGE_BYTES_MAX)
    except OSError, http.client.HTTPException:
        return 0, b""


def v2_api(address: WebAddress, tls: TlsOptions) -> Iterator[Difference]:
    """Report a problem if etcd is serving the v2 API.

    etcd's request counters cannot prove that the API is unused, because they are reset on restart.
    """
    status, _ = http_get(address, tls, "/v2/keys/")
    if status in (HTTPStatus.OK, HTTPStatus.UNAUTHORIZED):
        yield Difference(
            "enable-v2",
            f"etcd serves the v2 API at {address}, but zetcd does not support that API or replicate v2 keys. "
            "Switch all v2 clients to v3 (in Patroni, change etcd to etcd3), then restart every etcd member "
            "without --enable-v2.",
        )
    elif status != HTTPStatus.NOT_FOUND:
        text = f"Could not determine whether {address} serves the v2 API, which zetcd does not support."
        yield Difference("enable-v2", text, blocks=False)


def higher_limits(config: Config, options: SourceOptions) -> Iterator[Difference]:
    """Probe the source's request limits, and report any that are higher than this member's."""
    read = pb.RequestOp(request_range=pb.RangeRequest(key=b"\0", serializable=True))
    padding = bytes(config.max_request_bytes + _OVERHEAD_BYTES)
    large = pb.TxnRequest(
        compare=[pb.Compare(key=b"\0", target="VALUE", value=padding)], success=[read]
    )
    long = pb.TxnRequest(success=[read], failure=[read] * (config.max_txn_ops + 1))
    for key, limit, request in (
        ("max-txn-ops", config.max_txn_ops, long),
        ("max-request-bytes", config.max_request_bytes, large),
    ):
        try:
            with SourceClient(options) as source:
                source.call("KV/Txn", request, pb.TxnResponse)
        except SourceError as error:
            if error.code not in (Code.INVALID_ARGUMENT, Code.RESOURCE_EXHAUSTED):
                yield Difference(key, f"Could not compare {key}: {error}.", blocks=False)
        else:
            yield Difference(
                key,
                f"{key} is set to {limit} on this member but is higher on the source. Change the setting on "
                "every member to match the source, then restart the members.",
            )


def requires_client_certificate(options: SourceOptions) -> bool:
    """Return whether the source requires a client certificate. ``options`` must contain valid credentials."""
    tls = replace(options.tls, cert_file="", key_file="")
    if tls == options.tls:
        return False
    try:
        with SourceClient(SourceOptions(options.endpoints, tls)) as stranger:
            stranger.call("Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
    except SourceError as error:
        return error.code is Code.UNAVAILABLE
    return False


def absent_members(source: SourceClient) -> Iterator[Difference]:
    """For a zetcd source, report each member that would be unable to confirm that its clients are paused.

    Raise `SourceError` if the source cannot be queried.
    """
    _, health = source.call_zetcd(HealthRequest(), HealthResponse)
    for each in from_json(health.verdict).members:
        if not each.answers or each.state is MemberState.BEHIND:
            yield Difference(
                "source-member",
                f"Source member {each.name or each.id} is {each.state.value}, but a cutover requires "
                "confirmation from every member. Bring the member back into service, or remove it from the "
                f"source cluster: zetcdctl member remove {each.id}",
            )
