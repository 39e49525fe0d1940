"""Reports which TLS file is unusable, what is wrong with it, and how to fix it.

This is necessary because OpenSSL's error messages do not include the file name.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.keys.unreadable import advice_for
from zetcd.config import TransportSecurity
from zetcd.config.rules import key_of

#: OpenSSL's reason codes for a key that does not match its certificate.
_MISMATCHES: Final = ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED")
#: Messages for the OpenSSL reason codes that indicate a weak certificate.
_WEAKNESSES: Final = {
    "EE_KEY_TOO_SMALL": "the certificate's key is too short",
    "CA_KEY_TOO_SMALL": "a CA certificate in the file has a key that is too short",
    "CA_MD_TOO_WEAK": "a certificate is signed with SHA-1 or MD5",
}
_REISSUE: Final = (
    "reissue the certificate using SHA-256 and either an EC key or an RSA key of at least 2048 bits"
)


class _Fault(NamedTuple):
    why: str
    mend: str


class UnusableFile(OSError):
    """Raised when a configured TLS file is unreadable or invalid."""

    def __init__(self, key: str, path: str, why: str, mend: str) -> None:
        """Store the setting name (without its section), the file path, the problem and the suggested fix."""
        super().__init__(f"{key} {path}: {why}; {mend}")
        self.key = key
        self.path = path
        self.why = why
        self.mend = mend


@contextmanager
def file_errors(security: TransportSecurity, *attributes: str) -> Iterator[None]:
    """Convert errors raised in the ``with`` block into errors that identify the offending file.

    Args:
        security: the TLS configuration section that specifies the files.
        attributes: the settings whose files are loaded in the ``with`` block.

    Raises:
        UnusableFile: a file is unreadable or invalid, or a key does not match its certificate.
    """
    try:
        yield
    except (OSError, ValueError) as error:
        files = {key_of(each): path for each in attributes if (path := getattr(security, each))}
        for key, path in files.items():
            fault = _fault(key, path)
            if fault is not None:
                raise UnusableFile(key, path, *fault) from error
        reason = getattr(error, "reason", "")
        (key, path), *others = files.items()
        if reason in _WEAKNESSES:
            raise UnusableFile(key, path, _WEAKNESSES[reason], _REISSUE) from error
        why = f"cannot be used: {error}"
        if others and reason in _MISMATCHES:
            why = f"does not match {key} {path}"
            key, path = others[-1]
        raise UnusableFile(key, path, why, "fix or replace the files") from error


def _fault(key: str, path: str) -> _Fault | None:
    """Check a single file in isolation, and return the problem found, if any."""
    from cryptography import exceptions, x509  # noqa: PLC0415 - only members with certificates load it

    try:
        content = Path(path).read_bytes()
    except OSError as error:
        return _Fault(f"cannot be read: {error.strerror or error}", advice_for(error))
    what, read = _KINDS.get(key, _CERTIFICATES)
    try:
        read(content)
    except TypeError:
        return _Fault(
            "the private key is password-protected", "remove the password with: openssl pkey"
        )
    except ValueError, exceptions.UnsupportedAlgorithm, x509.InvalidVersion:
        return _Fault(f"does not contain a {what}", "specify the correct file")
    return None


def _read_certificates(content: bytes) -> object:
    from cryptography import x509  # noqa: PLC0415

    return x509.load_pem_x509_certificates(content)


def _read_key(content: bytes) -> object:
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415

    return serialization.load_pem_private_key(content, None)


_Read = Callable[[bytes], object]
_CERTIFICATES: Final[tuple[str, _Read]] = ("PEM-encoded certificate", _read_certificates)
_KEY: Final[tuple[str, _Read]] = ("PEM-encoded private key", _read_key)
#: Maps each setting to a description of the expected file contents and a function that parses them. Settings that are
#: not listed refer to certificate files.
_KINDS: Final = {"key-file": _KEY, "client-key-file": _KEY}
