"""Interprets the variables of Bitnami's etcd image.

That image starts only with a root password or with ``ALLOW_NONE_AUTHENTICATION``, so these variables identify a service
that was written for it.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

import structlog

from zetcd.commands.etcd.command_line import variable_of
from zetcd.commands.etcd.flags import FLAGS
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.common.presence import is_file
from zetcd.config import Config
from zetcd.config.loading import contains_log

_PASSWORD: Final = "ETCD_ROOT_PASSWORD"  # noqa: S105 - the name of a variable
_ALLOW_NO_AUTH_VARIABLE: Final = "ALLOW_NONE_AUTHENTICATION"
#: The suffix of a variable that names a file with another variable's value.
_FILE: Final = "_FILE"
#: The prefix of the variables from which Bitnami's image writes a configuration file.
_CONFIG_PREFIX: Final = "ETCD_CFG_"
_CONFIG_FILE: Final = Path("/opt/bitnami/etcd/conf/etcd.yaml")
_YES: Final = ("yes", "true", "1")
_DEFAULTS: Final = {
    "listen-client-urls": ("http://0.0.0.0:2379",),
    "advertise-client-urls": ("http://127.0.0.1:2379",),
}
#: Maps each unsupported switch to its remedy.
_REFUSED: Final = {
    "ETCD_ON_K8S": "members do not add or remove themselves; use zetcd's chart, or use etcdctl member add",
    "ETCD_DISASTER_RECOVERY": "a member never replaces its data by itself; use etcdutl snapshot restore",
    "ETCD_START_FROM_SNAPSHOT": "run etcdutl snapshot restore once, with --data-dir /bitnami/etcd/data",
}


class Variables(NamedTuple):
    """The meaning of a container's environment."""

    #: The environment without the password, and with the contents of the files that it names.
    environment: dict[str, str]
    password: str
    is_bitnami: bool


def read_variables(given: Mapping[str, str], config_file: Path = _CONFIG_FILE) -> Variables:
    """Interpret the environment.

    Raises:
        LauncherError: a variable is not supported, or a password is required but empty.
        OSError: a file that a variable names is unreadable.
    """
    environment = dict(given)
    for name in (_PASSWORD, _ALLOW_NO_AUTH_VARIABLE, *_REFUSED, *map(variable_of, FLAGS)):
        if file := environment.pop(name + _FILE, ""):
            environment[name] = Path(file).read_text(errors="surrogateescape").rstrip("\n")
    _refuse_unsupported(environment)
    is_bitnami = not {_PASSWORD, _PASSWORD + _FILE, _ALLOW_NO_AUTH_VARIABLE}.isdisjoint(
        {*given, *environment}
    )
    password = environment.pop(_PASSWORD, "")
    is_waived = environment.get(_ALLOW_NO_AUTH_VARIABLE, "").lower() in _YES and not given.get(
        _PASSWORD + _FILE
    )
    if is_bitnami and not password and not is_waived:
        raise LauncherError(
            f"the root password is empty; set {_PASSWORD} or {_PASSWORD}{_FILE}. To serve without a password, "
            f"remove both and set {_ALLOW_NO_AUTH_VARIABLE}=yes"
        )
    if not password.isprintable():
        raise LauncherError(f"{_PASSWORD} contains a line break or another unprintable character")
    if is_bitnami and is_file(config_file):
        environment.setdefault(variable_of("config-file"), str(config_file))
    return Variables(environment, password, is_bitnami)


def _refuse_unsupported(environment: Mapping[str, str]) -> None:
    for name, value in environment.items():
        if name in _REFUSED and value.lower() in _YES:
            raise LauncherError(f"{name} is not supported, so remove it: {_REFUSED[name]}")
        if name.startswith(_CONFIG_PREFIX) and value:
            raise LauncherError(
                f"{name} is not supported; use etcd's own variable, such as ETCD_NAME for {_CONFIG_PREFIX}NAME"
            )


def add_defaults(settings: Settings) -> None:
    """Add the defaults in which Bitnami's image differs from etcd. They do not apply to a configuration file."""
    if not settings.file:
        settings.given = {**_DEFAULTS, **settings.given}


def check_cluster_variables(
    settings: Settings, config: Config, environment: Mapping[str, str]
) -> None:
    """Check that a configuration file agrees with the variables that Bitnami's image would write into it.

    Raises:
        LauncherError: they disagree, and the member has no data yet, so it could start a cluster of its own.
    """
    for key, used in (
        ("initial-cluster", config.initial_cluster),
        ("initial-cluster-state", config.initial_cluster_state),
    ):
        given = environment.get(variable_of(key))
        if settings.file and given and set(given.split(",")) != set(used.split(",")):
            text = (
                f"{variable_of(key)} is {given}, but {settings.file} overrides all variables, so {key} is {used}; "
                f"set {key} in that file, or remove the variable"
            )
            if not contains_log(config.wal_dir):
                raise LauncherError(text)
            structlog.get_logger().warning(text)


def without_password(given: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for a member whose authentication is known to be enabled."""
    removed = (_PASSWORD, _PASSWORD + _FILE, _ALLOW_NO_AUTH_VARIABLE + _FILE)
    return {name: value for name, value in given.items() if name not in removed} | {
        _ALLOW_NO_AUTH_VARIABLE: "yes"
    }
