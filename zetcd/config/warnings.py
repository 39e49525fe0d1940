"""Warns about settings that are valid but probably unintended. Performs no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.config.auth_token import parse_auth_token
from zetcd.config.cipher_suites import OBSOLETE_NAMES, openssl_ciphers
from zetcd.config.rules import format_value, key_of
from zetcd.config.sections import MIB
from zetcd.config.tree import Config
from zetcd.config.urls import CLIENT_SCHEMES, PEER_SCHEMES, HostPort, is_unix_socket, parse_url
from zetcd.errors import Problem

#: Recommended maximum request size, as in etcd. Larger requests delay heartbeats.
_REQUEST_BYTES_RECOMMENDED: Final = 10 * MIB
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
    yield from _slowed_disk(config)
    yield from _cipher_suites(config)
    tokens = parse_auth_token(config.auth_token)
    for name in tokens.unknown if tokens else ():
        yield Problem(
            "auth-token", name, "is not a recognized token option and will be ignored", "remove it"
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
            scheme = urls[0].partition("://")[0]
            yield Problem(
                listening,
                ", ".join(getattr(config, listening.replace("-", "_"))),
                f"is only reachable from this machine, but {told} directs {whom} to {remote[0].host}",
                f'set {listening} = ["{scheme}://0.0.0.0:{remote[0].port}"], unless a proxy or tunnel forwards '
                "the connections",
            )


def _addresses(urls: Sequence[str], schemes: tuple[str, ...]) -> list[HostPort]:
    return [parse_url(url, schemes) for url in urls if not is_unix_socket(url)]
