"""Derives a machine's certificates and key files from the cluster's secret.

A renewal keeps the private key, but a new CA always means a new key: certificates are public, so whoever stole the old
key could use it with the new certificate.
Certificates issued by the administrator's own CA are never modified.
"""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from zetcd.common.keys import authority
from zetcd.common.keys.authority import CertificatePair, Subject, certificate_pem, common_name_of
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.common.presence import exists
from zetcd.common.saved_text import plain_text
from zetcd.config import Config
from zetcd.config.installation import URL_VARIABLE
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError
from zetcd.setup.secret import DAY_SECONDS, Authority, ClusterSecret
from zetcd.standby.variables import FILE_NAME as REPLICATOR_VARIABLES

_VALID_SECONDS: Final = 90 * DAY_SECONDS
#: Certificates are renewed this long before they expire, well ahead of the alert that fires 14 days before expiry.
_RENEW_SECONDS: Final = 60 * DAY_SECONDS


def write_credentials(host: Host, secret: ClusterSecret, config: Config, now: float) -> None:
    """Update all files derived from the secret. The trusted CA files are written before the certificates."""
    directory, trusted = host.directory, secret.generations
    token_keys = (authority.load_key(each.token_key.encode()) for each in trusted)
    files = {
        "peer-ca.crt": _trust(directory / "peer-ca.crt", secret, (e.members for e in trusted)),
        "token.key": secret.active_generation.token_key,
        "token.pub": b"".join(map(authority.public_key_pem, token_keys)).decode(),
        "members.pub": "".join(each.native_public for each in trusted),
        "members.key": secret.active_generation.native_secret,
        "disk.keys": _disk_keys(directory / "disk.keys", secret),
        # This file comes last, because other machines conclude from it that this one trusts all of the new keys.
        "ca.crt": _trust(directory / "ca.crt", secret, (e.clients for e in trusted)),
    }
    for name, content in files.items():
        host.write(directory / name, content, FileMode.MEMBER)
    renew_certificates(host, secret, config, now)


def renew_certificates(host: Host, secret: ClusterSecret, config: Config, now: float) -> None:
    """Issue each certificate that is missing, is due for renewal, or no longer matches the configuration."""
    clients, members = secret.active_generation.clients, secret.active_generation.members
    served = _hosts(config.advertise_client_urls) | {"localhost", "127.0.0.1", "::1", *_own_names()}
    peer = Subject(config.name, sorted(_hosts(config.initial_advertise_peer_urls)))
    # The server certificate must not be valid for client authentication, because its private key is readable by the
    # user that runs the member.
    server = Subject("zetcd member", sorted(served), is_client=False)
    has_replicator = exists(host.directory / REPLICATOR_VARIABLES)
    for name, issuer, subject, readers in (
        ("peer", members, peer, FileMode.MEMBER),
        ("server", clients, server, FileMode.MEMBER),
        ("root", clients, Subject("root"), FileMode.ADMINISTRATOR),
        *([("standby", clients, Subject("root"), FileMode.MEMBER)] if has_replicator else []),
    ):
        path = host.directory / f"{name}.crt"
        present = next(iter(_certificates(path)), None)
        if present is not None and not _is_issued_by_cluster(present, secret):
            continue
        key = key_to_certify(path, issuer.pair())
        fresh = authority.issue(issuer.pair(), subject, key, now, now + _VALID_SECONDS).certificate
        if present is None or _is_outdated(present, fresh, now):
            present = fresh
        host.write_pair(path, certificate_pem(present), authority.key_pem(key), readers)
    write_profile(host, secret, config)


def write_profile(host: Host, secret: ClusterSecret, config: Config) -> None:
    """Write ``root.env``. ``ETCDCTL_ENDPOINTS`` names only this member, which ``snapshot save`` requires."""
    own = config.advertise_client_urls[:1]
    profile = client_variables(own, host.directory, "root")
    profile["ZETCD_ENDPOINTS"] = ",".join(dict.fromkeys([*own, *secret.endpoints]))
    profile[URL_VARIABLE] = secret.archive.url
    profile[KEY_FILE_VARIABLE] = config.encryption_key_file
    host.write(host.directory / "root.env", environment_text(profile), FileMode.ADMINISTRATOR)


def key_to_certify(path: Path, issuer: CertificatePair) -> authority.PrivateKey:
    """Return the key of the certificate at ``path`` if ``issuer`` has already certified it, or else a new key."""
    key_file = path.with_suffix(".key")
    if exists(key_file):
        key = _read_key(key_file)
        # An interrupted `Host.write_pair` leaves the certificate in the key file.
        for each in _certificates(path) + _certificates(key_file):
            with suppress(ValueError, InvalidSignature):
                each.verify_directly_issued_by(issuer.certificate)
                if each.public_key() == key.public_key():
                    return key
    return authority.new_key()


def _read_key(path: Path) -> authority.PrivateKey:
    try:
        return authority.load_key(path.read_bytes())
    except ValueError:
        raise SetupError(
            f"{path} does not contain a valid private key; move the file aside so that a new key can be generated"
        ) from None


def client_variables(endpoints: Iterable[str], directory: Path, name: str) -> dict[str, str]:
    """Return environment variables that make etcdctl and zetcdctl use the certificate called ``name``."""
    return {
        "ETCDCTL_ENDPOINTS": ",".join(endpoints),
        "ETCDCTL_CACERT": str(directory / "ca.crt"),
        "ETCDCTL_CERT": str(directory / f"{name}.crt"),
        "ETCDCTL_KEY": str(directory / f"{name}.key"),
    }


def environment_text(variables: dict[str, str]) -> str:
    """Format variables as an environment file that both a shell and systemd can read."""
    escapes = {ord(each): f"\\{each}" for each in '\\"$`'}
    return "".join(f'{name}="{value.translate(escapes)}"\n' for name, value in variables.items())


def _own_names() -> set[str]:
    """Return the machine's host name, which other machines may resolve even if this one maps it to 127.0.1.1."""
    name = socket.gethostname().lower()
    is_valid = re.fullmatch(r"[a-z0-9-]+(\.[a-z0-9-]+)*", name)
    return {name, name.partition(".")[0]} if is_valid else set()


def _hosts(urls: Iterable[str]) -> set[str]:
    return {host for url in urls if (host := urlsplit(url).hostname)}


def _certificates(path: Path) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(path.read_bytes())
    except FileNotFoundError, ValueError:
        return []


def _is_issued_by_cluster(certificate: x509.Certificate, secret: ClusterSecret) -> bool:
    return common_name_of(certificate.issuer).startswith(secret.label)


def _is_outdated(present: x509.Certificate, fresh: x509.Certificate, now: float) -> bool:
    begins, due = present.not_valid_before_utc, authority.expiry(present) - _RENEW_SECONDS
    # Comparing the extensions detects any change to the key, the issuing CA or the hosts.
    is_same = present.subject == fresh.subject and [*present.extensions] == [*fresh.extensions]
    return not (is_same and begins.timestamp() <= now < due)


def _trust(path: Path, secret: ClusterSecret, ours: Iterable[Authority]) -> str:
    added = (
        certificate_pem(each)
        for each in _certificates(path)
        if not _is_issued_by_cluster(each, secret)
    )
    return "".join(each.certificate for each in ours) + b"".join(added).decode()


def _disk_keys(path: Path, secret: ClusterSecret) -> str:
    """Return the contents of the disk key file, with any missing keys prepended.

    Keys are never removed, because existing data may still be encrypted with them.
    """
    present = plain_text(path.read_bytes(), path) if exists(path) else ""
    return "".join(f"{each}\n" for each in secret.disk_keys if each not in present) + present
