"""Refuses a repeated option if its user would expect every value to count.

The last value of any other option wins, which lets a script override its own defaults. ``zetcd etcd`` follows etcd.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise, takewhile
from typing import Final

import click

_ONE: Final = "choose one value"
_EACH: Final = "run the command once for each value"
_COMMAS: Final = "separate the values with commas"
_FILE: Final = "put all of them in one file"

#: For each command or group, the options that take a single value, and what to do instead of repeating them.
SINGLE_OPTIONS: Final = {
    "backup": {
        "--encryption-key-file": _FILE,
        "--from": _ONE,
        "--identity": _FILE,
        "--initial-advertise-peer-urls": _COMMAS,
        "--initial-cluster": _COMMAS,
        "--to": _ONE,
    },
    "bench": {"--delays": _COMMAS, "--etcd": _EACH},
    "check": {"--data-dir": _EACH, "--from": _ONE},
    "init": {"--address": _ONE, "--archive": _ONE, "--restore": _ONE, "--standby": _ONE},
    "join": {"--address": _ONE, "--replace": _ONE},
    "operator": {"--namespace": f"{_EACH}, or omit it to manage all namespaces"},
    "recover": {"--archive": _ONE, "--keep": _ONE, "--survivor": _ONE},
    "standby": {"--cacert": _FILE, "--from": _COMMAS},
    "status": {"--config": _EACH, "--data-dir": _EACH, "--dir": _EACH},
}


def refuse_repeats(command: str, words: Sequence[str]) -> None:
    """Raise `click.UsageError` if the arguments of ``command`` give one of its single options two values."""
    remedies, values = SINGLE_OPTIONS.get(command, {}), dict[str, str]()
    for word, following in pairwise([*takewhile(lambda each: each != "--", words), ""]):
        name, equals, attached = word.partition("=")
        value = attached if equals else following
        if name in remedies and values.setdefault(name, value) != value:
            raise click.UsageError(
                f"{name} cannot be repeated, but it is both {values[name]!r} and {value!r}; {remedies[name]}"
            )
