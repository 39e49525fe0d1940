"""Decides which authorities have been removed from ``trusted-ca-file``, so that their open connections are closed.

That also holds if all of them are replaced at once, as after a theft. A file that cannot be loaded, such as an empty
one, never gets here, because the listener keeps its old certificates.

Between members, an authority is spared while the member's own certificate depends on it. The member could not connect
again, so a CA file that arrives before the new certificates, or is half written, would stop the whole cluster.
"""

from __future__ import annotations

import _ssl
import hashlib
import ssl
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from zetcd.runtime.tls.certificate_files import summaries

if TYPE_CHECKING:
    from cryptography.x509 import Certificate


class Authorities(NamedTuple):
    """The authorities that a listener has trusted since it started. A renewed one keeps its public key."""

    #: The public key of each authority's certificate, by the certificate's SHA-256.
    keys: Mapping[str, bytes] = {}
    trusted: frozenset[bytes] = frozenset()
    removed: frozenset[bytes] = frozenset()
    #: The public key of each authority, by its certificate.
    certificates: Mapping[Certificate, bytes] = {}
    #: The removed authorities whose connections stay open for now.
    spared: frozenset[bytes] = frozenset()

    def after(self, earlier: Authorities) -> Authorities:
        """Return what holds if this reading of the file follows ``earlier``."""
        removed = (earlier.removed | earlier.trusted) - self.trusted
        certificates = {**earlier.certificates, **self.certificates}
        return Authorities({**earlier.keys, **self.keys}, self.trusted, removed, certificates)

    def sparing_issuers_of(self, paths: Iterable[str]) -> Authorities:
        """Spare the issuers of each certificate that has lost all of them. Raise `OSError` if a file is unreadable."""
        if not self.removed:
            return self
        from zetcd.runtime.tls.chains import with_issuers  # noqa: PLC0415 - loads cryptography

        known, spared = self.certificates, set[bytes]()
        for path in filter(None, paths):
            shown = [each.certificate for each in summaries(Path(path).read_bytes())]
            with suppress(LookupError, ValueError, TypeError):  # Only OpenSSL can parse the file.
                issuers = {known[e] for e in with_issuers(shown, list(known)) if e in known}
                if not issuers & self.trusted:
                    spared |= issuers
        return self._replace(spared=frozenset(spared))

    def has_removed(self, connection: ssl.SSLObject) -> bool:
        """Return whether a connection was admitted only because of an authority that has been removed."""
        if not self.removed:
            return False
        chain = connection._sslobj.get_verified_chain() or ()  # type: ignore[attr-defined]
        digests = [hashlib.sha256(each.public_bytes(_ssl.ENCODING_DER)) for each in chain]
        keys = {self.keys.get(each.hexdigest()) for each in digests}
        return bool(keys & self.removed) and not keys & (self.trusted | self.spared)


def read_authorities(path: str) -> Authorities:
    """Read a ``trusted-ca-file``, if a path is given. Raise `OSError` if the file is unreadable."""
    if not path:
        return Authorities()
    from cryptography.hazmat.primitives import serialization  # noqa: PLC0415 - only members with certificates load it

    found = summaries(Path(path).read_bytes())
    keys = {
        each.sha256: each.certificate.public_key().public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        for each in found
    }
    certificates = {each.certificate: keys[each.sha256] for each in found}
    return Authorities(keys, frozenset(keys.values()), certificates=certificates)
