"""Fuzzes client certificates. Each input is re-signed so that it gets past the TLS handshake."""

from __future__ import annotations

import contextlib
import datetime as dt
import ipaddress
import ssl
import tempfile
from functools import cache
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from tests.certificates import shake_hands
from zetcd.config import Config, TransportSecurity
from zetcd.runtime.tls.certificate_files import summaries
from zetcd.runtime.tls.contexts import CertificatePolicy, common_name, server_side
from zetcd.runtime.tls.revocation_lists import Revocations

#: Ed25519 signatures are deterministic, so a given seed always produces the same input.
KEY = Ed25519PrivateKey.from_private_bytes(b"k" * 32)
KEY_PEM = KEY.private_bytes(
    serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
).decode()
ADMISSION = CertificatePolicy(
    True, ("client",), ("127.0.0.1", "a.example"), Revocations(frozenset({1}))
)


def issued(subject, *extensions):
    builder = x509.CertificateBuilder(
        x509.Name.from_rfc4514_string("CN=authority"),
        x509.Name.from_rfc4514_string(subject),
        KEY.public_key(),
        serial_number=77,
        not_valid_before=dt.datetime(2000, 1, 1, tzinfo=dt.UTC),
        not_valid_after=dt.datetime(2200, 1, 1, tzinfo=dt.UTC),
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return builder.sign(KEY, None)


def samples():
    names = [x509.DNSName("*.example"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
    names.append(x509.DirectoryName(x509.Name.from_rfc4514_string("CN=other")))
    certificate = issued(
        "CN=client,O=team",
        x509.SubjectAlternativeName(names),
        x509.ExtendedKeyUsage([x509.OID_CLIENT_AUTH]),
        x509.BasicConstraints(ca=False, path_length=None),
    )
    return [certificate.tbs_certificate_bytes]


def signed(content):
    """Sign the given content and return it as a PEM certificate."""
    body = content + bytes.fromhex("300506032b6570034100") + KEY.sign(content)
    return ssl.DER_cert_to_PEM_cert(b"\x30\x83" + len(body).to_bytes(3) + body)


@cache
def server_context():
    authority = issued("CN=authority", x509.BasicConstraints(ca=True, path_length=None))
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "authority.pem")
        file.write_text(signed(authority.tbs_certificate_bytes) + KEY_PEM)
        security = TransportSecurity(
            cert_file=str(file), key_file=str(file), trusted_ca_file=str(file)
        )
        return server_side(Config(), security).context


def feed(data):
    pem = signed(data)
    summaries(pem.encode())
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    ours = None
    with tempfile.NamedTemporaryFile("w") as file, contextlib.suppress(ssl.SSLError):
        file.write(pem + KEY_PEM)
        file.flush()
        client.load_cert_chain(file.name)
        ours, _ = shake_hands(server_context(), client)
    is_admitted = ours is not None and not ADMISSION.refusal_of(ours)
    assert is_admitted or data not in samples()
    if is_admitted:
        assert common_name(ours.getpeercert()) in ("client", "")
