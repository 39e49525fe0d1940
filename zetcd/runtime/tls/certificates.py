"""Validates a node's certificates before startup, and generates self-signed ones if auto-TLS is enabled."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import structlog

from zetcd.config import Config, TransportSecurity
from zetcd.config.rules import format_value, key_of
from zetcd.config.urls import is_secure, is_unix_socket
from zetcd.errors import ConfigError, Problem
from zetcd.runtime.tls.certificate_files import warn_of_weak_keys
from zetcd.runtime.tls.contexts import check_files, files_of
from zetcd.runtime.tls.revocation_lists import read_revocations

#: The message that etcd logs when it ignores auto-TLS because certificates are configured.
_IGNORED: Final = "ignoring {} auto TLS since certs given"
#: The settings that name files, grouped as they are loaded.
_FILES: Final = (
    ("cert_file", "key_file"),
    ("client_cert_file", "client_key_file"),
    ("trusted_ca_file",),
    ("client_crl_file",),
)


def with_certificates(config: Config) -> Config:
    """Check all certificates, generate self-signed ones where needed, and return the updated configuration.

    Raises:
        ConfigError: a TLS file is unreadable or invalid.
    """
    for each in check_revocation_lists(config):
        structlog.get_logger().warning(str(each))
    return _with_peer_certificates(_with_client_certificates(config))


def check_revocation_lists(config: Config) -> list[Problem]:
    """Return a warning if the clients' revocation list is damaged. A member can still vote with it.

    Raises:
        ConfigError: the peers' list is damaged.
    """
    if problems := _damage("peer", config.peer_transport_security):
        raise ConfigError(problems=problems)
    return _damage("client", config.client_transport_security)


def check_local_files(config: Config) -> list[Problem]:
    """Check the TLS files that a start would load, and return a warning for each that is absent or forbidden.

    Such a file may belong to another machine or user.

    Raises:
        ConfigError: a file is invalid.
    """
    sections: dict[str, TransportSecurity] = {}
    if any(map(is_secure, (*config.etcd_api_urls(), *config.listen_metrics_urls))):
        # Only peers make outgoing connections.
        sections["client-transport-security"] = replace(
            config.client_transport_security, client_cert_file="", client_key_file=""
        )
    if config.has_peer_tls():
        sections["peer-transport-security"] = config.peer_transport_security
    warnings: list[Problem] = []
    for section, security in sections.items():
        local = security
        for names in _FILES:
            if absent := list(_absent(section, security, names)):
                warnings += absent
                local = replace(local, **dict.fromkeys(names, ""))  # type: ignore[arg-type]
        check_files(config, local, section, connects=True)
    return warnings


def _absent(section: str, security: TransportSecurity, names: Sequence[str]) -> Iterator[Problem]:
    for name in names:
        path = getattr(security, name)
        if path and not os.access(path, os.R_OK):
            yield Problem(
                f"{section}.{key_of(name)}",
                format_value(path),
                "is absent or unreadable here, and the member cannot start without it",
                "make sure that the member can read it on its own machine",
            )


def _damage(whose: str, security: TransportSecurity) -> list[Problem]:
    path = security.client_crl_file
    # An unreadable file is reported by `check_files`, if a listener uses it.
    with suppress(OSError):
        if read_revocations(path).is_damaged:
            key = f"{whose}-transport-security.client-crl-file"
            why = (
                f"has a damaged revocation list or none, so no {whose} certificate can be accepted"
            )
            mend = "replace the file with an intact copy, or remove the setting to revoke nothing"
            return [Problem(key, format_value(path), why, mend)]
    return []


def _with_client_certificates(config: Config) -> Config:
    security = config.client_transport_security
    urls = (*config.etcd_api_urls(), *config.listen_metrics_urls)
    secure = list(filter(is_secure, urls))
    log = structlog.get_logger()
    # Do not warn about the metrics URLs, since they expose no key-value data. Health probes and Prometheus usually have
    # no client certificate.
    clear = [each for each in urls if each not in (*secure, *config.listen_metrics_urls)]
    if security.cert_file and clear:
        log.warning("certificates are not used for client URLs without TLS", urls=clear)
    _warn_of_unchecked(security, "client-cert-auth", clear)
    if not secure:
        return config
    if security.auto_tls and security.cert_file:
        log.warning(_IGNORED.format("client"))
    elif security.auto_tls:
        security = _self_signed(config, security, "client", secure)
        log.warning("clients cannot verify this member: its certificate is self-signed")
        config = replace(config, client_transport_security=security)
    check_files(config, security, "client-transport-security")
    warn_of_weak_keys(security)
    return config


def _warn_of_unchecked(security: TransportSecurity, flag: str, urls: Sequence[str]) -> None:
    """Warn that client certificate authentication (``flag``) has no effect on URLs without TLS.

    The warning is skipped if a certificate is configured, because a separate warning covers that case.
    """
    for url in urls:
        if security.client_cert_auth and not security.cert_file and not is_secure(url):
            structlog.get_logger().warning(
                "ignoring client cert auth for this URL, which has no TLS", setting=flag, url=url
            )


def _with_peer_certificates(config: Config) -> Config:
    _warn_of_unchecked(
        config.peer_transport_security, "peer-client-cert-auth", config.listen_peer_urls
    )
    if not config.has_peer_tls():
        return config
    security, log = config.peer_transport_security, structlog.get_logger()
    secure = list(filter(is_secure, config.listen_peer_urls))
    if security.auto_tls and security.cert_file:
        log.warning(_IGNORED.format("peer"))
        # Disable auto-TLS, since explicitly configured certificates can be verified.
        security = replace(security, auto_tls=False)
    elif security.auto_tls and secure:
        security = _self_signed(config, security, "peer", secure)
        log.warning("members cannot verify each other: their certificates are self-signed")
    for url in config.listen_peer_urls:
        if security.cert_file and not is_secure(url):
            log.warning(
                "scheme is HTTP while key and cert files are present; ignoring key and cert files",
                peer_url=url,
            )
    config = replace(config, peer_transport_security=security)
    check_files(config, security, "peer-transport-security", connects=True)
    warn_of_weak_keys(security)
    log.info(
        "starting with peer TLS",
        files=files_of(security),
        client_cert_auth=security.client_cert_auth,
    )
    return config


def _self_signed(
    config: Config, security: TransportSecurity, whose: str, urls: Sequence[str]
) -> TransportSecurity:
    from zetcd.runtime.tls.self_signed import self_signed  # noqa: PLC0415 - loads cryptography

    hosts = [urlsplit(url).hostname or "localhost" for url in urls if not is_unix_socket(url)]
    directory = Path(config.data_dir) / "fixtures" / whose
    certificate, key = self_signed(
        directory, hosts or ["localhost"], config.self_signed_cert_validity
    )
    return replace(security, cert_file=str(certificate), key_file=str(key))
