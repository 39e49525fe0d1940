"""Generates the reference section of docs/reference/configuration.md from the setting declarations.

Each setting's description comes from the ``#:`` comment above it. A ``# --- title ---`` comment in `Config` starts a
new table. The text above the marker line on the page is written by hand.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from dataclasses import fields
from itertools import groupby
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.units import binary_size_text
from zetcd.config.rules import (
    BYTES,
    Rule,
    format_duration,
    key_of,
    section_table,
    unit_of,
    value_text,
)
from zetcd.config.tree import SECTIONS, Config

FILE: Final = Path(__file__).parents[1] / "docs/reference/configuration.md"
MARK: Final = "<!-- `python -m tools` writes the rest of this page from zetcd/config. -->"

#: The settings that most clusters should review, and when to change each of them.
_IMPORTANT: Final = {
    "data-dir": "Always set it to a persistent volume. The default is relative to the working directory.",
    "quota-backend-bytes": (
        'Raise it, for example to `"8GiB"`, before the store reaches 2 GiB (the meaning of 0). A full store '
        "rejects writes. Check the [disk and memory sizes](../operations.md#size) first."
    ),
    "auto-compaction-retention": (
        'Set it, for example to `"1h"`, or the history will eventually fill the quota. Keep `"0"` for '
        "Kubernetes, which compacts the history itself."
    ),
    "auto-disarm-nospace": "Enable it so that writes resume without an administrator once space has been freed.",
    "heartbeat-interval": "Raise it to about the round-trip time if the members are far apart.",
    "election-timeout": (
        "Keep it at about ten heartbeat intervals. A longer timeout causes fewer elections, but makes "
        "failover slower."
    ),
    "max-request-bytes": "Raise it on all members if clients write larger values or transactions.",
    "listen-metrics-urls": "Set it so that Prometheus and health probes need no client certificate.",
    "apply.store-location": (
        'Set it to `"disk"` only if the store must stay out of memory. [A slow disk then delays '
        "requests](../operations.md#the-store-in-memory)."
    ),
    "gateway.etcd-processes": "Raise it if the gateway uses a whole core and the machine has cores to spare.",
}


class Comment(NamedTuple):
    """A setting's group and description, taken from source comments."""

    group: str
    description: str


class Row(NamedTuple):
    """A table row that documents one setting."""

    group: str
    line: str


def text() -> str:
    """Return the whole page."""
    by_hand, mark, _ = FILE.read_text().partition(MARK)
    assert mark, f"{FILE} lacks the line {MARK}"
    blocks = [by_hand + MARK, *_important(), "## Top-level settings"]
    for group, rows in groupby(_rows(Config), key=lambda row: row.group):
        blocks += [f"### {group[0].upper()}{group[1:]}", _table(rows)]
    blocks.append("## Sections")
    for kind in dict.fromkeys(SECTIONS.values()):
        names, _, about = _markdown(inspect.getdoc(kind) or "").partition(": ")
        blocks += [f"### {names}", f"{about[0].upper()}{about[1:]}", _table(_rows(kind))]
    return "\n\n".join(blocks) + "\n"


def _important() -> list[str]:
    rows = ["| Setting | Default | When to change it |", "| --- | --- | --- |"]
    for path, advice in _IMPORTANT.items():
        section, _, key = path.rpartition(".")
        default = _defaults(SECTIONS[section] if section else Config)[key]
        rows.append(f"| {f'`[{section}]` ' if section else ''}`{key}` | `{default}` | {advice} |")
    about = (
        "Apart from its name, addresses and certificates, a member rarely needs any other setting."
    )
    return ["## The ten settings that matter", about, "\n".join(rows)]


def _defaults(kind: type) -> dict[str, str]:
    return {key: value_text(value) for key, value in section_table(kind(), is_whole=True).items()}


def _table(rows: Iterator[Row]) -> str:
    head = ["| Setting | Default | Allowed | Meaning |", "| --- | --- | --- | --- |"]
    return "\n".join([*head, *(row.line for row in rows)])


def _rows(kind: type) -> Iterator[Row]:
    comments, defaults = _comments(kind), _defaults(kind)
    for each in fields(kind):
        if "rule" not in each.metadata:
            continue
        key, (group, description) = key_of(each.name), comments[each.name]
        assert description, f"{kind.__name__}.{each.name} needs a `#:` comment"
        is_size = unit_of(each) == BYTES
        default = f"`{defaults[key]}`"
        if is_size and each.default >= 1024:
            default += f" ({_size(each.default)})"
        cells = (f"`{key}`", default, _allowed(each.metadata["rule"], is_size), description)
        yield Row(group, f"| {' | '.join(cells)} |")


def _comments(kind: type) -> dict[str, Comment]:
    found, group, lines = {}, "", []
    for line in inspect.getsource(kind).splitlines():
        if line.startswith("    #: "):
            lines.append(line.removeprefix("    #: "))
        elif title := re.fullmatch(r"    # --- (.+?) -+", line):
            group = title[1]
        elif name := re.match(r"    (\w+): ", line):
            found[name[1]] = Comment(group, _markdown(" ".join(lines)).replace("|", "\\|"))
            lines = []
    return found


def _markdown(docstring: str) -> str:
    return " ".join(docstring.replace("``", "`").split())


def _allowed(rule: Rule, is_size: bool) -> str:
    if rule.choices:
        return ", ".join(f'`"{choice}"`' for choice in rule.choices)
    show = format_duration if rule.is_duration else _size if is_size else "{:,}".format
    if rule.low is None:
        return "" if rule.high is None else f"at most {show(rule.high)}"
    if rule.high is None:
        return f"at least {show(rule.low)}"
    return f"{show(rule.low)} to {show(rule.high)}"


def _size(count: float) -> str:
    return binary_size_text(int(count)).replace(".0 ", " ").removesuffix(" B")
