"""The "table" output format, which renders members, endpoints and limits as ASCII tables."""

from __future__ import annotations

from collections.abc import Sequence

from zetcd.commands.zetcdctl.printer import (
    HASH_COLUMNS,
    HEALTH_COLUMNS,
    LIMIT_COLUMNS,
    MEMBER_COLUMNS,
    STATUS_COLUMNS,
    HashList,
    HealthList,
    Origin,
    Printable,
    StatusList,
    hash_rows,
    limit_rows,
    lower,
    member_rows,
    status_rows,
    unsupported,
)
from zetcd.common.go_text import duration_text
from zetcd.messages.cluster import MemberListResponse
from zetcd.messages.limits import LimitListResponse


def render(what: Printable, _origin: Origin, _is_hex: bool) -> bytes:
    """Render a result as a table.

    Raises:
        CtlError: the result cannot be displayed as a table.
    """
    if isinstance(what, MemberListResponse):
        return draw(MEMBER_COLUMNS, member_rows(what))
    if isinstance(what, StatusList):
        return draw(STATUS_COLUMNS, status_rows(what))
    if isinstance(what, HashList):
        return draw(HASH_COLUMNS, hash_rows(what))
    if isinstance(what, LimitListResponse):
        return _draw_limits(limit_rows(what))
    if isinstance(what, HealthList):
        rows = [
            (each.endpoint, lower(each.is_healthy), duration_text(each.took_seconds), each.error)
            for each in what.items
        ]
        return draw(HEALTH_COLUMNS, rows)
    raise unsupported("table")


def _draw_limits(rows: Sequence[Sequence[str]]) -> bytes:
    """Render the limits table, omitting the last three columns if they are all empty."""
    end = len(LIMIT_COLUMNS) if any(any(row[-3:]) for row in rows) else -3
    return draw(LIMIT_COLUMNS[:end], [row[:end] for row in rows])


def draw(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> bytes:
    """Render a table with centered headings and right-aligned cells."""
    titles = [column.replace("_", " ").upper() for column in columns]
    widths = [max(map(len, cells)) for cells in zip(titles, *rows, strict=True)]
    rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    head = [_centred(title, width) for title, width in zip(titles, widths, strict=True)]
    lines = [rule, _row(head), rule]
    for row in rows:
        cells = [cell.rjust(width) for cell, width in zip(row, widths, strict=True)]
        lines.append(_row(cells))
    return "".join(f"{line}\n" for line in [*lines, rule]).encode()


def _centred(title: str, width: int) -> str:
    return (" " * ((width - len(title)) // 2) + title).ljust(width)


def _row(cells: Sequence[str]) -> str:
    return "|" + "|".join(f" {cell} " for cell in cells) + "|"
