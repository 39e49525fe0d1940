"""Extracts the method, timeout and encoding from a request's headers.

Parsed headers are cached by their fields, and header blocks by their raw bytes (see `routes`). Validation therefore
rarely runs and can afford to be thorough. A request that cannot be served results in a `RefusedRequest`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from zetcd.api.http2.codes import GrpcStatus
from zetcd.api.http2.hpack import ENTRY_OVERHEAD_BYTES, Field, pack_field
from zetcd.errors import Code
from zetcd.gateway.transport.grpc.answers import ACCEPTED_ENCODINGS, http_headers, trailers_of
from zetcd.gateway.transport.grpc.metrics import MethodMetrics


@dataclass(frozen=True, slots=True, eq=False)
class Method:
    """An RPC method. Methods are compared by identity, so the application can use them as dictionary keys."""

    #: The ``:path`` header, in the form ``/package.Service/Method``.
    path: str
    #: Whether the client sends a stream of messages rather than a single one.
    client_streams: bool = False
    #: Whether the server sends a stream of messages rather than a single one.
    server_streams: bool = False
    metrics: MethodMetrics = field(default_factory=MethodMetrics)


@dataclass(frozen=True, slots=True, eq=False)
class Head:
    """A call's parsed headers. Calls whose headers differ only in the timeout share the same instance."""

    method: Method
    #: (lowercase name, value) pairs in the order received, excluding the HTTP/2 and gRPC protocol headers.
    metadata: tuple[tuple[str, str], ...]
    authority: str
    #: Whether messages may be compressed with gzip.
    is_gzip: bool = False
    #: The declared size of the request body, or None if the client did not specify one.
    content_length: int | None = None
    #: The common name from the client certificate, or empty if the certificate does not identify a user.
    common_name: str = ""

    @property
    def token(self) -> str:
        """The auth token, read from the same metadata keys as in etcd, or empty if there is none."""
        found = self.get("token")
        if found is None:
            found = self.get("authorization") or ""
        return found.removeprefix("Bearer ")

    def get(self, name: str) -> str | None:
        """Return the first value for a text metadata key, or None if the key is absent."""
        return next((value for key, value in self.metadata if key == name), None)


def is_own_client(head: Head) -> bool:
    """Return whether a call comes from zetcd's Python client."""
    return (head.get("user-agent") or "").startswith("zetcd")


def is_clientv3(head: Head) -> bool:
    """Return whether a call comes from etcd's Go client."""
    return head.get("client-api-version") is not None and not is_own_client(head)


#: The placeholder method for plain HTTP requests. Body chunks are delivered as messages, and the metadata includes
#: the pseudo-headers.
REQUEST: Final = Method("", client_streams=True, server_streams=True)


@dataclass(frozen=True, slots=True)
class RefusedRequest:
    """A request that the transport rejects without involving the application."""

    #: The response's header block, or None if the request is malformed and its stream must be reset.
    block: bytes | None
    #: The response body for clients that do not speak gRPC.
    body: bytes = b""
    #: Whether this is a non-gRPC request. Such requests get a plain HTTP response once they have been fully received.
    is_non_grpc: bool = False
    #: The request's ``content-length``, or None if it has none.
    content_length: int | None = None
    #: The parsed headers. If plain HTTP is enabled, the request is served with these headers instead of being rejected.
    request: Head | None = None


MALFORMED: Final = RefusedRequest(None)

_NAME: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9a-z]+")
_BAD_VALUE: Final = re.compile(rb"[\x00\r\n]|^[ \t]|[ \t]$")
_PSEUDO: Final = frozenset({b":method", b":scheme", b":path", b":authority"})
#: Connection-specific HTTP/1.1 header fields (RFC 9113 §8.2.2).
_CONNECTION_HEADERS: Final = frozenset(
    {b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"}
)
#: Header fields used by the gRPC protocol itself. All others are treated as metadata.
_GRPC_HEADERS: Final = frozenset(
    {"content-type", "te", "content-length", "grpc-encoding", "grpc-accept-encoding"}
)
_ETCD_HEADERS: Final = frozenset({b"token", b"authorization", b"hasleader", b"client-api-version"})
#: Metadata values are truncated to this length. Anything longer must be a proxy's token, which would not be valid for
#: zetcd anyway.
_ETCD_VALUE_BYTES_MAX: Final = 7 * 1024
_ENCODINGS: Final = frozenset({b"", b"identity", b"gzip"})
_TIMEOUT_DIGITS_MAX: Final = 8
_TIMEOUT_SECONDS: Final = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_LENGTH_DIGITS_MAX: Final = 15


def header_list_bytes(fields: Sequence[Field]) -> int:
    """Return the size of a header list as defined in RFC 9113 §6.5.2."""
    return sum(len(name) + len(value) for name, value in fields) + (
        ENTRY_OVERHEAD_BYTES * len(fields)
    )


def parse_timeout(value: bytes) -> float | None:
    """Parse a ``grpc-timeout`` into seconds, or return None if it is malformed."""
    digits, unit = value[:-1], _TIMEOUT_SECONDS.get(value[-1:])
    if unit is None or len(digits) > _TIMEOUT_DIGITS_MAX or not digits.isdigit():
        return None
    return int(digits) * unit


def has_valid_fields(fields: Sequence[Field], pseudo: frozenset[bytes] = _PSEUDO) -> bool:
    """Return whether the headers meet the rules in RFC 9113 §8.2 and §8.3 for names, values, order and duplicates."""
    seen: list[bytes] = []
    is_past_pseudo = False
    for name, value in fields:
        if name.startswith(b":"):
            if is_past_pseudo or name not in pseudo or name in seen:
                return False
            seen.append(name)
        else:
            is_past_pseudo = True
            if not _NAME.fullmatch(name) or name in _CONNECTION_HEADERS:
                return False
            if name == b"te" and value != b"trailers":
                return False
        if _BAD_VALUE.search(value):
            return False
    return True


def has_valid_trailers(fields: Sequence[Field]) -> bool:
    """Whether a client's trailers conform to the RFC. gRPC ignores their content."""
    return has_valid_fields(fields, frozenset())


def read_head(fields: Sequence[Field], methods: Mapping[bytes, Method]) -> Head | RefusedRequest:
    """Parse a request's header fields, which must not include ``grpc-timeout``."""
    if not has_valid_fields(fields):
        return MALFORMED
    by_name: dict[bytes, bytes] = {}
    for name, value in fields:
        if name == b"content-length" and by_name.get(name, value) != value:
            return MALFORMED
        by_name.setdefault(name, value)
    path = by_name.get(b":path", b"")
    if not path or b":method" not in by_name or not by_name.get(b":scheme"):
        return MALFORMED
    length = by_name.get(b"content-length")
    if length is not None and not (length.isdigit() and len(length) <= _LENGTH_DIGITS_MAX):
        return MALFORMED
    content_length = None if length is None else int(length)
    if not _is_grpc(by_name):
        return _refuse_non_grpc(fields, by_name, content_length)
    encoding = by_name.get(b"grpc-encoding", b"")
    if encoding not in _ENCODINGS:
        return _refuse_encoding(encoding)
    method = methods.get(path)
    if method is None:
        return refuse(_unknown_method(path, methods))
    return Head(
        method,
        _metadata(fields),
        by_name.get(b":authority", by_name.get(b"host", b"")).decode("latin-1"),
        is_gzip=encoding == b"gzip",
        content_length=content_length,
    )


def is_call(fields: Sequence[Field]) -> bool:
    """Whether a request's headers identify it as gRPC."""
    kind = next((value for name, value in fields if name == b"content-type"), b"")
    return kind.startswith(b"application/grpc")


def needed_fields(fields: Sequence[Field]) -> list[Field]:
    """Return only the HTTP/2 and gRPC protocol headers and the metadata used by the etcd API."""
    needed: list[Field] = []
    for name, value in fields:
        if name in _ETCD_HEADERS:
            needed.append((name, value[:_ETCD_VALUE_BYTES_MAX].rstrip()))
        elif name in _PSEUDO or name.decode("latin-1") in _GRPC_HEADERS:
            needed.append((name, value))
    return needed


def _metadata(fields: Sequence[Field]) -> tuple[tuple[str, str], ...]:
    named = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in fields]
    return tuple(each for each in named if each[0][0] != ":" and each[0] not in _GRPC_HEADERS)


def refuse(status: GrpcStatus, extra: bytes = b"") -> RefusedRequest:
    """Build a gRPC trailers-only response that rejects a call with ``status``."""
    return RefusedRequest(http_headers(200, "application/grpc") + trailers_of(status) + extra)


def _is_grpc(by_name: Mapping[bytes, bytes]) -> bool:
    kind = by_name.get(b"content-type", b"")
    return by_name[b":method"] == b"POST" and (
        kind == b"application/grpc" or kind.startswith((b"application/grpc+", b"application/grpc;"))
    )


def _refuse_non_grpc(
    fields: Sequence[Field], by_name: Mapping[bytes, bytes], content_length: int | None
) -> RefusedRequest:
    """Reject a request that is valid HTTP/2 but is not gRPC."""
    method = by_name[b":method"]
    if method == b"POST":
        block, text = http_headers(415, "text/plain"), b"this port speaks gRPC\n"
    else:
        block = http_headers(405, "text/plain") + pack_field(b"allow", b"POST")
        text = b"gRPC needs POST\n"
    body = b"" if method == b"HEAD" else text
    request = None
    if not by_name.get(b"content-type", b"").startswith(b"application/grpc"):
        metadata = tuple(
            (name.decode("latin-1"), value.decode("latin-1")) for name, value in fields
        )
        request = Head(REQUEST, metadata, "", content_length=content_length)
    return RefusedRequest(
        block, body, is_non_grpc=True, content_length=content_length, request=request
    )


def _refuse_encoding(encoding: bytes) -> RefusedRequest:
    text = encoding.decode("latin-1")
    status = GrpcStatus(
        Code.UNIMPLEMENTED, f'grpc: Decompressor is not installed for grpc-encoding "{text}"'
    )
    return refuse(status, pack_field(b"grpc-accept-encoding", ACCEPTED_ENCODINGS))


def _unknown_method(path: bytes, methods: Mapping[bytes, Method]) -> GrpcStatus:
    text = path.decode("utf-8", "replace")
    service, slash, method = text.removeprefix("/").rpartition("/")
    if not slash or not text.startswith("/"):
        return GrpcStatus(Code.UNIMPLEMENTED, f'malformed method name: "{text}"')
    if not any(known.startswith(f"/{service}/".encode()) for known in methods):
        return GrpcStatus(Code.UNIMPLEMENTED, f"unknown service {service}")
    return GrpcStatus(Code.UNIMPLEMENTED, f"unknown method {method} for service {service}")
