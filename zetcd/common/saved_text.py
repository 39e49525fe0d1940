"""Decodes the text files that people save with editors, terminals and password managers.

A file that consists of a password or an HMAC secret is not decoded, because each of its bytes is part of the secret.
"""

from __future__ import annotations

import errno


class NotUtf8(OSError):
    """Raised for a file in another encoding. Callers report it like any other file that they cannot read."""

    def __init__(self, file: object, line: int) -> None:
        super().__init__(errno.EILSEQ, f"line {line} is not UTF-8 text", str(file))

    def __str__(self) -> str:
        return f"{self.filename}: {self.strerror}; save the file as UTF-8"


def decode_text(content: bytes, file: object) -> str:
    """Decode the content of ``file`` as UTF-8, with or without a byte-order mark, or raise `NotUtf8`."""
    try:
        text = content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        raise NotUtf8(file, error.object.count(b"\n", 0, error.start) + 1) from None
    # UTF-16 can be valid UTF-8, and would then appear to contain no keys or variables.
    if "\0" in text:
        raise NotUtf8(file, text.count("\n", 0, text.index("\0")) + 1)
    return text


def plain_text(content: bytes, file: object) -> str:
    r"""Decode a file that has one item on each line, and normalize its line endings to ``\n``.

    Byte-order marks are also dropped where files were concatenated.
    """
    return with_newlines(decode_text(content, file)).replace("\n\ufeff", "\n")


def with_newlines(text: str) -> str:
    r"""Normalize line endings to ``\n``."""
    return text.replace("\r\n", "\n").replace("\r", "\n")
