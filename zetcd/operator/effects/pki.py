"""Generates certificates and reads the Secrets in which they are stored.

Clients and members use separate certificate authorities, because a client certificate identifies a user and must not
allow its holder to impersonate a member. The two CAs are created together and have exactly the same expiry time.
"""

from __future__ import annotations

import base64
from contextlib import suppress
from typing import Final

from cryptography import x509

from zetcd.common.keys import authority as signing
from zetcd.common.keys.authority import (
    CertificatePair,
    Subject,
    certificate_pem,
    expiry,
    hosts_of,
    key_pem,
)
from zetcd.operator.actions import WriteBundle
from zetcd.operator.effects.facts import number
from zetcd.operator.names import Names
from zetcd.operator.rules.certificates import AUTHORITY_SECONDS, LEAF_SECONDS
from zetcd.operator.spec import Json
from zetcd.operator.world import Authority, Bundle

#: The decoded contents of a Secret, keyed by file name.
Files = dict[str, bytes]

#: The client CA uses the file names expected by cert-manager's CA issuer.
_PAIRS: Final = (("tls", "ca"), ("peer", "peer-ca"))
_UNREADABLE: Final = (KeyError, ValueError)


def files_of(secret: Json | None) -> Files:
    """Return the decoded contents of a Secret, or an empty dictionary if the Secret does not exist."""
    return {key: base64.b64decode(value) for key, value in (secret or {}).get("data", {}).items()}


def encode_files(files: Files) -> Json:
    """Encode files for use in a Secret's ``data`` field."""
    return {key: base64.b64encode(value).decode() for key, value in files.items()}


def authority_of(secret: Json | None) -> Authority | None:
    """Return the certificate authority stored in a Secret, or None if it is missing or invalid."""
    files = files_of(secret)
    with suppress(*_UNREADABLE):
        clients, _ = (_pair(files, leaf)[0] for leaf, _ in _PAIRS)
        return Authority(expiry(clients), int(number(secret or {}, "generation")))
    return None


def bundle_of(secret: Json | None, *, is_of_members: bool) -> Bundle | None:
    """Return the certificate bundle stored in a Secret, or None if it is missing or invalid."""
    files = files_of(secret)
    with suppress(*_UNREADABLE):
        if is_of_members:
            _pair(files, "peer")
            x509.load_pem_x509_certificates(files["peer-ca.crt"])
        leaf, trusted = _pair(files, "tls")[0], x509.load_pem_x509_certificates(files["ca.crt"])
        return Bundle(
            trusted=tuple(map(expiry, trusted)),
            issuer=number(secret or {}, "issuer"),
            expires=expiry(leaf),
            names=hosts_of(leaf),
            changed=number(secret or {}, "changed"),
        )
    return None


def provided_bundle(peer: Json | None, server: Json | None) -> Bundle | None:
    """Return a bundle for the user-provided certificates, or None if either Secret is unusable.

    The bundle's CA is always given the id 0.
    """
    with suppress(*_UNREADABLE):
        leaves = [x509.load_pem_x509_certificate(files_of(e)["tls.crt"]) for e in (peer, server)]
        return Bundle(
            trusted=(0,),
            issuer=0,
            expires=min(map(expiry, leaves)),
            names=tuple(each for each in hosts_of(leaves[0]) if each in hosts_of(leaves[1])),
            changed=max(each.not_valid_before_utc.timestamp() for each in leaves),
        )
    return None


def new_authority(names: Names, now: float, after: float) -> Files:
    """Generate new client and member CAs that expire later than ``after``, and return the files for their Secret."""
    files: Files = {}
    expires = max(now + AUTHORITY_SECONDS, after + 1)
    for leaf, purpose in (("tls", "clients"), ("peer", "members")):
        # Reuse the old CA's name for the new CA, so that each member's metrics show which of the two it has loaded.
        name = f"zetcd {names.cluster} {purpose}"
        files |= _files(leaf, signing.new_authority(name, now, expires))
    return files


def new_bundle(
    order: WriteBundle, names: Names, authority: Files, members: Files, now: float
) -> Files:
    """Return the files to update in a certificate Secret. The currently trusted CAs are read from ``members``."""
    is_of_members, files = order.secret == names.member_secret, {}
    for leaf, trust in _PAIRS if is_of_members else _PAIRS[:1]:
        issuer = _pair(authority, leaf)
        known = {expiry(issuer.certificate): issuer.certificate}
        with suppress(*_UNREADABLE):
            known |= {
                expiry(e): e for e in x509.load_pem_x509_certificates(members[f"{trust}.crt"])
            }
        files[f"{trust}.crt"] = b"".join(
            certificate_pem(known[each]) for each in order.trusted if each in known
        )
        if not order.issues:
            continue
        subject = Subject("root")
        if is_of_members:
            hosts = order.names if leaf == "tls" else (names.host("*"),)
            # Use a common name that does not match any user, so that a server certificate cannot be used to log in.
            subject = Subject("zetcd member", hosts, is_client=leaf == "peer")
        issued = signing.issue(issuer, subject, signing.new_key(), now, now + LEAF_SECONDS)
        files |= _files(leaf, issued)
    return files


def _pair(files: Files, name: str) -> CertificatePair:
    return signing.load_pair(files[f"{name}.crt"], files[f"{name}.key"])


def _files(name: str, pair: CertificatePair) -> Files:
    return {f"{name}.crt": certificate_pem(pair.certificate), f"{name}.key": key_pem(pair.key)}
