"""Writes a table as CSV, with plain numbers that a spreadsheet or a script can read."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from bench.report.tables import NOTHING, Table

_NUMBER = r"-?\d+(?:,\d{3})*(?:\.\d+)?"
_FIGURE = re.compile(
    rf"(?P<mark>†)?(?P<value>{_NUMBER})(?:[x\N{{MULTIPLICATION SIGN}}]| ?(?P<unit>ms|%))?"
    rf"(?: \[(?P<least>{_NUMBER}) to (?P<greatest>{_NUMBER})\])?"
)


def write_csv(table: Table, path: Path) -> None:
    """Write the table. Units move to the heading, and ranges and marks get columns of their own."""
    columns = [
        column
        for name, *cells in zip(table.columns, *table.rows, strict=True)
        for column in _split(name, cells)
    ]
    with path.open("w", newline="", encoding="utf-8") as file:
        csv.writer(file, lineterminator="\n").writerows(zip(*columns, strict=True))


def _split(name: str, cells: Sequence[str]) -> Iterator[list[str]]:
    """Yield the CSV columns for one of the table's columns, each starting with its heading."""
    figures = [_FIGURE.fullmatch(cell) for cell in cells]

    def part(group: str) -> list[str]:
        return [((each and each[group]) or "").replace(",", "") for each in figures]

    unit = max(part("unit"), default="")
    values = [value or cell for value, cell in zip(part("value"), cells, strict=True)]
    yield [f"{name} ({unit})" if unit else name, *("" if v == NOTHING else v for v in values)]
    for end in ("least", "greatest"):
        if any(part(end)):
            yield [f"{name} {end}", *part(end)]
    if any(part("mark")):
        yield [f"{name} limited by CPU", *(str(int(bool(each))) for each in part("mark"))]
