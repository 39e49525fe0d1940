"""Generates the reference section of docs/configuration.md from the setting declarations.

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

from zetcd.config.rules import Rule, format_duration, key_of, write_section
from zetcd.config.tree import SECTIONS, Config

FILE: Final = Path(__file__).parents[1] / "docs" / "configuration.md"
MARK: Final = "<!-- `python -m tools` writes the rest of this page from zetcd/config. -->"
_UNITS: Final = (("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10))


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
    blocks = [by_hand + MARK, "## Top-level settings"]
    for group, rows in groupby(_rows(Config), key=lambda row: row.group):
        blocks += [f"### {group[0].upper()}{group[1:]}", _table(rows)]
    blocks.append("## Sections")
    for kind in dict.fromkeys(SECTIONS.values()):
        names, _, about = _markdown(inspect.getdoc(kind) or "").partition(": ")
        blocks += [f"### {names}", f"{about[0].upper()}{about[1:]}", _table(_rows(kind))]
    return "\n\n".join(blocks) + "\n"


def _table(rows: Iterator[Row]) -> str:
    head = ["| Setting | Default | Allowed | Meaning |", "| --- | --- | --- | --- |"]
    return "\n".join([*head, *(row.line for row in rows)])


def _rows(kind: type) -> Iterator[Row]:
    comments = _comments(kind)
    defaults = dict(line.split(" = ", 1) for line in write_section(kind(), is_whole=True))
    for each in fields(kind):
        if "rule" not in each.metadata:
            continue
        key, (group, description) = key_of(each.name), comments[each.name]
        assert description, f"{kind.__name__}.{each.name} needs a `#:` comment"
        is_size = "bytes" in key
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
    return next((f"{count / size:g} {unit}" for unit, size in _UNITS if count >= size), f"{count}")
