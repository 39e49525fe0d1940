"""Builds TLS contexts from certificate files, decides who may connect, and detects changes to the files.

Connections are accepted under the same rules as in etcd. If a CA file is configured or client certificates are
required, every client must present a certificate. The certificate must have a valid chain and must not be revoked. If
allowed names are configured, it must also match one of them. Unlike etcd, a listener never trusts the system's CAs.

Invariants
    - A context is never partially loaded. If the new files are inconsistent with each other, the old context remains in
      use.
    - Session tickets are disabled and every connection performs a full handshake, so a client whose certificate has
      been revoked cannot resume a session.
"""

from __future__ import annotations

import ipaddress
import ssl
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NoReturn, cast

from zetcd.common.client_tls import trust_system_authorities
from zetcd.common.go_tls import accept_like_go, key_usage_refusal, trust_authorities
from zetcd.config import Config, TransportSecurity
from zetcd.config.cipher_suites import openssl_ciphers
from zetcd.config.rules import format_value
from zetcd.errors import ConfigError, Problem
from zetcd.runtime.processes.shortage import is_shortage, log_shortage
from zetcd.runtime.tls.handshakes import Handshake, failure_of
from zetcd.runtime.tls.removed_authorities import Authorities, read_authorities
from zetcd.runtime.tls.revocation_lists import Revocations, read_revocations
from zetcd.runtime.tls.unusable_files import UnusableFile, file_errors

_VERSIONS: Final = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}
#: ALPN protocols, in order of preference. HTTP/2 comes first because some gRPC clients offer both, and non-gRPC
#: requests can be served over HTTP/2 as well.
CLIENT_PROTOCOLS: Final = ("h2", "http/1.1")
#: ALPN protocols for listeners that do not serve gRPC.
HTTP_PROTOCOLS: Final = ("http/1.1",)

#: A decoded certificate in the format returned by the `ssl` module.
PeerCertificate = dict[str, object]
#: A file's ctime, size and inode. The ctime also reflects chmod and chown.
_FileVersion = tuple[int, int, int]


@dataclass(frozen=True, slots=True)
class CertificatePolicy:
    """The requirements that a client certificate must meet in addition to having a valid chain."""

    is_certificate_needed: bool
    allowed_cn: tuple[str, ...]
    allowed_hostname: tuple[str, ...]
    revocations: Revocations
    authorities: Authorities = field(default_factory=Authorities)

    def refusal_of(self, connection: ssl.SSLObject) -> str:
        """Return the reason for rejecting a connection, or an empty string if it is accepted."""
        failure = failure_of(connection)
        if failure:
            return failure
        try:
            return self._refusal_of_chain(connection)
        except (ValueError, ssl.SSLError) as error:
            return f"tls: failed to parse certificate: {error}"

    def is_revoked(self, connection: ssl.SSLObject) -> bool:
        """Return whether the peer sent a certificate that has been revoked, has lost its CA, or cannot be checked."""
        if self.authorities.has_removed(connection):
            return True
        if self.revocations.refuses_all:
            return connection.getpeercert(binary_form=True) is not None
        revoked = self.revocations.serials
        try:
            return bool(revoked and revoked & presented_serials(connection))
        except ValueError, ssl.SSLError:
            return True

    def _refusal_of_chain(self, connection: ssl.SSLObject) -> str:
        certificate = cast(PeerCertificate | None, connection.getpeercert())
        if certificate:
            if self.revocations.refuses_all:
                return "client-crl-file is damaged, so any certificate may be revoked; replace the file"
            if self.is_revoked(connection):
                return "the client certificate or a CA certificate in its chain has been revoked or removed"
            misuse = key_usage_refusal(connection)
            if misuse:
                return misuse
        return self.refusal(certificate)

    def refusal(self, certificate: PeerCertificate | None) -> str:
        """Return the reason for rejecting a certificate, or an empty string if it is accepted."""
        if not certificate:
            return "no certificate" if self.is_certificate_needed else ""
        if int(str(certificate.get("serialNumber", "0")), 16) in self.revocations.serials:
            return "the certificate has been revoked"
        names = _common_names(certificate)
        if self.allowed_cn and not set(names) & set(self.allowed_cn):
            return f"client certificate authentication failed: common name {names} is not allowed"
        if self.allowed_hostname and not any(
            is_for_host(certificate, host) for host in self.allowed_hostname
        ):
            return "client certificate authentication failed: the certificate is not valid for any allowed host name"
        return ""


@dataclass(frozen=True, slots=True)
class ServerSide:
    """A listener's TLS context and its rules for accepting client certificates."""

    context: ssl.SSLContext
    policy: CertificatePolicy


def server_side(
    config: Config,
    security: TransportSecurity,
    protocols: Iterable[str] = CLIENT_PROTOCOLS,
    earlier: CertificatePolicy | None = None,
) -> ServerSide:
    """Return the TLS context and admission rules for a listener. On a reload, pass the ``earlier`` rules.

    Raises:
        OSError: a file is unreadable or invalid (`UnusableFile`), or OpenSSL rejected the configuration
            (`ssl.SSLError`).
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _set_up(context, config)
    with file_errors(security, "cert_file", "key_file"):
        context.load_cert_chain(security.cert_file, security.key_file, password=_no_password)
    context.set_alpn_protocols(list(protocols))
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION | ssl.OP_CIPHER_SERVER_PREFERENCE
    context.num_tickets = 0
    # `Handshake` ensures that a rejected client receives the TLS alert and that its address can be logged.
    context.sslobject_class = Handshake
    admission = certificate_policy(security, earlier)
    if admission.is_certificate_needed:
        context.verify_mode = ssl.CERT_REQUIRED
        if security.trusted_ca_file:
            _trust(context, security)
    return ServerSide(context, admission)


def certificate_policy(
    security: TransportSecurity, earlier: CertificatePolicy | None = None
) -> CertificatePolicy:
    """Return the rules for accepting client certificates. Raise the same errors as `server_side`."""
    with file_errors(security, "client_crl_file"):
        revocations = read_revocations(security.client_crl_file)
    with file_errors(security, "trusted_ca_file"):
        authorities = read_authorities(security.trusted_ca_file)
    if earlier is not None:
        revocations = revocations.after(earlier.revocations)
        authorities = authorities.after(earlier.authorities)
    return CertificatePolicy(
        security.requires_certificates,
        security.allowed_cn,
        security.allowed_hostname,
        revocations,
        authorities,
    )


def client_side(
    config: Config, security: TransportSecurity, protocols: Iterable[str] = ()
) -> ssl.SSLContext:
    """Return the TLS context for connecting to other members. Raise the same errors as `server_side`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    _set_up(context, config)
    # As in etcd, a certificate with no subject alternative names does not match any host.
    context.hostname_checks_common_name = False
    certificate = "client_cert_file" if security.client_cert_file else "cert_file"
    key = "client_key_file" if security.client_key_file else "key_file"
    if getattr(security, certificate):
        with file_errors(security, certificate, key):
            context.load_cert_chain(
                getattr(security, certificate), getattr(security, key), password=_no_password
            )
    context.set_alpn_protocols(list(protocols))
    if security.trusted_ca_file:
        _trust(context, security)
    elif security.auto_tls:
        # As in etcd, the members' self-signed certificates are not verified.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    else:
        trust_system_authorities(context)
    return context


def _trust(context: ssl.SSLContext, security: TransportSecurity) -> None:
    with file_errors(security, "trusted_ca_file"):
        trust_authorities(context, security.trusted_ca_file)


def _set_up(context: ssl.SSLContext, config: Config) -> None:
    accept_like_go(context, openssl_ciphers(config.cipher_suites))
    context.minimum_version = _VERSIONS[config.tls_min_version]
    if config.tls_max_version:
        context.maximum_version = _VERSIONS[config.tls_max_version]


def _no_password() -> NoReturn:
    """Reject a password-protected key instead of letting OpenSSL prompt for the password on the terminal."""
    raise OSError("the private key is password-protected")


# --- certificate names --------------------------------------------------------------------------


def _common_names(certificate: PeerCertificate) -> tuple[str, ...]:
    subject = certificate.get("subject", ())
    assert isinstance(subject, tuple)
    return tuple(value for part in subject for key, value in part if key == "commonName")


def common_name(certificate: PeerCertificate) -> str:
    """Return a certificate's common name, or an empty string if it does not have exactly one."""
    names = _common_names(certificate)
    return names[0] if len(names) == 1 else ""


def alternative_names(certificate: PeerCertificate, kind: str) -> tuple[str, ...]:
    """Return a certificate's subject alternative names of the given type, such as ``DNS`` or ``IP Address``."""
    names = certificate.get("subjectAltName", ())
    assert isinstance(names, tuple)
    return tuple(name.strip() for each, name in names if each == kind)


def is_for_host(certificate: PeerCertificate, host: str) -> bool:
    """Return whether any of a certificate's subject alternative names matches ``host``."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return any(_matches(name, host) for name in alternative_names(certificate, "DNS"))
    return any(_is_address(name, address) for name in alternative_names(certificate, "IP Address"))


def _is_address(name: str, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    try:
        return ipaddress.ip_address(name) == address
    except ValueError:
        # `ssl` returns "<invalid>" for an address whose length is wrong for both IPv4 and IPv6.
        return False


def _matches(pattern: str, host: str) -> bool:
    """Return whether a host name matches a pattern. A wildcard matches the entire leftmost label."""
    pattern, host = pattern.lower().rstrip("."), host.lower().rstrip(".")
    if not pattern.startswith("*."):
        return pattern == host
    first, dot, rest = host.partition(".")
    return bool(first and dot) and rest == pattern[2:]


# --- file change detection ----------------------------------------------------------------------


@dataclass(slots=True)
class WatchedFiles:
    """Detects when files are rewritten or replaced, as happens when certificates are renewed."""

    paths: tuple[str, ...]
    _versions: tuple[_FileVersion | None, ...] = field(init=False)

    def __post_init__(self) -> None:
        """Record the current state of the files."""
        self._versions = self._stat_files()

    def have_changed(self) -> bool:
        """Return whether any file has changed since the last call."""
        versions = self._stat_files()
        if versions == self._versions:
            return False
        self._versions = versions
        return True

    def retry_after(self, error: Exception) -> bool:
        """Return whether a shortage kept the files from being read. If so, they count as changed again."""
        if not is_shortage(error):
            return False
        log_shortage("reloading keys", error)
        self._versions = ()
        return True

    def _stat_files(self) -> tuple[_FileVersion | None, ...]:
        return tuple(map(_version_of, self.paths))


def _version_of(path: str) -> _FileVersion | None:
    try:
        found = Path(path).stat()
    except OSError:
        return None
    return found.st_ctime_ns, found.st_size, found.st_ino


def files_of(security: TransportSecurity) -> tuple[str, ...]:
    """Return the paths of all files referenced by a TLS configuration section."""
    return tuple(
        filter(
            None,
            (
                security.cert_file,
                security.key_file,
                security.client_cert_file,
                security.client_key_file,
                security.trusted_ca_file,
                security.client_crl_file,
            ),
        )
    )


def check_files(
    config: Config, security: TransportSecurity, section: str, *, connects: bool = False
) -> None:
    """Validate the files in a TLS configuration section before the node starts.

    Args:
        config: the node's configuration.
        security: the TLS section to validate.
        section: the section's name, for use in error messages.
        connects: whether the files are also used for outgoing connections.

    Raises:
        ConfigError: a file is unreadable or invalid. The message identifies the setting, the file and the problem.
    """
    try:
        if security.cert_file:
            server_side(config, security)
        if connects:
            client_side(config, security)
            certificate_policy(security)
    except UnusableFile as error:
        key = f"{section}.{error.key}"
        problem = Problem(key, format_value(error.path), error.why, error.mend)
        raise ConfigError(problems=[problem]) from error
    except OSError as error:
        names = ", ".join(files_of(security))
        problem = Problem(section, names, f"cannot be used: {error}", "fix or replace the files")
        raise ConfigError(problems=[problem]) from error


def presented_serials(connection: ssl.SSLObject) -> frozenset[int]:
    """Return the serial numbers of all certificates presented by the peer.

    The certificates are parsed by OpenSSL, which has already verified them. A stricter parser would reject some
    certificates that Go accepts.

    Raises:
        ValueError, ssl.SSLError: a certificate cannot be decoded.
    """
    chain = connection._sslobj.get_unverified_chain() or ()  # type: ignore[attr-defined]
    return frozenset(int(each.get_info()["serialNumber"], 16) for each in chain)
