"""Formats the human-readable output of ``du``, including the size table and the progress line."""

from __future__ import annotations

from typing import Final

from zetcd.api.sizes import LargestChildren, size_of
from zetcd.common.shell_text import shell_quote
from zetcd.common.units import binary_size_text
from zetcd.health.words import pluralize
from zetcd.messages.browse import ChildSize
from zetcd.messages.request_text import printable

_COLUMNS: Final = ("SIZE", "SHARE", "KEYS", "LIVE", "OLD REVISIONS", "HISTORY")
_NUMBERS: Final = ("keys", "live_bytes", "old_revisions", "history_bytes")


def key_text(key: bytes) -> str:
    """Format a key as a single unambiguous line, escaping any terminal control characters."""
    return printable(key.replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace"))


def progress_text(total: ChildSize, keys_left: int) -> str:
    """Return a progress line showing how much data has been scanned so far."""
    percent = min(99, 100 * total.keys // max(1, total.keys + keys_left))
    return f"{percent}%: {pluralize(total.keys, 'key', 'keys')}, {binary_size_text(size_of(total))} so far"


def du_lines(largest: LargestChildren, separator: bytes, program: str = "zetcdctl") -> list[str]:
    """Return the lines of the size table, followed by a suggested command for inspecting the largest child."""
    total, children = largest.total, largest.children
    if not children:
        where = f" starts with {key_text(total.key)}" if total.key else " exists"
        return [f"No readable key{where}."]
    named = [(each, _name(each, separator)) for each in children]
    if others := largest.child_count - len(children):
        rest = {
            at: getattr(total, at) - sum(getattr(each, at) for each in children) for at in _NUMBERS
        }
        named.append(
            (ChildSize(b"", is_prefix=True, **rest), f"({pluralize(others, 'other', 'others')})")
        )
    named.append((total, "(total)"))
    rows = [_COLUMNS, *(_cells(each, size_of(total)) for each, _ in named)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    names = ["NAME", *(name for _, name in named)]
    lines = [
        "  ".join([*map(str.rjust, row, widths, strict=False), name])
        for row, name in zip(rows, names, strict=True)
    ]
    first = children[0]
    if first.is_prefix and first.key != total.key and separator and first.key.endswith(separator):
        lines += _next_step(first, separator, program)
    return lines


def _name(child: ChildSize, separator: bytes) -> str:
    is_cut = child.is_prefix and not (separator and child.key.endswith(separator))
    return key_text(child.key) + "..." * is_cut


def _cells(child: ChildSize, whole: int) -> tuple[str, ...]:
    return (
        binary_size_text(size_of(child)),
        f"{100 * size_of(child) / whole:.0f} %",
        f"{child.keys:,}",
        binary_size_text(child.live_bytes),
        f"{child.old_revisions:,}",
        binary_size_text(child.history_bytes),
    )


def _next_step(child: ChildSize, separator: bytes, program: str) -> list[str]:
    words = [program, "du"]
    if separator != b"/":
        words.append(f"--separator={shell_quote(separator)}")
    if child.key.startswith(b"-"):
        words.append("--")
    return [
        "",
        "For a breakdown of the largest prefix, run:",
        f"    {' '.join(words)} {shell_quote(child.key)}",
    ]
