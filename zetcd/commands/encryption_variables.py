"""Detects encryption-related environment variables that have no effect."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from zetcd.common.keys.encryption import KEY_FILE_VARIABLE, REQUIRED_VARIABLE
from zetcd.config import Config
from zetcd.errors import ConfigError, Problem

_PREFIX: Final = "ZETCD_ENCRYPT"
_NOT_READ: Final = "is ignored when the member uses a zetcd configuration file"


def is_required(environment: Mapping[str, str]) -> bool:
    """Return whether the environment variables make encryption mandatory."""
    return environment.get(REQUIRED_VARIABLE, "").lower() not in ("", "0", "false")


def ignored_variables(config: Config, environment: Mapping[str, str]) -> list[Problem]:
    """Return a warning for each encryption variable that has no effect.

    Raises:
        ConfigError: the environment requires encryption, but the configuration does not.
    """
    if is_required(environment) and not config.encryption_required:
        value, fix = environment[REQUIRED_VARIABLE], "set encryption-required = true"
        raise ConfigError(problems=[Problem(REQUIRED_VARIABLE, value, _NOT_READ, fix)])
    known = (KEY_FILE_VARIABLE, REQUIRED_VARIABLE)
    # Do not print the value of an unrecognized variable, because it may be an encryption key.
    found = [
        Problem(
            name, "", "is not a recognized zetcd environment variable", f"use {' or '.join(known)}"
        )
        for name in sorted(environment)
        if name.startswith(_PREFIX) and name not in known
    ]
    if environment.get(KEY_FILE_VARIABLE) and not config.encryption_key_file:
        why, fix = f"{_NOT_READ}, so the data on disk is not encrypted", "set encryption-key-file"
        found.append(Problem(KEY_FILE_VARIABLE, environment[KEY_FILE_VARIABLE], why, fix))
    return found
