"""Defines how clients of the etcd API verify a server. zetcdctl's fast path uses it too, so it imports only `ssl`."""

from __future__ import annotations

import ssl


def client_context() -> ssl.SSLContext:
    """Return a context for gRPC that follows Go's verification rules, and has no certificates yet."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    # Go accepts an intermediate CA as a trust anchor, and accepts certificates without key identifiers.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
