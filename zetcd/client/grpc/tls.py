"""The rules by which a client checks ``https://`` endpoints: those of Go's TLS, as etcdctl's."""

from __future__ import annotations

import ssl
from collections.abc import Callable

from zetcd.client.web import TlsOptions
from zetcd.errors import InvalidArgument


def tls_context(options: TlsOptions) -> ssl.SSLContext:
    """Return the rules for the connections of one client: those of Go's TLS, as etcdctl has them.

    Raises:
        InvalidArgument: a file cannot be used.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    # Go takes an intermediate authority as an anchor, and certificates without key identifiers.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if options.skips_verification:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif options.ca_file:
        _load("cacert", options.ca_file, lambda: context.load_verify_locations(options.ca_file))
    else:
        context.load_default_certs()
    if options.cert_file or options.key_file:
        if not (options.cert_file and options.key_file):
            missing = "key" if options.cert_file else "cert"
            raise InvalidArgument(f"{missing} is missing: a certificate needs both cert and key")
        _load(
            "cert",
            options.cert_file,
            lambda: context.load_cert_chain(options.cert_file, options.key_file),
        )
    return context


def _load(field: str, path: str, load: Callable[[], None]) -> None:
    """Load a file of certificates or keys.

    Raises:
        InvalidArgument: it is not there, or holds something else.
    """
    try:
        load()
    except (OSError, ssl.SSLError) as error:
        reason = getattr(error, "reason", None) or error.strerror or str(error)
        raise InvalidArgument(f"{field} {path}: {reason}") from None
