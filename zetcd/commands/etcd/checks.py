"""Rejects conflicting flags with the same messages and in the same order as etcd. Performs no I/O."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.commands.etcd.values import PEER_SCHEMES, Value, check_url
from zetcd.config.urls import is_secure, is_unix_socket, may_resolve_equal, parse_initial_cluster

_ELECTION_MS_MAX: Final = 50_000
_TLS_VERSIONS: Final = ("", "TLS1.2", "TLS1.3")
#: Maps zap's case-insensitive log levels to zetcd's.
LOG_LEVELS: Final = {
    "": "info",
    "debug": "debug",
    "info": "info",
    "warn": "warn",
    "error": "error",
    "dpanic": "error",
    "panic": "error",
    "fatal": "error",
}
#: The mutually exclusive flags that specify how to find the other members.
_BOOTSTRAP: Final = ("initial-cluster", "discovery", "discovery-endpoints", "discovery-srv")
#: The flags that specify listen URLs, in the order that etcd checks them.
_LISTENING: Final = (
    "listen-peer-urls",
    "listen-client-urls",
    "listen-client-http-urls",
    "listen-metrics-urls",
)


def check(settings: Settings) -> None:
    """Run the checks that etcd applies to every member.

    See `check_initial_cluster` for the additional checks on new members.

    Raises:
        LauncherError: a check failed. The error reports the first problem found, using etcd's message.
    """
    if settings.value("logger") != "zap":
        raise LauncherError(f'unknown logger option "{settings.value("logger")}"; expected zap')
    if settings.value("log-format") not in ("json", "console"):
        raise LauncherError(
            f"unknown log format: {settings.value('log-format')}, supported values json, console"
        )
    level = str(settings.value("log-level"))
    if level.lower() not in LOG_LEVELS:
        raise LauncherError(
            f'unrecognized level: "{level}"; expected one of {", ".join(filter(None, LOG_LEVELS))}'
        )
    if settings.value("discovery-fallback") == "proxy":
        raise LauncherError(
            'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"'
        )
    for name in _LISTENING:
        _check_bind_urls(urls_of(settings, name))
    _check_advertised(settings)
    _check_bootstrap(settings)
    _check_timings(settings)
    if _is_advertise_url_missing(settings):
        raise LauncherError(
            "--advertise-client-urls is required when --listen-client-urls is set explicitly"
        )
    _check_compaction(settings)
    _check_tls(settings)


def urls_of(settings: Settings, name: str) -> tuple[str, ...]:
    """Return the URLs specified by a flag, or its default URLs if the flag is not set."""
    value = settings.value(name)
    assert isinstance(value, tuple)
    return value


def number_of(value: Value) -> int:
    """Return the value of an integer flag."""
    assert isinstance(value, int)
    return value


def _check_bind_urls(urls: Iterable[str]) -> None:
    for url in urls:
        host = urlsplit(url).hostname or ""
        if is_unix_socket(url) or host == "localhost":
            continue
        try:
            ipaddress.ip_address(host)
        except ValueError:
            raise LauncherError(f"expected IP in URL for binding ({url})") from None


def _check_advertised(settings: Settings) -> None:
    for name, form in (
        ("initial-advertise-peer-urls", 'must be "host:port"'),
        (
            "advertise-client-urls",
            'must be in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket"',
        ),
    ):
        urls = urls_of(settings, name)
        for url in urls:
            if not is_unix_socket(url) and not urlsplit(url).hostname:
                raise LauncherError(
                    f'--{name} "{",".join(urls)}" {form} (unexpected empty host ({url}))'
                )


def _check_bootstrap(settings: Settings) -> None:
    given = [name for name in _BOOTSTRAP if settings.is_set(name) and settings.value(name)]
    if len(given) > 1:
        raise LauncherError(
            "multiple discovery or bootstrap flags are set. Choose one of "
            '"initial-cluster", "discovery", "discovery-endpoints" or "discovery-srv"'
        )
    if settings.value("initial-cluster-state") not in ("new", "existing"):
        raise LauncherError(f'unexpected clusterState "{settings.value("initial-cluster-state")}"')
    if bool(settings.value("discovery-token")) != bool(settings.value("discovery-endpoints")):
        raise LauncherError("both --discovery-token and --discovery-endpoints must be set")


def _check_timings(settings: Settings) -> None:
    heartbeat = number_of(settings.value("heartbeat-interval"))
    election = number_of(settings.value("election-timeout"))
    for name, value in (("heartbeat-interval", heartbeat), ("election-timeout", election)):
        if not value:
            raise LauncherError(f"--{name} must be >0 (set to {value}ms)")
    if 5 * heartbeat > election:
        raise LauncherError(
            f"--election-timeout[{election}ms] should be at least as 5 times as "
            f"--heartbeat-interval[{heartbeat}ms]"
        )
    if election > _ELECTION_MS_MAX:
        raise LauncherError(
            f"--election-timeout[{election}ms] is too long, and should be set less than "
            f"{_ELECTION_MS_MAX}ms"
        )


def _is_advertise_url_missing(settings: Settings) -> bool:
    """Return whether ``advertise-client-urls`` is missing.

    Setting ``listen-client-urls`` with a flag or environment variable clears the default for ``advertise-client-urls``.
    Setting it in a configuration file does not.
    """
    if not urls_of(settings, "advertise-client-urls"):
        return True
    is_listening = settings.is_set("listen-client-urls")
    return not settings.file and is_listening and not settings.is_set("advertise-client-urls")


def _check_compaction(settings: Settings) -> None:
    mode = settings.value("auto-compaction-mode")
    if mode == "":
        raise LauncherError("undefined auto-compaction-mode")
    if mode not in ("periodic", "revision"):
        raise LauncherError(f'unknown auto-compaction-mode "{mode}"')


def _check_tls(settings: Settings) -> None:
    has_certificate = settings.value("cert-file") or settings.value("auto-tls")
    if not has_certificate and any(map(is_secure, urls_of(settings, "listen-metrics-urls"))):
        raise LauncherError(
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
        )
    low, high = settings.value("tls-min-version"), settings.value("tls-max-version")
    for version in (low, high):
        if version not in _TLS_VERSIONS:
            raise LauncherError(
                f'unexpected TLS version "{version}" (must be one of: TLS1.2, TLS1.3)'
            )
    if high and str(low) > str(high):
        raise LauncherError(f"min version ({low}) is greater than max version ({high})")
    if low == "TLS1.3" and settings.value("cipher-suites"):
        raise LauncherError("cipher suites cannot be configured when only TLS1.3 is enabled")
    names, hosts = (settings.value(f"peer-cert-allowed-{kind}") for kind in ("cn", "hostname"))
    if names and hosts:
        assert isinstance(names, tuple)
        assert isinstance(hosts, tuple)
        raise LauncherError(
            "AllowedCNs and AllowedHostnames are mutually exclusive "
            f"(cns={_quote_list(names)}, hostnames={_quote_list(hosts)})"
        )


def _quote_list(texts: tuple[str, ...]) -> str:
    return "[" + " ".join(f'"{each}"' for each in texts) + "]"


# --- initial cluster --------------------------------------------------------------------------


def initial_cluster_of(settings: Settings) -> str:
    """Return the configured initial cluster, defaulting to a cluster that contains only this member."""
    name, text = settings.value("name"), str(settings.value("initial-cluster"))
    if settings.is_set("initial-cluster") or name == "default":
        return text
    return ",".join(f"{name}={url}" for url in urls_of(settings, "initial-advertise-peer-urls"))


def check_initial_cluster(settings: Settings) -> None:
    """Check that the initial cluster includes this member, with peer URLs that match the advertised ones."""
    name, text = str(settings.value("name")), initial_cluster_of(settings)
    try:
        members = parse_initial_cluster(text)
        for url in (url for urls in members.values() for url in urls):
            check_url(url, PEER_SCHEMES)
    except ValueError as error:
        raise LauncherError(f"error setting up initial cluster: {error}") from error
    own = members.get(name)
    if own is None:
        raise LauncherError(
            f'couldn\'t find local name "{name}" in the initial cluster configuration'
        )
    advertised = urls_of(settings, "initial-advertise-peer-urls")
    if may_resolve_equal(own, advertised):
        return
    missing = sorted(set(own) - set(advertised))
    if missing:
        shown = ",".join(f"{name}={url}" for url in missing)
        raise LauncherError(
            f"--initial-cluster has {shown} but missing from "
            f"--initial-advertise-peer-urls={','.join(advertised)}"
        )
    missing = sorted(set(advertised) - set(own))
    if missing:
        raise LauncherError(
            f"--initial-advertise-peer-urls has {','.join(missing)} but missing from "
            f"--initial-cluster={text}"
        )
