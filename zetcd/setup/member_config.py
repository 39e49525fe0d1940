"""Generates ``config.toml`` for a new member."""

from __future__ import annotations

import re
import secrets
import tomllib
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from zetcd.common.name_lookup import in_url
from zetcd.config import Config
from zetcd.config.shared import is_shared
from zetcd.config.toml_text import edited_toml, toml_text
from zetcd.config.urls import PEER_SCHEMES, HostPort, parse_url
from zetcd.errors import ExitCode
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError

CLIENT_PORT: Final = 2379
_HEAD: Final = (
    "# This file is safe to edit; commands keep your changes. Restart the member to apply them."
)


class MemberAddress(NamedTuple):
    """A member's name, address and port. Fields left empty on the command line take their default values."""

    name: str = ""
    #: The host name or IP address that clients and peers use to reach the member.
    address: str = ""
    #: The etcd API port. The next three ports are used for peers, metrics and native clients.
    port: int = 0


def member_address_of(config: Config) -> MemberAddress:
    """Return the member's name, address and port from a configuration."""
    peer = parse_url(config.initial_advertise_peer_urls[0], PEER_SCHEMES)
    return MemberAddress(config.name, peer.host, peer.port - 1)


def check_name(field: str, name: str) -> None:
    """Raise `SetupError` if a name cannot be used in a certificate, a file name or ``initial-cluster``."""
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}", name):
        limit = "1 to 63 letters, digits, '.', '_' or '-', beginning with a letter or digit"
        raise SetupError(f"invalid {field} {name!r}: expected {limit}", ExitCode.USAGE)


def settings_of(
    host: Host, place: MemberAddress, listen: str, join: Sequence[str]
) -> dict[str, object]:
    """Return the settings for a member that listens on ``listen``.

    If ``join`` is empty, the member is configured as the first member of a new cluster.
    """

    def urls(scheme: str, address: str, offset: int) -> list[str]:
        return [f"{scheme}://{in_url(address)}:{place.port + offset}"]

    return {
        "name": place.name,
        "data-dir": str(host.data_dir),
        "listen-client-urls": urls("https", listen, 0),
        "advertise-client-urls": urls("https", place.address, 0),
        "listen-peer-urls": urls("https", listen, 1),
        "initial-advertise-peer-urls": urls("https", place.address, 1),
        "listen-metrics-urls": urls("http", listen, 2),
        "listen-native-client-urls": urls("tcp", listen, 3),
        "advertise-native-client-urls": urls("tcp", place.address, 3),
        **entry_settings(join),
        "auto-compaction-retention": "1h",
        "auto-disarm-nospace": True,
        **_security(str(host.directory)),
    }


def with_shared(settings: Mapping[str, object], shared: Mapping[str, str]) -> dict[str, object]:
    """Add an existing member's quota and limits. Settings that only a later release knows are left out."""
    result: dict[str, Any] = dict(settings)
    for name, text in shared.items():
        if text and is_shared(name):
            section, _, key = name.rpartition(".")
            table = result.setdefault(section, {}) if section else result
            table[key] = tomllib.loads(f"value = {text}")["value"]
    return result


def entry_settings(join: Sequence[str]) -> dict[str, object]:
    """Return the settings for joining a cluster through the peer URLs in ``join``.

    If ``join`` is empty, return the settings for the first member of a new cluster instead.
    """
    if join:
        return {"join": list(join)}
    return {
        "initial-cluster-token": secrets.token_hex(8),
        # The first member's data is created offline. If that member loses its disk, it must rejoin the cluster instead
        # of bootstrapping a new one.
        "raft": {"founding-until": "2000-01-01T00:00:00Z"},
    }


def _security(directory: str) -> dict[str, object]:
    def tls(name: str, trusted: str) -> dict[str, object]:
        return {
            "cert-file": f"{directory}/{name}.crt",
            "key-file": f"{directory}/{name}.key",
            "trusted-ca-file": f"{directory}/{trusted}.crt",
            "client-cert-auth": True,
        }

    token_keys = f"pub-key={directory}/token.pub,priv-key={directory}/token.key"
    return {
        "encryption-key-file": f"{directory}/disk.keys",
        "encryption-required": True,
        "native-key-file": f"{directory}/members.key",
        "auth-token": f"jwt,sign-method=ES256,{token_keys},ttl=1h",
        "client-transport-security": tls("server", "ca"),
        # Skip SAN verification, because a machine may connect from any of its addresses, and only members get
        # certificates from the peer CA.
        "peer-transport-security": tls("peer", "peer-ca") | {"skip-client-san-verification": True},
    }


def listen_address(own_address: str) -> str:
    """Return the address that a member should listen on in order to be reachable at ``own_address``."""
    if HostPort(own_address, 0).is_loopback:
        return own_address
    return "::" if ":" in own_address else "0.0.0.0"  # noqa: S104 - a server for other machines


def config_text(settings: Mapping[str, object], head: str = _HEAD) -> str:
    """Return the text of a new ``config.toml``."""
    return f"{head}\n\n{toml_text(settings)}"


def edited_config(text: str, settings: Mapping[str, object]) -> str:
    """Return the text of an existing ``config.toml`` with exactly these settings, and with its comments."""
    try:
        return edited_toml(text, settings)
    except ValueError as error:
        advice = (
            f"Give it these settings by hand, and run this command again:\n\n{toml_text(settings)}"
        )
        raise SetupError(f"cannot edit config.toml: {error}. {advice}", ExitCode.CONFIG) from None
