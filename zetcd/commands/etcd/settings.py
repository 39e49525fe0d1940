"""Holds the settings read from flags, environment variables or a file. This module performs no I/O.

Settings are identified by etcd's current flag names. An ``experimental-`` flag maps to the flag or feature gate that
replaced it.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from zetcd.commands.etcd.flags import (
    ACCEPTED,
    EXPERIMENTAL_GATES,
    EXPERIMENTAL_PREFIX,
    FLAGS,
    LEGACY_FLAGS,
)
from zetcd.commands.etcd.values import Value, default_of

#: The setting that lists the common names allowed in client certificates. It is available only in the configuration
#: file and has no equivalent flag.
ALLOWED_CN: Final = "client-cert-allowed-cn"


class LauncherError(Exception):
    """Raised when the settings are invalid. Uses etcd's error message if there is an equivalent."""


class Ignored(NamedTuple):
    """A flag, variable or key that has no effect."""

    #: As the user wrote it.
    name: str
    #: The flag that it was meant to set.
    flag: str
    value: object
    why: str
    #: How to give it effect.
    mend: str


@dataclass(slots=True)
class Settings:
    """The flags that were set explicitly, in the order they were specified."""

    #: The flag values, keyed by name as specified by the user. A name may be an alias.
    given: dict[str, Value] = field(default_factory=dict)
    #: The YAML file that the settings were read from, or empty if they came from flags and environment variables.
    file: str = ""
    #: Warnings to log about the settings.
    warnings: list[str] = field(default_factory=list)
    #: The settings that have no effect, for `zetcd.commands.etcd.ignored`.
    ignored: list[Ignored] = field(default_factory=list)

    def values(self) -> dict[str, Value]:
        """Return the flags that were set, with deprecated aliases replaced by their current names.

        Raises:
            LauncherError: a flag and its deprecated alias are both set.
        """
        values: dict[str, Value] = {}
        for name, value in self.given.items():
            if name in LEGACY_FLAGS or name not in ACCEPTED or _gate_of(name):
                continue
            known = ACCEPTED[name].name
            if known in values:
                raise LauncherError(
                    f"both --{EXPERIMENTAL_PREFIX}{known} and --{known} flags are set. Use only --{known}"
                )
            values[known] = value
        return values

    def value(self, name: str) -> Value:
        """Return the value of a flag, or etcd's default if it is not set."""
        values = self.values()
        return values[name] if name in values else default_of(FLAGS[name])

    def is_set(self, name: str) -> bool:
        """Return whether a flag was set explicitly."""
        return any(each in ACCEPTED and ACCEPTED[each].name == name for each in self.given)

    def gate_flags(self) -> dict[str, bool]:
        """Return the feature gates that were set through their deprecated flags."""
        return {
            gate: bool(value)
            for name, value in self.given.items()
            if (gate := _gate_of(name)) is not None
        }


def _gate_of(name: str) -> str | None:
    if not name.startswith(EXPERIMENTAL_PREFIX):
        return None
    return EXPERIMENTAL_GATES.get(name.removeprefix(EXPERIMENTAL_PREFIX))
