"""Describes the local etcd process, with its settings translated to their zetcd equivalents."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from zetcd.config import Config

Table = dict[str, object]
#: A function that relocates a group of related files. It takes and returns a mapping from short name to path.
Relocate = Callable[[dict[str, str]], dict[str, str]]

_TLS_FILES: Final = (
    ("cert-file", "key-file"),
    ("client-cert-file", "client-key-file"),
    ("trusted-ca-file",),
    ("client-crl-file",),
)


@dataclass(frozen=True, slots=True)
class LocalEtcd:
    """A running etcd process."""

    pid: int
    #: etcd's settings in the form of a ``config.toml``, without the bootstrap settings. Paths are absolute.
    table: Table
    #: The settings from `table`, with defaults filled in.
    config: Config
    #: A warning for each setting that was dropped or changed during translation.
    left_out: tuple[str, ...] = ()
    #: The TCP ports that the process is actually listening on.
    ports: frozenset[int] = frozenset()
    #: The path of etcd's YAML configuration file, or an empty string if etcd is configured with flags and environment
    #: variables.
    config_file: str = ""


def section(table: Mapping[str, object], name: str) -> Table:
    """Return a copy of the named section, or an empty table if there is no such section."""
    found = table.get(name)
    return dict(found) if isinstance(found, dict) else {}


def with_files(table: Table, relocate: Relocate) -> Table:
    """Return a copy of ``table`` with its certificate, CRL and key paths mapped through ``relocate``."""

    def moved(values: Mapping[str, object], prefix: str, keys: tuple[str, ...]) -> Table:
        names = {key: f"{prefix}-{key.removesuffix('-file')}" for key in keys if values.get(key)}
        paths = relocate({name: str(values[key]) for key, name in names.items()})
        return {key: paths[name] for key, name in names.items()}

    result = dict(table)
    for prefix, name in (
        ("server", "client-transport-security"),
        ("peer", "peer-transport-security"),
    ):
        if security := section(table, name):
            for keys in _TLS_FILES:
                security |= moved(security, prefix, keys)
            result[name] = security
    kind, *parts = str(table.get("auth-token", "")).split(",")
    if parts:
        options: Table = {each.partition("=")[0]: each.partition("=")[2] for each in parts}
        options |= moved(options, "token", ("pub-key", "priv-key"))
        result["auth-token"] = ",".join([kind, *(f"{key}={at}" for key, at in options.items())])
    return result
