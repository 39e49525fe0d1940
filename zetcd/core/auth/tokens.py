"""Simple tokens, which any member can verify regardless of where the user logged in.

Tokens are self-contained, so no per-token state is stored. The layout is:

    version  issued at        auth revision  nonce    user   HMAC-SHA256 of the preceding fields
    1 byte   8 bytes, Unix s  8 bytes        8 bytes  UTF-8  32 bytes

Tokens are encoded as unpadded base64url. They are signed with `AuthState.token_key`, which is generated when
authentication is enabled. As a result, tokens cannot be forged, and disabling authentication invalidates all of them.

Always check a token's length before parsing it.
"""

from __future__ import annotations

import binascii
import hmac
import struct
from base64 import urlsafe_b64encode
from typing import Final, NamedTuple, Protocol

from zetcd.core.auth.permissions import AuthRecords
from zetcd.messages.auth import AuthState, Caller

#: Maximum length of a token. This is enough for any user name, because names must fit in a 511-byte store key.
TOKEN_CHARS_MAX: Final = 768
#: Size in bytes of the random nonce that distinguishes tokens issued in the same second.
NONCE_BYTES: Final = 8

_VERSION: Final = 1
_HEAD: Final = struct.Struct(f">BQQ{NONCE_BYTES}s")
_MAC_BYTES: Final = 32


class SimpleToken(NamedTuple):
    """The claims in a token. They must not be trusted until `has_valid_signature` has verified the signature."""

    user: str
    #: Unix time in seconds.
    issued_at: int
    #: The auth revision at which the password was checked.
    auth_revision: int
    nonce: bytes
    #: The encoded fields that the signature covers, and the signature itself.
    signed: bytes
    mac: bytes


def make_token(key: bytes, user: str, *, issued_at: int, auth_revision: int, nonce: bytes) -> str:
    """Create a token for a user whose password has been verified."""
    signed = _HEAD.pack(_VERSION, issued_at, auth_revision, nonce) + user.encode()
    packed = signed + hmac.digest(key, signed, "sha256")
    return urlsafe_b64encode(packed, padded=False).decode()


def read_token(text: str) -> SimpleToken | None:
    """Parse a token without verifying it, or return None if it is malformed."""
    if len(text) > TOKEN_CHARS_MAX or not text.isascii():
        return None
    try:
        packed = binascii.a2b_base64(text, padded=False, alphabet=binascii.URLSAFE_BASE64_ALPHABET)
        signed, mac = packed[:-_MAC_BYTES], packed[-_MAC_BYTES:]
        version, issued_at, auth_revision, nonce = _HEAD.unpack_from(signed)
        user = signed[_HEAD.size :].decode()
    except binascii.Error, struct.error, UnicodeDecodeError:
        return None
    # The base64 decoder ignores unknown characters. Without this check, the same token would have many valid encodings.
    is_only_text = urlsafe_b64encode(packed, padded=False).decode() == text
    if version != _VERSION or not user or not is_only_text:
        return None
    return SimpleToken(user, issued_at, auth_revision, nonce, signed, mac)


def has_valid_signature(token: SimpleToken, key: bytes) -> bool:
    """Return whether the token was signed with the given key."""
    return bool(key) and hmac.compare_digest(token.mac, hmac.digest(key, token.signed, "sha256"))


class VerifiedToken(NamedTuple):
    """The result of verifying a token."""

    caller: Caller
    #: The Unix time after which the token must be verified again.
    expires_at: float
    #: How long a gateway continues to accept the token after each use, or 0 if using the token does not extend its
    #: lifetime.
    renewal_seconds: float = 0


class Tokens(Protocol):
    """A token provider, as selected by `auth-token`."""

    def issue(self, user: str, state: AuthState) -> str:
        """Issue a token for a user who has supplied the correct password.

        Raises:
            ZetcdError: this member cannot issue tokens.
        """
        ...

    def read(self, text: str, records: AuthRecords) -> VerifiedToken | None:
        """Verify a token.

        Return None if this member has not yet applied the auth changes that the token depends on.

        Raises:
            InvalidAuthToken: the token is permanently invalid.
        """
        ...

    def revocations(self) -> int:
        """Return how many times verification keys have been withdrawn since startup."""
        ...

    def signed_user(self, text: str) -> str:
        """Return the token's user name if the token was signed with a current key, or "" otherwise.

        Expiration is not checked. This method is called only after a verification key has been withdrawn.
        """
        ...
