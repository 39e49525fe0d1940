"""Makes members, tools and the Python client accept the same certificates, which are those that Go accepts.

Invariants
    - `accept_like_go` turns off OpenSSL's check of key usages, so `key_usage_refusal` must follow every handshake.
      `check_servers` arranges that for a client.
"""

from __future__ import annotations

import _ssl
import ssl
from typing import Final

from zetcd.common.client_tls import accept_chains_like_go
from zetcd.common.openssl import (
    ANY_USAGE,
    CLIENT_USAGE,
    SERVER_USAGE,
    allow_any_usage,
    choose_issuers_by_signature,
    key_usages,
)

#: OpenSSL's X509_V_ERR_INVALID_PURPOSE, and its text.
_INVALID_PURPOSE: Final = (26, "unsuitable certificate purpose")


def accept_like_go(context: ssl.SSLContext, ciphers: str = "") -> None:
    """Apply Go's rules to a context that has no certificates yet. Without ``ciphers``, it keeps its own."""
    accept_chains_like_go(context)
    allow_any_usage(context)
    if ssl.OPENSSL_VERSION_INFO >= (3,):
        # Match Go by accepting RSA keys of 1024 bits or more while rejecting SHA-1. This requires OpenSSL 3, because
        # older versions allow SHA-1 at this security level.
        ciphers = ciphers or ":".join(each["name"] for each in context.get_ciphers())
        ciphers += ":@SECLEVEL=1"
    if ciphers:
        context.set_ciphers(ciphers)


def trust_authorities(context: ssl.SSLContext, file: str) -> None:
    """Trust the CAs in a file, even if several have the same name. Raise `OSError` if it is unusable."""
    context.load_verify_locations(file)
    subjects = [each["subject"] for each in context.get_ca_certs()]
    if len(set(subjects)) < len(subjects):
        choose_issuers_by_signature(context)


def key_usage_refusal(connection: ssl.SSLObject) -> str:
    """Check that the verified chain's extended key usages permit the peer's role (client or server).

    Return an error message if the check fails, or an empty string if it passes.
    """
    chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]
    wanted = ANY_USAGE | (CLIENT_USAGE if connection.server_side else SERVER_USAGE)
    if all(key_usages(each.public_bytes(_ssl.ENCODING_DER)) & wanted for each in chain):
        return ""
    return (
        "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage"
    )


def check_servers(context: ssl.SSLContext) -> None:
    """Make every handshake of a client's context end with `key_usage_refusal`."""
    context.sslobject_class = _checking(type(context).sslobject_class)
    context.sslsocket_class = _checking(type(context).sslsocket_class)


def _checking[T](base: type[T]) -> type[T]:
    """Derive from the class that a context would use, which may be gevent's."""

    class Checking(base):  # type: ignore[valid-type,misc]
        def do_handshake(self, *arguments: bool) -> None:
            super().do_handshake(*arguments)
            if self.context.verify_mode != ssl.CERT_NONE and (why := key_usage_refusal(self)):
                error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, why)
                error.verify_code, error.verify_message = _INVALID_PURPOSE
                raise error

    return Checking
