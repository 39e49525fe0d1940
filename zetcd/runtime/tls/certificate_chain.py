"""Reads the certificates of a connection: their serial numbers, and what they may be used for.

Only OpenSSL parses them. It has verified them, and a stricter parser would refuse some that Go accepts.
"""

from __future__ import annotations

import _ssl
import ssl

from zetcd.runtime.tls.openssl import ANY_USAGE, CLIENT_USAGE, SERVER_USAGE, key_usages


def shown_serials(connection: ssl.SSLObject) -> frozenset[int]:
    """Return the serial numbers of every certificate that the other end has sent.

    Raises:
        ValueError, ssl.SSLError: a certificate cannot be decoded.
    """
    chain = connection._sslobj.get_unverified_chain() or ()  # type: ignore[attr-defined]
    return frozenset(int(each.get_info()["serialNumber"], 16) for each in chain)


def use_refusal(connection: ssl.SSLObject) -> str:
    """Return why the certificates of a verified connection must not be used for it; empty: they may."""
    chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]
    wanted = ANY_USAGE | (CLIENT_USAGE if connection.server_side else SERVER_USAGE)
    if all(key_usages(each.public_bytes(_ssl.ENCODING_DER)) & wanted for each in chain):
        return ""
    return (
        "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage"
    )
