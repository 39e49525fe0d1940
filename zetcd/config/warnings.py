"""Warns about settings that are valid but probably unintended. Reads no files."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import fields
from pathlib import Path
from typing import Final

from zetcd.config.auth_token import parse_auth_token
from zetcd.config.cipher_suites import OBSOLETE_NAMES, openssl_ciphers
from zetcd.config.cross_checks import seconds_advice
from zetcd.config.pasted import pasted_character
from zetcd.config.rules import BYTES, Section, format_value, key_of, unit_of
from zetcd.config.sections import KIB, MIB
from zetcd.config.tree import SECTIONS, Config
from zetcd.config.urls import (
    CLIENT_SCHEMES,
    PEER_SCHEMES,
    HostPort,
    is_secure,
    is_unix_socket,
    parse_initial_cluster,
    parse_url,
)
from zetcd.errors import Problem

#: Recommended maximum request size, as in etcd. Larger requests delay heartbeats.
_REQUEST_BYTES_RECOMMENDED: Final = 10 * MIB
_ELECTION_MS_IMPLAUSIBLE: Final = 50
_ADVERTISED: Final = (
    ("initial_advertise_peer_urls", PEER_SCHEMES, "other members"),
    ("advertise_client_urls", CLIENT_SCHEMES, "clients on other machines"),
    ("advertise_native_client_urls", ("tcp",), "clients on other machines"),
)
#: Tuples of (advertise URL setting, listen URL setting, allowed schemes, description of who connects).
_PAIRS: Final = (
    ("initial-advertise-peer-urls", "listen-peer-urls", PEER_SCHEMES, "the other members"),
    ("advertise-client-urls", "listen-client-urls", CLIENT_SCHEMES, "clients"),
    ("advertise-native-client-urls", "listen-native-client-urls", ("tcp",), "native clients"),
)
#: The endings of the keys whose values are paths.
_PATH_KEYS: Final = ("-dir", "file", "log-outputs", "store-location")
#: The parts of a path that a shell would have replaced: a home directory or a variable.
_SHELL_SYNTAX: Final = re.compile(r"(?<=/)~[^/]*|\$[{(]?[A-Za-z_]\w*[})]?")


def config_warnings(config: Config) -> Iterator[Problem]:
    """Yield any warnings for a configuration that has passed validation."""
    for attribute, schemes, who in _ADVERTISED:
        for url in getattr(config, attribute):
            if not is_unix_socket(url) and parse_url(url, schemes).is_any_host:
                yield Problem(
                    key_of(attribute),
                    format_value(url),
                    f"is a wildcard address, so {who} cannot connect to it",
                    "specify one of this machine's addresses",
                )
    yield from unreachable_url_warnings(config)
    if config.max_request_bytes > _REQUEST_BYTES_RECOMMENDED:
        yield Problem(
            "max-request-bytes",
            str(config.max_request_bytes),
            "large requests delay heartbeats and may trigger elections",
            f"the recommended maximum is {_REQUEST_BYTES_RECOMMENDED}",
        )
    if config.election_timeout <= _ELECTION_MS_IMPLAUSIBLE:
        why = "is in milliseconds, so a short delay causes an election"
        yield Problem("election-timeout", str(config.election_timeout), why, seconds_advice(config))
    yield from _repeated_names(config)
    yield from _pasted_characters(config)
    yield from _unexpanded_paths(config)
    yield from _tiny_sizes(config)
    yield from _slowed_disk(config)
    yield from _cipher_suites(config)
    yield from _no_authority(config)
    tokens = parse_auth_token(config.auth_token)
    for name in tokens.unknown if tokens else ():
        yield Problem(
            "auth-token", name, "is not a recognized token option and will be ignored", "remove it"
        )


def _settings(config: Config) -> Iterator[tuple[str, object, str]]:
    """Yield the key, value and unit of every setting, with one item for each element of a list."""
    sections: dict[str, Section] = {"": config}
    sections |= {f"{name}.": getattr(config, name) for name in SECTIONS}
    for prefix, section in sections.items():
        for declared in fields(section):
            if "rule" in declared.metadata:
                value = getattr(section, declared.name)
                for each in value if isinstance(value, tuple) else (value,):
                    yield key_of(prefix + declared.name), each, unit_of(declared)


def _repeated_names(config: Config) -> Iterator[Problem]:
    """Point out the other members that have several URLs. This member's own are confirmed by what it advertises."""
    members = parse_initial_cluster(config.initial_cluster)
    for name, urls in members.items():
        if name != config.name and len(urls) > len(config.initial_advertise_peer_urls):
            yield Problem(
                "initial-cluster",
                format_value(config.initial_cluster),
                f"lists {format_value(name)} {len(urls)} times, which makes one member with {len(urls)} URLs, in a "
                f"cluster of {len(members)}",
                "if these are different members, give each its own name",
            )


def _pasted_characters(config: Config) -> Iterator[Problem]:
    for key, value, _ in _settings(config):
        # As for `_unexpanded_paths`, one warning covers the data directory and the paths inside it.
        if pasted := pasted_character(str(value).removeprefix(f"{config.data_dir}/")):
            why = f"contains the character {pasted[0]}"
            yield Problem(key, format_value(value), why, f"unless that is intended, {pasted[1]}")


def _unexpanded_paths(config: Config) -> Iterator[Problem]:
    """Warn about ``~`` and ``$NAME`` in paths. Expanding them would start an existing member without its data."""
    for key, value, _ in _settings(config):
        if not key.endswith(_PATH_KEYS):
            continue
        # The warning about the data directory also covers the paths inside it.
        found = _SHELL_SYNTAX.search("/" + str(value).removeprefix(f"{config.data_dir}/"))
        if found:
            yield Problem(
                key,
                format_value(value),
                f'"{found[0]}" is not expanded, so the path is {Path(str(value)).absolute()}',
                "write the full path that you meant, and move any existing files there while the member is stopped",
            )


def _tiny_sizes(config: Config) -> Iterator[Problem]:
    for key, value, unit in _settings(config):
        plausible = MIB if key == "quota-backend-bytes" else KIB
        if unit == BYTES and isinstance(value, int) and 0 < value < plausible:
            yield Problem(
                key,
                str(value),
                f"is only {value} bytes",
                'if you meant more, write the size with a unit, such as "64MiB" or "8GiB"',
            )


def _cipher_suites(config: Config) -> Iterator[Problem]:
    for name in config.cipher_suites:
        if name in OBSOLETE_NAMES:
            yield Problem("cipher-suites", name, "is obsolete and will be ignored", "remove it")
    if config.cipher_suites and not openssl_ciphers(config.cipher_suites):
        yield Problem(
            "cipher-suites",
            format_value(config.cipher_suites),
            "contains no usable TLS 1.2 cipher suites, so the defaults will be used",
            'add a TLS 1.2 cipher suite, or replace this setting with tls-min-version = "TLS1.3"',
        )


def _no_authority(config: Config) -> Iterator[Problem]:
    security = config.client_transport_security
    if security.auto_tls and security.client_cert_auth and not security.trusted_ca_file:
        yield Problem(
            "client-transport-security.client-cert-auth",
            "true",
            "admits no certificate, because auto-tls has no authority",
            "remove it, or set trusted-ca-file",
        )


def _slowed_disk(config: Config) -> Iterator[Problem]:
    for attribute in ("test_fdatasync_delay_ms", "test_fdatasync_delay_file"):
        if value := getattr(config.wal, attribute):
            yield Problem(
                f"wal.{key_of(attribute)}",
                format_value(value),
                "delays every write and is intended only for simulating slow disks in tests",
                "remove it",
            )


def unreachable_url_warnings(config: Config) -> Iterator[Problem]:
    """Yield a problem for each URL list that other machines cannot reach.

    A problem is reported if the member advertises an external address but only listens on loopback addresses.

    A mismatch usually means that a setting is missing. It is not treated as an error because a proxy or tunnel may be
    forwarding the connections.

    Args:
        config: a complete and valid configuration.
    """
    for told, listening, schemes, whom in _PAIRS:
        urls: tuple[str, ...] = getattr(config, told.replace("-", "_"))
        own = _addresses(getattr(config, listening.replace("-", "_")), schemes)
        remote = [
            each
            for each in _addresses(urls, schemes)
            if not each.is_loopback and not each.is_any_host
        ]
        if remote and own and all(each.is_loopback for each in own):
            has_tls = any(map(is_secure, (*urls, *getattr(config, listening.replace("-", "_")))))
            scheme = "https" if has_tls else urls[0].partition("://")[0]
            yield Problem(
                listening,
                ", ".join(getattr(config, listening.replace("-", "_"))),
                f"is only reachable from this machine, but {told} directs {whom} to {remote[0].host}",
                f'set {listening} = ["{scheme}://0.0.0.0:{remote[0].port}"], unless a proxy or tunnel forwards '
                "the connections",
            )


def forwarded_peer_ports(config: Config) -> Iterator[Problem]:
    """Point out an advertised peer port without a listener. It is right behind NAT, so a start does not log it."""
    ports = {each.port for each in _addresses(config.listen_peer_urls, PEER_SCHEMES)}
    for each in _addresses(config.initial_advertise_peer_urls, PEER_SCHEMES):
        if ports and each.port not in ports:
            yield Problem(
                "listen-peer-urls",
                ", ".join(config.listen_peer_urls),
                f"has no port {each.port}, to which initial-advertise-peer-urls directs the other members",
                "use the same port in both, unless NAT or a proxy forwards the connections",
            )


def _addresses(urls: Sequence[str], schemes: tuple[str, ...]) -> list[HostPort]:
    return [parse_url(url, schemes) for url in urls if not is_unix_socket(url)]
