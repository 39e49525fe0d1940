"""Decodes the text files that people save with editors, terminals and password managers.

A file that consists of a password or an HMAC secret is not decoded, because each of its bytes is part of the secret.
"""

from __future__ import annotations

import codecs

#: Byte-order marks and their encodings. Longer marks are listed first because a shorter mark can be a prefix of a
#: longer one.
_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)


def decode_text(content: bytes, errors: str = "strict") -> str:
    """Decode a file as UTF-8, unless its first bytes indicate another encoding, and drop its byte-order mark.

    Raises:
        ValueError: the file cannot be decoded with the handler ``errors``. The message includes the line number.
    """
    mark, encoding = next(
        ((mark, encoding) for mark, encoding in _BYTE_ORDER_MARKS if content.startswith(mark)),
        (b"", _guess_encoding(content)),
    )
    content = content[len(mark) :]
    try:
        return content.decode(encoding, errors)
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(
            f"line {line} is not valid {encoding.upper()}: unexpected byte 0x{content[error.start]:02x}"
        ) from None


def plain_text(content: bytes, errors: str = "replace") -> str:
    r"""Decode a file that has one item on each line, and normalize its line endings to ``\n``.

    Comments may have any encoding. Byte-order marks are also dropped where files were concatenated.
    """
    return with_newlines(decode_text(content, errors)).replace("\n\ufeff", "\n")


def with_newlines(text: str) -> str:
    r"""Normalize line endings to ``\n``."""
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _guess_encoding(content: bytes) -> str:
    """Guess the encoding of a file without a byte-order mark, assuming that its first character is ASCII."""
    if content[1:2] == b"\0":
        return "utf-16-le"
    return "utf-16-be" if content[:1] == b"\0" else "utf-8"
