"""Defines how clients of the etcd API verify a server. zetcdctl's fast path uses it too, so it imports little."""

from __future__ import annotations

import os
import ssl
from contextlib import suppress

#: OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH.
_HOSTNAME_MISMATCH = 62
#: The bundles of Debian, Fedora, RHEL, SUSE and Alpine.
_SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)


def accept_chains_like_go(context: ssl.SSLContext) -> None:
    """Accept an intermediate CA as a trust anchor, and certificates without key identifiers or a key usage."""
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT


def trust_system_authorities(context: ssl.SSLContext) -> None:
    """Trust the CAs of the operating system, or those that OpenSSL's variables name.

    A Python that brings its own OpenSSL would otherwise use its own bundle, which the administrator does not maintain.
    """
    bundle = next(filter(os.path.isfile, _SYSTEM_BUNDLES), None)
    if bundle is None or os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR"):
        context.load_default_certs()
    else:
        # As with load_default_certs, a bundle that is empty or unreadable adds no CAs.
        with suppress(OSError):
            context.load_verify_locations(bundle)
        context.load_verify_locations(capath="/etc/ssl/certs")


def client_context() -> ssl.SSLContext:
    """Return a context for gRPC that has no certificates yet.

    It refuses some rare certificates that Go accepts. The fast path leaves those to the client, which adds the rules
    of `zetcd.common.go_tls`.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    accept_chains_like_go(context)
    # Otherwise, a client certificate for a user who is named like a host would pass for that host.
    context.hostname_checks_common_name = False
    return context


def why_unverified(error: OSError) -> str:
    """Return the reason for a failed handshake. For a wrong host name, say where the certificate must have it."""
    reason = str(getattr(error, "verify_message", error))
    if getattr(error, "verify_code", 0) == _HOSTNAME_MISMATCH:
        reason += " It lacks that name among its subject alternative names, and the common name does not count."
    return reason
