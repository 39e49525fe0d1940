"""Names the characters from web pages and word processors that are invisible, or look like ordinary ones."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

_LOOKALIKES: Final = {
    **dict.fromkeys(
        "\u2018\u2019\u201c\u201d\u201e\u00ab\u00bb", 'replace it with a straight quote (")'
    ),
    **dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2212", "replace it with a hyphen (-)"),
}
_POSITION: Final = re.compile(r"\(at line (\d+), column (\d+)\)$")


def pasted_character(text: str) -> tuple[str, str] | None:
    r"""Return the name of the first such character in ``text`` and what to do about it, or None if there is none.

    >>> pasted_character("a\u00a0b")
    ('U+00A0 (no-break space)', 'replace it with an ordinary space, or delete it')
    """
    for each in text:
        if each in _LOOKALIKES or not (each.isascii() or each.isprintable()):
            name = unicodedata.name(each, "invisible character").lower()
            is_space = unicodedata.category(each) == "Zs"
            mend = "replace it with an ordinary space, or delete it" if is_space else "delete it"
            return f"U+{ord(each):04X} ({name})", _LOOKALIKES.get(each, mend)
    return None


def pasted_at_error(text: str, error: ValueError) -> tuple[str, str] | None:
    """Like `pasted_character`, for the character of ``text`` at which the TOML parser stopped with ``error``."""
    found = _POSITION.search(str(error))
    if found is None:
        return None
    line, column = int(found[1]), int(found[2])
    return pasted_character(text.split("\n")[line - 1][column - 1 : column])
