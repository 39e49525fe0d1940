"""Makes certificates, and reads the Secrets that hold them.

There are two authorities, because every certificate of the one for clients names a user, and a client must not be
able to act as a member. Both are made together and expire at the same second.
"""

from __future__ import annotations

import base64
import ipaddress
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from zetcd.operator.actions import WriteBundle
from zetcd.operator.effects.facts import number
from zetcd.operator.names import Names
from zetcd.operator.rules.certificates import AUTHORITY_SECONDS, LEAF_SECONDS
from zetcd.operator.spec import Json
from zetcd.operator.world import Authority, Bundle

#: The content of a Secret.
Files = dict[str, bytes]

#: Certificates are valid this long before they are made, for clocks that differ.
_BACKDATE_SECONDS: Final = 3600
#: The authority's files for clients are named as cert-manager's CA issuer expects them.
_PAIRS: Final = (("tls", "ca"), ("peer", "peer-ca"))
_UNREADABLE: Final = (KeyError, ValueError)


def files_of(secret: Json | None) -> Files:
    """Return the content of a Secret; empty if there is none."""
    return {key: base64.b64decode(value) for key, value in (secret or {}).get("data", {}).items()}


def encoded(files: Files) -> Json:
    """Return files as the ``data`` of a Secret."""
    return {key: base64.b64encode(value).decode() for key, value in files.items()}


def authority_of(secret: Json | None) -> Authority | None:
    """Return the authority in a Secret; None = it is missing or damaged."""
    files = files_of(secret)
    with suppress(*_UNREADABLE):
        clients, _ = (_pair(files, leaf)[0] for leaf, _ in _PAIRS)
        return Authority(_expiry(clients), int(number(secret or {}, "generation")))
    return None


def bundle_of(secret: Json | None, *, is_of_members: bool) -> Bundle | None:
    """Return the bundle in a Secret; None = it is missing or damaged."""
    files = files_of(secret)
    with suppress(*_UNREADABLE):
        if is_of_members:
            _pair(files, "peer")
            x509.load_pem_x509_certificates(files["peer-ca.crt"])
        leaf, trusted = _pair(files, "tls")[0], x509.load_pem_x509_certificates(files["ca.crt"])
        return Bundle(
            trusted=tuple(map(_expiry, trusted)),
            issuer=number(secret or {}, "issuer"),
            expires=_expiry(leaf),
            names=_hosts(leaf),
            changed=number(secret or {}, "changed"),
        )
    return None


def _hosts(certificate: x509.Certificate) -> tuple[str, ...]:
    values = (each.value for each in certificate.extensions)
    lists = (each for each in values if isinstance(each, x509.SubjectAlternativeName))
    return tuple(sorted(str(name.value) for each in lists for name in each))


def provided_bundle(peer: Json | None, server: Json | None) -> Bundle | None:
    """Return what the members have from another issuer, whose authority is named 0; None = a Secret is unusable."""
    with suppress(*_UNREADABLE):
        leaves = [x509.load_pem_x509_certificate(files_of(e)["tls.crt"]) for e in (peer, server)]
        return Bundle(
            trusted=(0,),
            issuer=0,
            expires=min(map(_expiry, leaves)),
            names=tuple(each for each in _hosts(leaves[0]) if each in _hosts(leaves[1])),
            changed=max(each.not_valid_before_utc.timestamp() for each in leaves),
        )
    return None


def new_authority(names: Names, now: float, after: float) -> Files:
    """Return the Secret of a new pair of authorities, which expires later than ``after``."""
    files: Files = {}
    expires = max(now + AUTHORITY_SECONDS, after + 1)
    usage = x509.KeyUsage(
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
    for leaf, purpose in (("tls", "clients"), ("peer", "members")):
        key = ec.generate_private_key(ec.SECP256R1())
        # A successor has the same name. The members' metrics then show which of the two they have loaded.
        subject = _name(f"zetcd {names.cluster} {purpose}")
        builder = _builder(subject, subject, key, now, expires)
        builder = builder.add_extension(
            x509.BasicConstraints(ca=True, path_length=0), critical=True
        )
        builder = builder.add_extension(usage, critical=True)
        files |= _files(leaf, builder.sign(key, hashes.SHA256()), key)
    return files


def new_bundle(
    order: WriteBundle, names: Names, authority: Files, members: Files, now: float
) -> Files:
    """Return the files of a Secret that change. ``members`` has the authorities that are trusted so far."""
    is_of_members, files = order.secret == names.member_secret, {}
    for leaf, trust in _PAIRS if is_of_members else _PAIRS[:1]:
        issuer, issuer_key = _pair(authority, leaf)
        known = {_expiry(issuer): issuer}
        with suppress(*_UNREADABLE):
            known |= {
                _expiry(e): e for e in x509.load_pem_x509_certificates(members[f"{trust}.crt"])
            }
        files[f"{trust}.crt"] = b"".join(
            _pem(known[each]) for each in order.trusted if each in known
        )
        if not order.issues:
            continue
        key = ec.generate_private_key(ec.SECP256R1())
        # The members' name is no user's: a server's certificate must not log in.
        builder = _builder(
            _name("zetcd member" if is_of_members else "root"),
            issuer.subject,
            key,
            now,
            now + LEAF_SECONDS,
        )
        usages = [ExtendedKeyUsageOID.SERVER_AUTH] if is_of_members else []
        usages += [ExtendedKeyUsageOID.CLIENT_AUTH] if leaf == "peer" or not is_of_members else []
        extensions: list[x509.ExtensionType] = [
            x509.ExtendedKeyUsage(usages),
            x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key()),
        ]
        if is_of_members:
            hosts = order.names if leaf == "tls" else (names.host("*"),)
            extensions.append(x509.SubjectAlternativeName(map(_general_name, hosts)))
        for each in extensions:
            builder = builder.add_extension(each, critical=False)
        files |= _files(leaf, builder.sign(issuer_key, hashes.SHA256()), key)
    return files


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    now: float,
    expires: float,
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


def _pair(files: Files, name: str) -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    certificate = x509.load_pem_x509_certificate(files[f"{name}.crt"])
    with suppress(TypeError):  # It has a password.
        key = serialization.load_pem_private_key(files[f"{name}.key"], None)
        if (
            isinstance(key, ec.EllipticCurvePrivateKey)
            and key.public_key() == certificate.public_key()
        ):
            return certificate, key
    raise ValueError(f"{name}.key is not the key of {name}.crt")


def _files(name: str, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> Files:
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8)
    secret = key.private_bytes(*form, serialization.NoEncryption())
    return {f"{name}.crt": _pem(certificate), f"{name}.key": secret}


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _expiry(certificate: x509.Certificate) -> float:
    return certificate.not_valid_after_utc.timestamp()


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
