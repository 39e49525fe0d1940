"""Keeps defaults from admitting the callers that a configuration's TLS sections are meant to keep out.

A setting that the user wrote is taken as meant, so some rules need the keys that were written, and not only values.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from zetcd.config.rules import format_value
from zetcd.config.sections import TransportSecurity
from zetcd.config.tree import Config
from zetcd.config.urls import is_secure, is_unix_socket
from zetcd.errors import Problem

#: Each of these settings shows that the user wants the native port, and so does ``gateway.native-processes``.
_NATIVE_KEYS: Final = (
    "listen-native-client-urls",
    "advertise-native-client-urls",
    "native-key-file",
    "native-client-keys-file",
    "allow-clear-native-clients",
)
#: How to keep callers without a certificate away from the native port.
NATIVE_PORT_ADVICE: Final = (
    "close the port with native-processes = 0 in [gateway], or run 'zetcd keys NAME' and set native-key-file and "
    "native-client-keys-file"
)


class _Side(NamedTuple):
    """The settings for either clients or peers."""

    section: str
    security: TransportSecurity
    #: The main listen setting, which has a default without TLS, and its value.
    key: str
    urls: tuple[str, ...]
    has_tls: bool
    #: What etcd's flags for this side begin with.
    flag: str


def _sides(config: Config) -> Iterator[_Side]:
    if config.gateway.etcd_processes:
        yield _Side(
            "client-transport-security",
            config.client_transport_security,
            "listen-client-urls",
            config.listen_client_urls,
            any(map(is_secure, (*config.etcd_api_urls(), *config.listen_metrics_urls))),
            "--",
        )
    yield _Side(
        "peer-transport-security",
        config.peer_transport_security,
        "listen-peer-urls",
        config.listen_peer_urls,
        any(map(is_secure, config.listen_peer_urls)),
        "--peer-",
    )


def with_native_port_closed(config: Config, written: Mapping[str, object]) -> Config:
    """Close the native port, which checks no certificates, if clients need one and ``written`` ignores that port."""
    gateway = written.get("gateway")
    is_wanted = any(written.get(key) for key in _NATIVE_KEYS) or (
        isinstance(gateway, Mapping) and "native-processes" in gateway
    )
    if is_wanted or not (config.gateway.etcd_processes and config.requires_client_certificates()):
        return config
    return replace(config, gateway=replace(config.gateway, native_processes=0))


def check_default_urls(config: Config, written: Mapping[str, object]) -> Iterator[Problem]:
    """Yield a problem if certificates are required, but the URL to listen on is the default, which has no TLS."""
    for side in _sides(config):
        if side.security.requires_certificates and side.key not in written:
            url = side.urls[0]
            secure = f"https://{url.partition('://')[2]}"
            yield Problem(
                side.key,
                format_value(url),
                f"is the default, which has no TLS and admits anybody, although [{side.section}] requires "
                "certificates",
                f'set {side.key} = ["{secure}"] (--{side.key}={secure} for zetcd etcd), or set it to "{url}" to '
                "keep admitting anybody there",
            )


def check_authorities(config: Config) -> Iterator[Problem]:
    """Yield a problem if a TLS listener is told to check certificates, but not whose certificates to trust."""
    for side in _sides(config):
        security = side.security
        is_self_signed = security.auto_tls and not security.cert_file
        if not side.has_tls or security.trusted_ca_file or is_self_signed:
            continue
        checks = {
            "client-cert-auth": security.client_cert_auth,
            "allowed-cn": security.allowed_cn,
            "allowed-hostname": security.allowed_hostname,
            "client-crl-file": security.client_crl_file,
        }
        if name := next((name for name, value in checks.items() if value), ""):
            yield Problem(
                f"{side.section}.{name}",
                format_value(checks[name]),
                "keeps nobody out without trusted-ca-file",
                f'set trusted-ca-file = "/path/to/ca.crt" in [{side.section}] ({side.flag}trusted-ca-file for '
                "zetcd etcd) to name the authority that issues the certificates",
            )


def check_self_signed_peers(config: Config) -> Iterator[Problem]:
    """Yield a problem if members are told to check each other's certificates, although each signs its own."""
    security = config.peer_transport_security
    if (
        not security.auto_tls
        or security.cert_file
        or not any(map(is_secure, config.listen_peer_urls))
    ):
        return
    checks = {
        "client-cert-auth": security.client_cert_auth,
        "trusted-ca-file": security.trusted_ca_file,
    }
    for name, value in checks.items():
        if value:
            yield Problem(
                f"peer-transport-security.{name}",
                format_value(value),
                "makes the members reject each other, because with auto-tls no authority signs their certificates",
                f"remove it (--peer-{name} for zetcd etcd) to encrypt without checking peers, as etcd does with "
                "these settings. To check peers, set cert-file, key-file and trusted-ca-file instead of auto-tls",
            )


def unchecked_listeners(config: Config) -> Iterator[Problem]:
    """Yield a warning if certificates are required, but no URL has TLS, or the native port is open without keys."""
    native = [each for each in config.listen_native_client_urls if not is_unix_socket(each)]
    is_open = native and config.gateway.native_processes and not config.native_key_file
    if is_open and config.requires_client_certificates():
        why = "admits callers without the certificate that clients of the etcd API need"
        yield Problem("listen-native-client-urls", format_value(native[0]), why, NATIVE_PORT_ADVICE)
    for side in _sides(config):
        urls = config.etcd_api_urls() if side.key == "listen-client-urls" else side.urls
        if side.security.requires_certificates and not any(map(is_secure, urls)):
            name = "client-cert-auth" if side.security.client_cert_auth else "trusted-ca-file"
            yield Problem(
                side.key,
                format_value(side.urls),
                f"has no TLS, so no certificate is checked there, although {side.section}.{name} is set",
                "use https to require certificates",
            )
