"""Decides which authorities have been removed from ``trusted-ca-file``, so that their open connections are closed.

That also holds if all of them are replaced at once, as after a theft. A file that cannot be loaded, such as an empty
one, never gets here, because the listener keeps its old certificates.
"""

from __future__ import annotations

import _ssl
import hashlib
import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from zetcd.runtime.tls.certificate_files import summaries


class Authorities(NamedTuple):
    """The authorities that a listener has trusted since it started. A renewed one keeps its public key."""

    #: The public key of each authority's certificate, by the certificate's SHA-256.
    keys: Mapping[str, bytes] = {}
    trusted: frozenset[bytes] = frozenset()
    removed: frozenset[bytes] = frozenset()

    def after(self, earlier: Authorities) -> Authorities:
        """Return what holds if this reading of the file follows ``earlier``."""
        removed = (earlier.removed | earlier.trusted) - self.trusted
        return Authorities({**earlier.keys, **self.keys}, self.trusted, removed)

    def has_removed(self, connection: ssl.SSLObject) -> bool:
        """Return whether a connection was admitted only because of an authority that has been removed."""
        if not self.removed:
            return False
        chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]
        digests = [hashlib.sha256(each.public_bytes(_ssl.ENCODING_DER)) for each in chain]
        keys = {self.keys.get(each.hexdigest()) for each in digests}
        return bool(keys & self.removed) and not keys & self.trusted


def read_authorities(path: str) -> Authorities:
    """Read a ``trusted-ca-file``, if a path is given. Raise `OSError` if the file is unreadable."""
    if not path:
        return Authorities()
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415 - only members with certificates load it

    keys = {
        each.sha256: each.certificate.public_key().public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        for each in summaries(Path(path).read_bytes())
    }
    return Authorities(keys, frozenset(keys.values()))
