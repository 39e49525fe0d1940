"""Builds and validates JSON Web Token claims. The caller is responsible for verifying signatures."""

from __future__ import annotations

from typing import Final

import msgspec

from zetcd.config.auth_token import JwtOptions
from zetcd.errors import InvalidAuthToken
from zetcd.messages.auth import Caller

_REVISION_MAX: Final = 2**63 - 1


class _Claims(msgspec.Struct, omit_defaults=True):
    """The JWT claims that are validated. All other claims are ignored."""

    username: str
    #: The auth revision. Floats are accepted because Go and JavaScript treat 7.0 and 7 as the same number.
    revision: int | float
    exp: int | float | None = None
    nbf: int | float | None = None
    #: These claims may have any type, because they are ignored unless an audience or issuer is configured.
    aud: object = None
    iss: object = None


_DECODER: Final = msgspec.json.Decoder(_Claims)
_MALFORMED: Final = (ValueError, RecursionError, msgspec.MsgspecError)


def claims_for(user: str, auth_revision: int, options: JwtOptions, now: int) -> bytes:
    """Return the claims for a new token. ``now`` is a Unix time in seconds."""
    claims = _Claims(user, auth_revision, now + int(options.ttl_seconds))
    claims.aud = options.audience or None
    claims.iss = options.issuer or None
    return msgspec.json.encode(claims)


def user_in(packed: bytes) -> str:
    """Return the user name from the claims without validating them, or "" if they are malformed."""
    try:
        return _DECODER.decode(packed).username
    except _MALFORMED:
        return ""


def check_claims(packed: bytes, options: JwtOptions, now: int) -> tuple[Caller, float]:
    """Validate the claims of a signed token, and return the caller and the expiration time.

    Raises:
        InvalidAuthToken: the claims are invalid. The message gives the reason.
    """
    try:
        claims = _DECODER.decode(packed)
    except _MALFORMED:
        raise InvalidAuthToken("its claims are malformed") from None
    revision = claims.revision
    if not 0 <= revision <= _REVISION_MAX or int(revision) != revision or not claims.username:
        raise InvalidAuthToken("its username or revision is invalid")
    expires_at = float("inf") if claims.exp is None else claims.exp
    if expires_at <= now:
        raise InvalidAuthToken("it has expired")
    if (claims.nbf or 0) > now:
        raise InvalidAuthToken("it is not valid yet")
    audiences = claims.aud if isinstance(claims.aud, list) else [claims.aud]
    if options.audience and options.audience not in audiences:
        raise InvalidAuthToken("it was issued for a different audience")
    if options.issuer and options.issuer != claims.iss:
        raise InvalidAuthToken("it is from a different issuer")
    return Caller(claims.username, int(revision)), min(expires_at, _REVISION_MAX)
