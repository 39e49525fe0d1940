"""Builds the chain from a member's certificate to its CAs, for use by `zetcd.health.verdict.authorities`.

Only names and signatures are checked. That is sufficient because only the member's own certificates are examined, and
the chain never admits a connection.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from zetcd.messages.state import Chain

#: The maximum number of CAs to report. A system CA bundle contains hundreds.
_LISTED_MAX: Final = 16


def with_issuers(
    shown: Sequence[x509.Certificate], known: Sequence[x509.Certificate]
) -> list[x509.Certificate]:
    """Return the first of the ``shown`` certificates, followed by its direct and indirect issuers."""
    chain = [shown[0]]
    for certificate in chain:
        issuers = (each for each in (*shown, *known) if _has_issued(each, certificate))
        chain.extend(each for each in issuers if each not in chain)
    return chain


def chain_of(shown: Sequence[x509.Certificate], trusted: Sequence[x509.Certificate]) -> Chain:
    """Build a certificate chain. Return digests of the top issuer, the trust anchors and all trusted CAs."""
    chain = with_issuers(shown, trusted)
    anchors = {_authority_id(each) for each in chain if each in trusted}
    listed = anchors | {_authority_id(each) for each in trusted[:_LISTED_MAX]}
    return Chain(_issuer_id(chain[-1]), frozenset(anchors), frozenset(listed))


def _has_issued(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def _authority_id(authority: x509.Certificate) -> str:
    """Return a digest that stays the same when a CA certificate is renewed with the same key."""
    key = authority.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return _digest(authority.subject.public_bytes() + key)


def _issuer_id(certificate: x509.Certificate) -> str:
    """Return a digest of the fields that identify a certificate's issuer."""
    try:
        named = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
        key_id = named.value.key_identifier or b""
    except x509.ExtensionNotFound:
        is_root = certificate.issuer == certificate.subject
        own = x509.SubjectKeyIdentifier.from_public_key(certificate.public_key())
        key_id = own.digest if is_root else b""
    except ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
        key_id = b""
    return _digest(certificate.issuer.public_bytes() + key_id)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:12]
