"""Creates certificate authorities and issues certificates for the operator, ``zetcd init`` and ``auto-tls``.

All certificates pass strict verification, which is enabled by default in Python 3.13.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

PrivateKey = ec.EllipticCurvePrivateKey

#: How far to backdate certificates to allow for clock skew.
_BACKDATE_SECONDS: Final = 3600
_SIGNS_CERTIFICATES: Final = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


class CertificatePair(NamedTuple):
    """A certificate and its private key."""

    certificate: x509.Certificate
    key: PrivateKey


class Subject(NamedTuple):
    """A certificate's subject and permitted uses."""

    #: The user or server name. If empty, the certificate has no common name and identifies no user.
    common_name: str
    #: The host names and IP addresses that a server certificate is valid for. Empty for other certificates.
    hosts: Sequence[str] = ()
    is_client: bool = True


def new_key() -> PrivateKey:
    """Generate a random P-256 private key."""
    return ec.generate_private_key(ec.SECP256R1())


def new_authority(common_name: str, now: float, expires: float) -> CertificatePair:
    """Create a self-signed CA that is not allowed to sign intermediate CAs."""
    key, subject = new_key(), _name(common_name)
    builder = (
        _builder(subject, subject, key, now, expires)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_SIGNS_CERTIFICATES, critical=True)
    )
    return CertificatePair(builder.sign(key, hashes.SHA256()), key)


def new_self_signed(hosts: Sequence[str], now: float, expires: float) -> CertificatePair:
    """Create a self-signed server and client certificate with the same subject as etcd's."""
    key, subject = new_key(), x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "etcd")])
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    builder = (
        _builder(subject, subject, key, now, expires)
        .add_extension(x509.SubjectAlternativeName(map(_general_name, hosts)), critical=False)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    )
    return CertificatePair(builder.sign(key, hashes.SHA256()), key)


def issue(
    issuer: CertificatePair, subject: Subject, key: PrivateKey, now: float, expires: float
) -> CertificatePair:
    """Issue a certificate for ``key``, signed by ``issuer``."""
    usages = [ExtendedKeyUsageOID.SERVER_AUTH] if subject.hosts else []
    usages += [ExtendedKeyUsageOID.CLIENT_AUTH] if subject.is_client else []
    extensions: list[x509.ExtensionType] = [
        x509.ExtendedKeyUsage(usages),
        x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer.key.public_key()),
    ]
    if subject.hosts:
        extensions.append(x509.SubjectAlternativeName(map(_general_name, subject.hosts)))
    builder = _builder(_name(subject.common_name), issuer.certificate.subject, key, now, expires)
    for each in extensions:
        builder = builder.add_extension(each, critical=False)
    return CertificatePair(builder.sign(issuer.key, hashes.SHA256()), key)


def load_key(pem: bytes) -> PrivateKey:
    """Parse a PEM-encoded private key. Raise `ValueError` if ``pem`` does not contain a supported key."""
    with suppress(TypeError):  # The key is password-protected.
        key = serialization.load_pem_private_key(pem, None)
        if isinstance(key, PrivateKey):
            return key
    raise ValueError("expected an unencrypted elliptic-curve key")


def load_pair(certificate: bytes, key: bytes) -> CertificatePair:
    """Parse a PEM-encoded certificate and private key. Raise `ValueError` if they do not match."""
    pair = CertificatePair(x509.load_pem_x509_certificate(certificate), load_key(key))
    if pair.key.public_key() != pair.certificate.public_key():
        raise ValueError("the private key does not match the certificate")
    return pair


def certificate_pem(certificate: x509.Certificate) -> bytes:
    """Serialize a certificate in PEM format."""
    return certificate.public_bytes(serialization.Encoding.PEM)


def key_pem(key: PrivateKey) -> bytes:
    """Serialize a private key in PEM format."""
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8)
    return key.private_bytes(*form, serialization.NoEncryption())


def public_key_pem(key: PrivateKey) -> bytes:
    """Serialize the public half of ``key`` in PEM format."""
    form = (serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    return key.public_key().public_bytes(*form)


def expiry(certificate: x509.Certificate) -> float:
    """Return a certificate's expiration time as a Unix timestamp."""
    return certificate.not_valid_after_utc.timestamp()


def hosts_of(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the host names and IP addresses that a certificate is valid for, in sorted order."""
    values = (each.value for each in certificate.extensions)
    lists = (each for each in values if isinstance(each, x509.SubjectAlternativeName))
    return tuple(sorted(str(name.value) for each in lists for name in each))


def common_name_of(name: x509.Name) -> str:
    """Return the common name of a subject or issuer, or an empty string if there is none."""
    return "".join(str(each.value) for each in name.get_attributes_for_oid(NameOID.COMMON_NAME))


def _builder(
    subject: x509.Name, issuer: x509.Name, key: PrivateKey, now: float, expires: float
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder(
            issuer_name=issuer,
            subject_name=subject,
            public_key=key.public_key(),
            serial_number=x509.random_serial_number(),
        )
        .not_valid_before(datetime.fromtimestamp(int(now) - _BACKDATE_SECONDS, UTC))
        .not_valid_after(datetime.fromtimestamp(int(expires), UTC))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _name(common_name: str) -> x509.Name:
    if not common_name:
        # Strict verification rejects an empty subject.
        return x509.Name([x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, "anonymous")])
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
