"""Generates `docs/etcd-flags.md` from the flag table."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby
from pathlib import Path

from zetcd.commands.etcd.flags import (
    EXPERIMENTAL_FLAGS,
    EXPERIMENTAL_GATES,
    EXPERIMENTAL_PREFIX,
    FLAGS,
    LEGACY_FLAGS,
    Flag,
    Treatment,
)
from zetcd.commands.etcd.translation import GATES

FILE = Path(__file__).parents[1] / "docs" / "etcd-flags.md"

_HEAD = """\
# The flags of `zetcd etcd`

`zetcd etcd` takes the flags, environment variables and YAML files of etcd 3.6 and 3.7.
A variable is `ETCD_` and the flag in capitals: `ETCD_DATA_DIR` for `--data-dir`.
A flag that is set to etcd's default never matters. `zetcd etcd --help` prints all defaults.

Do not edit this page: `python -m tools` makes it from `zetcd/commands/etcd/flags.py`.
"""


def document() -> str:
    """Return the whole document."""
    return "\n".join((_HEAD, *_flags(), *_feature_gates(), *_old_names())) + "\n"


def _flags() -> Iterator[str]:
    yield "## Refused\n\nThe member does not start (exit code 1)."
    yield "A member that has data needs no discovery: it warns of those flags, and starts.\n"
    yield from _table("Why", _by_note(Treatment.REFUSED))
    yield "\n## Ignored, with a warning\n"
    yield from _table("Why", _by_note(Treatment.IGNORED))
    acted_on = _by_note(Treatment.ACTED_ON)
    same = acted_on.pop("")
    yield "\n## Acted on, with a note\n"
    yield from _table("Note", acted_on)
    yield "\n## As in etcd\n"
    for section, flags in groupby(same, lambda flag: flag.section):
        yield f"* {section}: {_names(flag.name for flag in flags)}"


def _by_note(treatment: Treatment) -> dict[str, list[Flag]]:
    """Return the flags that have the given treatment, grouped by note."""
    found: dict[str, list[Flag]] = {}
    for flag in FLAGS.values():
        if flag.treatment is treatment:
            found.setdefault(flag.note, []).append(flag)
    return found


def _table(heading: str, rows: Mapping[str, Iterable[Flag]]) -> Iterator[str]:
    yield f"| Flag | {heading} |\n| --- | --- |"
    for note, flags in rows.items():
        yield f"| {_names(flag.name for flag in flags)} | {note} |"


def _feature_gates() -> Iterator[str]:
    yield "\n## Feature gates\n\n| Gate | zetcd |\n| --- | --- |"
    for name, note in GATES.items():
        yield f"| `{name}` | {note or 'always on, as in etcd with this gate'} |"


def _old_names() -> Iterator[str]:
    yield "\n## Deprecated names\n"
    names = (f"{EXPERIMENTAL_PREFIX}{name}" for name in EXPERIMENTAL_FLAGS)
    yield f"Taken as the flag without `experimental-`, with a warning: {_names(names)}.\n"
    gates = (f"`{EXPERIMENTAL_PREFIX}{name}` ({gate})" for name, gate in EXPERIMENTAL_GATES.items())
    yield f"Taken as a feature gate, with a warning: {', '.join(gates)}.\n"
    yield f"Accepted and ignored, as in etcd: {_names(LEGACY_FLAGS)}."


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
