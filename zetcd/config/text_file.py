"""The text of configuration files, however an editor saved them."""

from __future__ import annotations

import codecs
from pathlib import Path
from typing import Final

#: Marks at the beginning of a file, and what they mean; the longer ones first, as they begin like others.
_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)


def read_text(path: Path) -> str:
    r"""Return the text of a file in UTF-8, or in what its byte-order mark says; lines end with ``\n``.

    Raises:
        OSError: it cannot be read.
        ValueError: it is no such text; the message names the line.
    """
    content = path.read_bytes()
    mark, encoding = next(
        ((mark, encoding) for mark, encoding in _MARKS if content.startswith(mark)),
        (b"", _unmarked(content)),
    )
    content = content[len(mark) :]
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(
            f"line {line} is not {encoding.upper()}: byte 0x{content[error.start]:02x}"
        ) from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _unmarked(content: bytes) -> str:
    """Return the encoding of a file without a mark: its first character is an ASCII one."""
    if content[1:2] == b"\0":
        return "utf-16-le"
    return "utf-16-be" if content[:1] == b"\0" else "utf-8"
