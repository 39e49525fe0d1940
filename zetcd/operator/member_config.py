"""Generates a member's TOML configuration file and checks ``spec.config`` using zetcd's own validation."""

from __future__ import annotations

import tomllib
from typing import Final

from zetcd.config import config_from_table
from zetcd.config.loading import parse_toml
from zetcd.config.toml_text import toml_text
from zetcd.errors import ConfigError
from zetcd.operator import names as paths
from zetcd.operator.names import Names
from zetcd.operator.spec import Json, Template

#: Settings that are reserved because the operator depends on them or derives them from other fields.
_RESERVED: Final = (
    "name",
    "data-dir",
    "wal-dir",
    "runtime-dir",
    "join",
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "strict-reconfig-check",
    "max-learners",
    "log-outputs",
    "client-transport-security",
    "peer-transport-security",
)
_FIELDS: Final = {
    "quota-backend-bytes": "spec.quota",
    "encryption-key-file": "spec.encryption",
    "native-key-file": "spec.native",
    "native-client-keys-file": "spec.native",
    "listen-native-client-urls": "spec.native",
}


def config_of(
    names: Names,
    member: str,
    incarnation: str,
    template: Template,
    join: tuple[str, ...],
    *,
    is_closed: bool = False,
) -> str:
    """Return a member's TOML configuration.

    The member joins the peers listed in ``join``, or bootstraps a new cluster if that list is empty. If it
    ``is_closed``, no client can reach it.
    """
    table = _table(names, member, incarnation, template, join)
    if is_closed:
        # The etcd gateway must run, because it also serves the probes and the verdict.
        table["listen-client-urls"] = [f"{names.scheme}://127.0.0.1:{paths.CLOSED_PORT}"]
        table["gateway"]["native-processes"] = 0
    return toml_text(table)


def problems_of(names: Names, template: Template) -> str:
    """Return a description of any problems in ``spec.config``, or an empty string if it is valid."""
    try:
        for key in parse_toml(template.config):
            if key in _FIELDS:
                return f"{key} cannot be set in spec.config; use {_FIELDS[key]} instead"
            if key in _RESERVED or key.endswith("-urls"):
                return f"{key} is managed by the operator; remove it from spec.config"
        config_from_table(_table(names, f"{names.cluster}-0", "check", template, ()))
    except ConfigError as error:
        return "spec.config: " + " / ".join(map(str, error.problems))
    except ValueError as error:
        return f"spec.config is not valid TOML: {error}; note that strings must be quoted"
    return ""


def _table(
    names: Names, member: str, incarnation: str, template: Template, join: tuple[str, ...]
) -> Json:
    table: Json = tomllib.loads(template.config) | {
        "name": member,
        "data-dir": paths.DATA_PATH,
        "listen-peer-urls": [f"{names.scheme}://0.0.0.0:{paths.PEER_PORT}"],
        "listen-client-urls": [f"{names.scheme}://0.0.0.0:{paths.CLIENT_PORT}"],
        "listen-metrics-urls": [f"http://0.0.0.0:{paths.METRICS_PORT}"],
        "initial-advertise-peer-urls": [names.peer_url(member)],
        "advertise-client-urls": [names.client_url(member)],
        "initial-cluster-token": incarnation,
        "quota-backend-bytes": template.quota_bytes,
    }
    table.setdefault("auto-disarm-nospace", True)
    if join:
        table["join"] = [names.peer_url(each) for each in join]
    else:
        table["initial-cluster"] = f"{member}={names.peer_url(member)}"
    if isinstance(table.setdefault("gateway", {}), dict):
        table["gateway"].setdefault("native-processes", int(template.native is not None))
    if template.native is not None:
        table |= _native(names.host(member))
    if template.encryption is not None:
        table["encryption-key-file"] = paths.DISK_KEYS_PATH
    if names.has_tls:
        table["client-transport-security"] = _security("tls", "ca")
        if not template.client_auth:
            # Clear the trusted CA as well. As in etcd, configuring one makes client certificates mandatory.
            table["client-transport-security"] |= {"trusted-ca-file": "", "client-cert-auth": False}
        # DNS records for new pods take time to appear, so a peer's address cannot be verified against its host name.
        unchecked = {"skip-client-san-verification": True}
        table["peer-transport-security"] = _security("peer", "peer-ca") | unchecked
    return table


def _native(host: str) -> Json:
    own, clients = (f"{paths.NATIVE_PATH}/{each}" for each in paths.NATIVE_FILES)
    return {
        "listen-native-client-urls": [f"tcp://0.0.0.0:{paths.NATIVE_PORT}"],
        "advertise-native-client-urls": [f"tcp://{host}:{paths.NATIVE_PORT}"],
        "native-key-file": own,
        "native-client-keys-file": clients,
    }


def _security(leaf: str, authority: str) -> Json:
    return {
        "cert-file": f"{paths.TLS_PATH}/{leaf}.crt",
        "key-file": f"{paths.TLS_PATH}/{leaf}.key",
        "trusted-ca-file": f"{paths.TLS_PATH}/{authority}.crt",
        "client-cert-auth": True,
    }
