"""Parses a command line the way Go's flag package does, and reads etcd's environment variables. Performs no I/O.

A flag starts with one or two dashes and is written as ``--flag=value`` or ``--flag value``. Boolean flags accept a
value only in the first form. Parsing stops at ``--`` or at the first argument that is not a flag.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from zetcd.commands.etcd.flags import ACCEPTED, ENABLE_V2, NO_V2, OWN_SETTINGS, Flag, FlagType
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.commands.etcd.values import Value, parse, parse_bool

PREFIX: Final = "ETCD_"
#: Environment variables that are read by etcd and its tools but have no corresponding flag.
_NO_FLAGS: Final = ("ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY")
#: Flags that cannot be set through the environment. Container images use ``ETCD_VERSION`` to record which etcd version
#: they contain.
_NO_VARIABLES: Final = ("version",)


class UsageError(Exception):
    """Raised when the command line is invalid.

    The program prints the error and the usage text to stderr, and exits with code 2.
    """


class HelpRequested(Exception):
    """Raised when the user requests the help text."""


def read_command_line(arguments: Sequence[str]) -> tuple[Settings, tuple[str, ...]]:
    """Parse the command line, and return the specified flags and the positional arguments.

    Raises:
        UsageError: a flag is unknown or has an invalid value.
        HelpRequested: ``--help`` or ``-h`` was specified.
    """
    settings = Settings()
    rest = list(arguments)
    while rest and len(rest[0]) >= 2 and rest[0].startswith("-"):
        argument = rest.pop(0)
        if argument == "--":
            break
        name, value = _take_flag(argument, rest)
        before = settings.given.pop(name, None)
        if name == OWN_SETTINGS and isinstance(before, tuple) and isinstance(value, tuple):
            value = before + value
        settings.given[name] = value
    return settings, tuple(rest)


def _take_flag(argument: str, rest: list[str]) -> tuple[str, Value]:
    body = argument[2:] if argument.startswith("--") else argument[1:]
    if not body or body[0] in "-=":
        raise UsageError(f"bad flag syntax: {argument}")
    name, equals, text = body.partition("=")
    flag = ACCEPTED.get(name)
    if flag is None:
        if name in ("help", "h"):
            raise HelpRequested
        advice = f"\n{NO_V2}" if name == ENABLE_V2 else ""
        raise UsageError(f"flag provided but not defined: -{name}{advice}")
    if flag.kind is FlagType.BOOL:
        return name, _boolean(name, text) if equals else True
    if not equals:
        if not rest:
            raise UsageError(f"flag needs an argument: -{name}")
        text = rest.pop(0)
    return name, _value(name, flag, text)


def _boolean(name: str, text: str) -> bool:
    try:
        return parse_bool(text)
    except ValueError as error:
        raise UsageError(f'invalid boolean value "{text}" for -{name}: {error}') from error


def _value(name: str, flag: Flag, text: str) -> Value:
    try:
        return parse(flag, text)
    except ValueError as error:
        raise UsageError(f'invalid value "{text}" for flag -{name}: {error}') from error


def variable_of(flag: str) -> str:
    """Return the name of the environment variable that corresponds to a flag."""
    return PREFIX + flag.upper().replace("-", "_")


class ShadowedVariable(LauncherError):
    """Raised when a setting is specified both as a flag and as an environment variable."""

    def __init__(self, variable: str) -> None:
        super().__init__(
            "conflicting environment variable is shadowed by corresponding command-line flag "
            "(either unset environment variable or disable flag))"
        )
        self.variable = variable


def add_environment(settings: Settings, environment: Mapping[str, str]) -> dict[str, str]:
    """Merge environment variables into the command-line settings, and return the variables that were used.

    Each variable is named ``ETCD_`` followed by the flag name in uppercase, with dashes replaced by underscores.
    Setting both a flag and its variable is a fatal error, because one of them must be a mistake.

    Raises:
        LauncherError: a value is invalid, or the same setting was also given as a flag.
    """
    on_command_line = {variable_of(name) for name in settings.given}
    names = _flags_by_variable()
    used: dict[str, str] = {}
    for variable, name in sorted(names.items()):
        text = environment.get(variable, "")
        if not text or variable in on_command_line or name == "config-file":
            continue
        try:
            settings.given[name] = parse(ACCEPTED[name], text)
        except ValueError as error:
            raise LauncherError(f'invalid value "{text}" for {variable}: {error}') from error
        used[variable] = text
    for variable in environment:
        if variable in on_command_line:
            raise ShadowedVariable(variable)
    return used


def _flags_by_variable() -> dict[str, str]:
    return {variable_of(name): name for name in ACCEPTED if name not in _NO_VARIABLES}


def unrecognized(environment: Mapping[str, str]) -> tuple[str, ...]:
    """Return the environment variables that have etcd's prefix but do not correspond to any flag."""
    known = _flags_by_variable()
    return tuple(
        sorted(
            variable
            for variable in environment
            if variable.startswith(PREFIX) and variable not in known and variable not in _NO_FLAGS
        )
    )
