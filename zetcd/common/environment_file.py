"""Parses the ``*.env`` files, which systemd and shells read too. Nothing is expanded."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

_VALUE: Final = r"""(?:"((?:\\.|[^"\\])*)"|'([^']*)'|([^\r\n]*))(?=([^\r\n]*))"""


class Assignment(NamedTuple):
    """A variable and its value as it is written, which is in the one field that matches its quotes."""

    name: str
    double_quoted: str
    single_quoted: str
    bare: str
    #: The rest of the line after the closing quote.
    rest: str
    #: Whether the line begins with ``NAME=``. systemd ignores ``export NAME=``, and a shell rejects ``NAME =``.
    is_portable: bool
    start: int
    end: int

    @property
    def value(self) -> str:
        return unescape(self.double_quoted) or self.single_quoted or self.bare


def assignments(text: str, prefix: str = "", *, skips_blanks: bool = True) -> Iterator[Assignment]:
    """Yield the assignments to the variables whose names begin with ``prefix``, in order.

    Without ``skips_blanks``, a quote opens a value only directly after the equals sign.
    """
    blanks = r"[ \t]*" if skips_blanks else ""
    pattern = rf"(?ms)(?:^|(?<=\r))[^\S\r\n]*(export[ \t]+)?({prefix}\w+)( *)={blanks}{_VALUE}"
    for found in re.finditer(pattern, text):
        export, name, gap, double, single, bare, rest = found.groups("")
        is_portable = not (export or gap)
        yield Assignment(
            name, double, single, bare.strip(), rest.strip(), is_portable, *found.span()
        )


def unescape(text: str) -> str:
    """Remove the backslashes that protect a character between double quotes."""
    return re.sub(r'\\([\\"$`])', r"\1", text)
