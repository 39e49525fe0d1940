"""Quotes users' text in commands that are printed for a shell."""

from __future__ import annotations

import shlex


def shell_quote(name: bytes) -> str:
    r"""Quote bytes for a POSIX shell, using only printable ASCII, except for newlines at the end.

    >>> print(shell_quote(b"/a b/"), shell_quote(b"a\xff"))
    '/a b/' "$(printf 'a\377')"
    """
    text = name.decode("latin-1")
    if text.isascii() and text.isprintable():
        return shlex.quote(text)
    if text.endswith("\n"):
        # Command substitution would strip them.
        start = name.rstrip(b"\n")
        return shell_quote(start) + shlex.quote(text[len(start) :])
    escaped = (
        each if each.isascii() and (each.isalnum() or each == "/") else f"\\{ord(each):03o}"
        for each in text
    )
    return f"\"$(printf '{''.join(escaped)}')\""


def shell_word(text: str) -> str:
    """Quote text for a POSIX shell. Printable characters of any language stay readable."""
    if text.isprintable():
        return shlex.quote(text)
    return shell_quote(text.encode("utf-8", "surrogateescape"))
