"""Compares a member's limits, authentication and listeners with those of the etcd member it will replace."""

from __future__ import annotations

import json
import math
import operator
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.config import Config, format_duration
from zetcd.config.auth_token import parse_auth_token
from zetcd.config.standby_checks import pass_target
from zetcd.config.urls import CLIENT_SCHEMES, is_secure, is_unix_socket, parse_url


class Difference(NamedTuple):
    """A difference that clients would notice after the cutover, or a property that could not be checked."""

    #: The name of the setting or other property that differs.
    code: str
    text: str
    #: Whether this difference blocks the cutover. If False, it is only reported.
    blocks: bool = True


def _same_items(own: tuple[str, ...], theirs: tuple[str, ...]) -> bool:
    return set(own) == set(theirs)


def _same_origins(own: tuple[str, ...], theirs: tuple[str, ...]) -> bool:
    """Return whether the member has etcd's list of origins, if etcd has one. Without a list, etcd allows them all."""
    return not theirs or "*" in theirs or _same_items(own, theirs)


def _same_content(own: str, theirs: str) -> bool:
    if own == theirs or not (own and theirs):
        return own == theirs
    return Path(own).read_bytes().strip() == Path(theirs).read_bytes().strip()


def _same_tokens(own: str, theirs: str) -> bool:
    """Return whether the member's ``auth-token`` setting is compatible with etcd's.

    Clients that use simple tokens can just log in again. JWTs must remain valid, because they may have been issued by a
    third party.
    """
    ours, etcds = parse_auth_token(own), parse_auth_token(theirs)
    if ours is None or etcds is None:
        return etcds is None and bool(own) == bool(theirs)
    keys = ((ours.pub_key, etcds.pub_key), (ours.priv_key, etcds.priv_key))
    return ours.sign_method == etcds.sign_method and all(_same_content(*each) for each in keys)


def _enough_quota(own: int, theirs: int) -> bool:
    ours, etcds = (Config(quota_backend_bytes=e).quota_bytes() or math.inf for e in (own, theirs))
    return ours >= etcds


_Rules = dict[str, Callable[..., bool]]
_TLS: Final = "client-transport-security."
#: Maps each setting to a function that checks whether the member's value is compatible with etcd's.
_RULES: Final[_Rules] = {
    "max-txn-ops": operator.ge,
    "max-request-bytes": operator.ge,
    "max-concurrent-streams": operator.ge,
    "grpc-keepalive-min-time": operator.le,
    "watch-progress-notify-interval": operator.le,
    "enable-grpc-gateway": operator.ge,
    "cors": _same_origins,
    "host-whitelist": _same_items,
    "auth-token": _same_tokens,
}
_TLS_RULES: Final[_Rules] = {
    "tls-min-version": operator.eq,
    "tls-max-version": operator.eq,
    "cipher-suites": _same_items,
    f"{_TLS}client-cert-auth": operator.eq,
    f"{_TLS}trusted-ca-file": _same_content,
    f"{_TLS}client-crl-file": _same_content,
    f"{_TLS}allowed-cn": _same_items,
    f"{_TLS}allowed-hostname": _same_items,
}
#: Settings for which a mismatch is only advisory, because it does not break clients during the cutover and may be
#: intentional.
_ADVISED: Final[_Rules] = {
    "quota-backend-bytes": _enough_quota,
    "auth-token-ttl": operator.ge,
    "auto-compaction-mode": operator.eq,
    "auto-compaction-retention": operator.eq,
}


def setting_differences(config: Config, etcd: Config) -> Iterator[Difference]:
    """Yield each setting mismatch that would cause clients to see different behavior than with etcd."""
    has_tls = any(map(is_secure, etcd.listen_client_urls))
    for key, fits in {**_RULES, **(_TLS_RULES if has_tls else {}), **_ADVISED}.items():
        own, theirs = map(operator.attrgetter(key.replace("-", "_")), (config, etcd))
        try:
            if fits(own, theirs):
                continue
        except (OSError, ValueError) as error:
            yield Difference(key, f"Could not compare {key}: {error}.", blocks=False)
            continue
        text = f"{key} is set to {_format_value(theirs)} in etcd but {_format_value(own)} on this member"
        if fits is _same_content and own and theirs:
            text += ", and the two files have different contents"
        if key in _ADVISED:
            yield Difference(key, f"{text}.", blocks=False)
        else:
            yield Difference(
                key,
                f"{text}. Change the setting on every member to match etcd, then restart the members.",
            )


def _format_value(value: object) -> str:
    return json.dumps(format_duration(value) if isinstance(value, float) else value)


def listener_differences(config: Config, etcd: Config) -> Iterator[Difference]:
    """Report each client URL that is served by the proxied etcd but not by this member."""
    port = pass_target(config).port
    for url in (*etcd.listen_client_urls, *etcd.listen_client_http_urls):
        if is_unix_socket(url) or parse_url(url, CLIENT_SCHEMES).port != port:
            yield Difference(
                "etcd-listener",
                f"etcd also listens on {url}, so clients can bypass the standby. Switch those clients to one of "
                "etcd's advertised URLs, then restart etcd without the extra URL.",
            )
        elif all(is_secure(url) != is_secure(each) for each in config.listen_client_urls):
            yield Difference(
                "listen-client-urls",
                f"etcd serves clients at {url}, but none of this member's listen-client-urls use the same scheme.",
            )


def requires_certificates(config: Config) -> bool:
    """Return whether the member requires a client certificate on its TLS ports."""
    is_asked = config.client_transport_security.requires_certificates
    return is_asked and any(map(is_secure, config.listen_client_urls))


def open_ports(config: Config, *, has_users: bool) -> Iterator[Difference]:
    """Report each of this member's ports that skips client certificate checks and was not exposed by etcd."""
    if not requires_certificates(config):
        return
    listeners = {
        "listen-client-urls": config.listen_client_urls,
        "standby.listen-urls": config.standby.listen_urls,
    }
    found = [
        (key, url, "Change that URL to use https.")
        for key, listened in listeners.items()
        for url in listened
        if url.startswith("http://")
    ]
    if config.gateway.native_processes and not config.native_client_keys_file:
        step = "On every member, either set [gateway] native-processes = 0 or configure native-client-keys-file."
        urls = [each for each in config.listen_native_client_urls if each.startswith("tcp://")]
        found += [("listen-native-client-urls", url, step) for url in urls]
    who = "users with only a password" if has_users else "anybody"
    for key, url, step in found:
        text = f"etcd requires a client certificate, but this member allows {who} to connect to {url} ({key})."
        yield Difference(key, f"{text} {step}")
