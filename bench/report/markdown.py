"""Formats tables as Markdown."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bench.report.curve import SYSTEMS

Row = Sequence[str]


def markdown(columns: Row, rows: Iterable[Row], labels: int = 1) -> str:
    """Return a Markdown table with ``labels`` leading text columns, or an empty string if there are no rows."""
    body = list(rows)
    rules = ["---"] * labels + ["--:"] * (len(columns) - labels)
    return markdown_rows([columns, rules, *body]) if body else ""


def markdown_rows(rows: Iterable[Row]) -> str:
    """Return the rows of a Markdown table without a header."""
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def for_both(*headings: str) -> list[str]:
    """Expand each heading into one for etcd and one for zetcd."""
    return [f"{heading}, {system}" for heading in headings for system in SYSTEMS]
