"""Handles failed TLS handshakes so that the client gets an alert and the server can log the details.

Normally, when a handshake fails, the event loop drops the connection without sending OpenSSL's alert to the client or
reporting the client's address. To avoid this, a failed handshake is made to appear successful. The resulting connection
carries no data, and the listener rejects it with the reason returned by `failure_of`.
"""

from __future__ import annotations

import ssl
from typing import Final

#: How long to keep a rejected connection open so that the client can read the TLS alert.
SHUTDOWN_SECONDS: Final = 0.5

#: Maps OpenSSL reason codes to the equivalent Go error messages. Codes containing ``ALERT`` represent alerts sent by
#: the client.
_REASONS: Final = {
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "TLSV1_ALERT_UNKNOWN_CA": "remote error: tls: unknown certificate authority",
    "SSLV3_ALERT_BAD_CERTIFICATE": "remote error: tls: bad certificate",
}
#: Hints for two OpenSSL verification errors that can be misleading: 18 (self-signed) and 7 (bad signature).
_HINTS: Final = {
    18: (
        " (another possible cause is that the certificate lacks an authority key identifier and has the same "
        "subject as its CA; if so, reissue the certificate with a different subject)"
    ),
    7: " (the certificate may have been signed by a different CA with the same name)",
}


class Handshake(ssl.SSLObject):
    """The server side of a TLS connection. It remains open after a failed handshake, but returns no data."""

    failure: ssl.SSLError | ValueError | None = None

    def do_handshake(self) -> None:
        """Continue the handshake, recording any failure instead of raising it."""
        try:
            super().do_handshake()
            # Decode the certificate here to catch any error. The event loop decodes it next and cannot handle a
            # failure.
            super().getpeercert()
        except ssl.SSLWantReadError, ssl.SSLWantWriteError:
            raise
        except (ssl.SSLError, ValueError) as error:
            self.failure = error

    def getpeercert(self, binary_form: bool = False) -> object:  # type: ignore[override]
        """Return the client's certificate, or None if the handshake failed."""
        return None if self.failure else super().getpeercert(binary_form)

    def read(self, size: int = 1024, buffer: object = None) -> object:  # type: ignore[override]
        """Read the client's data. No data is returned after a failed handshake."""
        if self.failure:
            raise ssl.SSLWantReadError
        return super().read(size, buffer)  # type: ignore[arg-type]

    def unwrap(self) -> None:
        """Shut down the TLS layer, unless the handshake failed and an alert has already been sent."""
        if not self.failure:
            super().unwrap()


def failure_of(connection: ssl.SSLObject) -> str:
    """Return the reason for a failed handshake, or an empty string if the handshake succeeded."""
    failure = connection.failure if isinstance(connection, Handshake) else None
    if failure is None:
        return ""
    if isinstance(failure, ssl.SSLCertVerificationError):
        return f"tls: failed to verify certificate: {failure.verify_message}{hint_of(failure)}"
    if not isinstance(failure, ssl.SSLError):
        return f"tls: failed to parse certificate: {failure}"
    reason = getattr(failure, "reason", "") or "handshake failure"
    return _REASONS.get(reason) or f"tls: {reason.lower().replace('_', ' ')}"


def hint_of(failure: ssl.SSLCertVerificationError) -> str:
    """Return the hint to append to OpenSSL's error for a rejected certificate."""
    return _HINTS.get(failure.verify_code, "")
