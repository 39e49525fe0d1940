"""Signs and verifies JSON web tokens using the key files specified by ``auth-token``.

The key files are reloaded when they change, and the public key file may contain multiple keys. To rotate a key pair,
add the new public key on every member, replace the private key, wait for one token TTL, and then remove the old public
key.

This module loads additional libraries, so it is imported only if JSON web tokens are configured.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

import structlog
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from jwt import InsecureKeyLengthWarning, InvalidSignatureError, PyJWK, PyJWS, PyJWTError
from jwt.algorithms import HMACAlgorithm

from zetcd.config.auth_token import JwtOptions
from zetcd.core.auth import AuthRecords
from zetcd.core.auth.jwt import check_claims, claims_for, user_in
from zetcd.core.auth.tokens import VerifiedToken
from zetcd.errors import InvalidAuthToken, TokensVerifyOnly
from zetcd.messages.auth import AuthState
from zetcd.runtime.tls.contexts import WatchedFiles

#: The maximum length of a token, in characters.
TOKEN_CHARS_MAX: Final = 8_192
#: How often a token is reverified in case its key has been revoked.
RECHECK_SECONDS: Final = 10.0

PrivateKey = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey
PublicKey = rsa.RSAPublicKey | ec.EllipticCurvePublicKey | ed25519.Ed25519PublicKey

_PEM: Final = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----.+?-----END \1-----", re.DOTALL)
#: The key types for each signing method prefix. The HS* methods use a shared secret instead.
_KINDS: Final[dict[str, tuple[type[PrivateKey], type[PublicKey]]]] = {
    "RS": (rsa.RSAPrivateKey, rsa.RSAPublicKey),
    "PS": (rsa.RSAPrivateKey, rsa.RSAPublicKey),
    "ES": (ec.EllipticCurvePrivateKey, ec.EllipticCurvePublicKey),
    "Ed": (ed25519.Ed25519PrivateKey, ed25519.Ed25519PublicKey),
}
_HASHES: Final = {
    "HS256": HMACAlgorithm.SHA256,
    "HS384": HMACAlgorithm.SHA384,
    "HS512": HMACAlgorithm.SHA512,
}


class _Secret(HMACAlgorithm):
    """An HMAC algorithm that, like etcd, accepts any file as the secret, even if it looks like a public key."""

    def prepare_key(self, key: str | bytes) -> bytes:
        return key if isinstance(key, bytes) else key.encode()


class Keys(NamedTuple):
    """The keys used to sign and verify tokens."""

    #: The signing key, or None if this member can only verify tokens.
    signing: PrivateKey | bytes | None
    verifying: tuple[PublicKey | bytes, ...]


class _BoundKeys(NamedTuple):
    """`Keys` in the form that PyJWT takes, which ties each key to the signing method."""

    signing: PyJWK | None
    verifying: tuple[PyJWK, ...]


def read_keys(options: JwtOptions) -> Keys:
    """Load the keys from the configured files.

    Raises:
        OSError: a file cannot be read.
        ValueError: a key is invalid. The message matches etcd's or comes from the cryptography library, and never
            contains key material.
    """
    method = options.sign_method
    if method in _HASHES:
        secret = Path(options.priv_key).read_bytes()
        if not secret:
            raise ValueError("auth: missing key data")
        return Keys(secret, (secret,))
    private_kind, public_kind = _KINDS[method[:2]]
    checking = _public_keys(options.pub_key, public_kind) if options.pub_key else ()
    if not options.priv_key:
        return Keys(None, checking)
    signing = _private_key(options.priv_key, private_kind)
    own = signing.public_key()
    if checking and own not in checking:
        raise ValueError("auth: public and private keys don't match")
    return Keys(signing, checking or (own,))


def _private_key(path: str, kind: type[PrivateKey]) -> PrivateKey:
    try:
        key = serialization.load_pem_private_key(Path(path).read_bytes(), None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        # The library raises TypeError for a password-protected key.
        raise ValueError(f"priv-key: {error}") from None
    if isinstance(key, kind):
        return key
    raise ValueError("priv-key is the wrong type of key for the configured sign-method")


def _public_keys(path: str, kind: type[PublicKey]) -> tuple[PublicKey, ...]:
    try:
        found = [_public_key(block) for block in _PEM.finditer(Path(path).read_bytes())]
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion) as error:
        raise ValueError(f"pub-key: {error}") from None
    keys = tuple(key for key in found if isinstance(key, kind))
    if not found:
        raise ValueError("auth: missing key data: pub-key does not contain a public key")
    if len(keys) < len(found):
        raise ValueError("pub-key is the wrong type of key for the configured sign-method")
    return keys


def _public_key(block: re.Match[bytes]) -> object:
    if block[1] == b"CERTIFICATE":
        return x509.load_pem_x509_certificate(block[0]).public_key()
    return serialization.load_pem_public_key(block[0])


class JwtTokens:
    """Implements `zetcd.core.auth.tokens.Tokens`."""

    def __init__(self, options: JwtOptions, wall_seconds: Callable[[], int]) -> None:
        """Load the keys. This raises the same exceptions as `read_keys`."""
        self._options = options
        self._method = options.sign_method
        self._wall_seconds = wall_seconds
        self._files = WatchedFiles(tuple(filter(None, (options.priv_key, options.pub_key))))
        self._revocations = 0
        self._keys = read_keys(options)
        if self._method in _HASHES:
            self._signer = PyJWS(algorithms=())
            self._signer.register_algorithm(self._method, _Secret(_HASHES[self._method]))
        else:
            self._signer = PyJWS(algorithms=(self._method,))
        self._bound = self._bind_all(self._keys)

    def _bind_all(self, keys: Keys) -> _BoundKeys:
        self._check_keys(keys)
        signing = None if keys.signing is None else self._bind(keys.signing)
        return _BoundKeys(signing, tuple(self._bind(key) for key in keys.verifying))

    def _bind(self, key: PrivateKey | PublicKey | bytes) -> PyJWK:
        algorithm = self._signer.get_algorithm_by_name(self._method)
        bound = PyJWK(algorithm.to_jwk(key, as_dict=True), self._method)
        # PyJWK chooses the library's own HMAC algorithm, which refuses some of the secrets that `_Secret` accepts.
        bound.Algorithm = algorithm
        return bound

    def _check_keys(self, keys: Keys) -> None:
        """Reject keys that are incompatible with the signing method, such as keys on the wrong curve.

        Log a warning if a key is too short.
        """
        algorithm = self._signer.get_algorithm_by_name(self._method)
        for key in keys.verifying:
            try:
                weakness = algorithm.check_key_length(algorithm.prepare_key(key))
            except PyJWTError as error:
                raise ValueError(
                    f"one of the keys cannot be used with {self._method}: {error}"
                ) from None
            if weakness:
                structlog.get_logger().warning("JWT key is weak", reason=weakness)

    def reload_if_changed(self) -> None:
        """Reload the keys if the files have changed. This is called from a background thread."""
        if not self._files.have_changed():
            return
        before, log = self._keys, structlog.get_logger()
        try:
            keys = read_keys(self._options)
            bound = self._bind_all(keys)
        except (OSError, ValueError, MemoryError) as error:
            if self._files.retry_after(error):
                return
            # A file may be partially written, or only one of the keys may have been replaced so far. Try again the next
            # time the files change.
            log.warning("failed to reload JWT keys; keeping the previous keys", error=str(error))
        else:
            self._keys, self._bound = keys, bound
            self._revocations += any(key not in self._keys.verifying for key in before.verifying)
            log.info("reloaded JWT keys", files=self._files.paths)

    def issue(self, user: str, state: AuthState) -> str:
        signing = self._bound.signing
        if signing is None:
            raise TokensVerifyOnly
        claims = claims_for(user, state.revision, self._options, self._wall_seconds())
        return self._signer.encode(claims, signing, self._method)

    def read(self, text: str, records: AuthRecords) -> VerifiedToken | None:
        """See `Tokens.read`.

        A password change made after the token was issued is detected during the permission check.
        """
        now = self._wall_seconds()
        claims = self._verified_claims(text)
        if claims is None:
            raise InvalidAuthToken("the token is malformed or was not signed with a known key")
        caller, expires_at = check_claims(claims, self._options, now)
        return VerifiedToken(caller, min(expires_at, now + RECHECK_SECONDS))

    def revocations(self) -> int:
        return self._revocations

    def signed_user(self, text: str) -> str:
        return user_in(self._verified_claims(text) or b"")

    def _verified_claims(self, text: str) -> bytes | None:
        """Return a token's claims if it was signed with a known key, and None otherwise."""
        if len(text) > TOKEN_CHARS_MAX or not text.isascii():
            return None
        for key in self._bound.verifying:
            try:
                claims: bytes = self._signer.decode(text, key, (self._method,))
            except InvalidSignatureError:
                continue
            except PyJWTError, ValueError, TypeError, RecursionError:
                # PyJWT parses the header before verifying the signature, and some parsing errors are not wrapped in its
                # own exception type.
                return None
            return claims
        return None


# Suppress PyJWT's per-token warning about short keys, because `_check_keys` already logs one.
warnings.filterwarnings("ignore", category=InsecureKeyLengthWarning)
