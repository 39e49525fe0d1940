"""Converts errors to the gRPC statuses that etcd clients expect.

etcd clients identify an error by its code and its *exact* text, so details are only appended to zetcd-specific errors.
The details of the `_HINTED` errors say what to do, and are sent separately as a hint.
"""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.errors import (
    AuthFailed,
    Code,
    InvalidDowngradeTargetVersion,
    NotCapable,
    WrongDowngradeVersionFormat,
    ZetcdError,
    from_wire,
)
from zetcd.gateway.transport.grpc import GrpcStatus
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import decoder_of

#: Errors numbered below this come from etcd and use etcd's messages. See `zetcd.errors`.
_OWN_NUMBERS_FROM: Final = 100
_DETAIL_CHARACTERS_MAX: Final = 300
_HINTED: Final[tuple[type[ZetcdError], ...]] = (
    NotCapable,
    AuthFailed,
    InvalidDowngradeTargetVersion,
    WrongDowngradeVersionFormat,
)

_decode_error: Final = decoder_of(ErrorBody).decode


def status_of(error: ZetcdError) -> GrpcStatus:
    """Return the gRPC status for ``error``."""
    is_own = error.number >= _OWN_NUMBERS_FROM and error.text.startswith("zetcd:")
    if is_own and error.detail:
        return GrpcStatus(error.code, f"{error.text}: {error.detail[:_DETAIL_CHARACTERS_MAX]}")
    if isinstance(error, _HINTED):
        return GrpcStatus(error.code, error.text, hint=error.detail[:_DETAIL_CHARACTERS_MAX])
    return GrpcStatus(error.code, error.text)


def error_of_body(body: bytes | msgspec.Raw) -> ZetcdError:
    """Decode an error sent by another actor."""
    decoded = _decode_error(body)
    return from_wire(decoded.number, decoded.code, decoded.text, decoded.retry, decoded.detail)


def malformed(reason: object) -> GrpcStatus:
    """Return the status for a malformed protobuf message, with grpc-go's wording."""
    return GrpcStatus(Code.INTERNAL, f"grpc: error unmarshalling request: {reason}")


def reason_text(error: ZetcdError) -> str:
    """Format an error as a watch cancel reason, the same way that Go formats a gRPC status."""
    name = "".join(word.capitalize() for word in error.code.name.split("_"))
    return f"rpc error: code = {name} desc = {status_of(error).message}"
