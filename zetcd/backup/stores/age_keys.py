"""Encrypts archives with age (https://age-encryption.org), a format that other programs can also read.

The archiver only needs public keys. Restoring requires the secret key file.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path

import pyrage  # type: ignore[import-untyped]

from zetcd.common.saved_text import plain_text
from zetcd.core.archive.segment import Cipher
from zetcd.errors import ArchiveMismatch, InvalidArgument

_COMMENT = "#"
_QUOTES = "\"'`\u2018\u2019\u201c\u201d"
_KEY_LENGTH = 74
_KEY_FORM = f"AGE-SECRET-KEY-1…, {_KEY_LENGTH} characters"
#: A title ends at the archive's URL, or at anything that resembles a secret key.
_AFTER_TITLE = re.compile(r"#\sarchive:|(?i:AGE-SECRET)|[0-9A-Z]{40}")
_FILE_BYTES_MAX = 4 * 1024 * 1024
#: The start of a secret key (which may be commented out), of the archive's URL, or of a comment that follows a key.
_LINE_START = re.compile(r"(?:#\s*)?AGE-SECRET-KEY-1|#\sarchive:|(?<=1[0-9A-Z]{58})(?=\s*#)")


def encryptor_for(recipients: Sequence[str]) -> Cipher:
    """Return a function that encrypts data for the given public keys.

    Raises:
        InvalidArgument: a recipient is not a valid public key.
    """
    keys = []
    for each in recipients:
        try:
            keys.append(pyrage.x25519.Recipient.from_str(each))
        except pyrage.RecipientError:
            limit = "a public key such as age1…, as printed by zetcd backup key"
            shown = "a secret key" if each.upper().startswith("AGE-SECRET") else each
            raise InvalidArgument(field="--recipient", value=shown, limit=limit) from None

    def seal(content: bytes) -> bytes:
        return bytes(pyrage.encrypt(content, keys))

    return seal


def identity_lines(file: Path) -> list[str]:
    """Return an identity file's lines, even if a password manager or a mail has joined, quoted or wrapped them.

    A pipe can be read only once, so its contents are remembered.
    """
    text = (_read if file.is_file() else _read_once)(file)
    lines = text.splitlines()
    if "\n" not in text.strip():
        lines = [each.strip() for each in _LINE_START.sub(r"\n\g<0>", text).strip().splitlines()]
    lines = list(map(_unquoted, lines))
    # Only keys are unwrapped, because their checksum exposes a wrong guess. Lines keep their numbers.
    for place in range(1, len(lines)):
        joined = lines[place - 1].strip() + lines[place].strip()
        if joined.startswith("AGE-") and len(joined) <= _KEY_LENGTH and lines[place].strip():
            lines[place - 1 : place + 1] = "", joined
    return lines


def _unquoted(line: str) -> str:
    """Remove the quotes around a line, unless it is a comment, which may name an archive that ends with one."""
    return line if line.lstrip().startswith(_COMMENT) else line.strip().strip(_QUOTES)


def _read(file: Path) -> str:
    with file.open("rb") as opened:
        return plain_text(opened.read(_FILE_BYTES_MAX), file)


_read_once = cache(_read)


class Identities:
    """The secret keys loaded from an identity file."""

    def __init__(self, file: Path) -> None:
        """Read the keys from the file.

        Raises:
            InvalidArgument: the file contains no keys, or a line below its title is not a valid key.
            OSError: the file cannot be read.
        """
        self._file = file
        self._keys = []
        is_title = True
        # Keep the file's contents out of the error messages, because they may include a secret.
        for number, line in enumerate(map(str.strip, identity_lines(file)), 1):
            is_title = is_title and not _AFTER_TITLE.search(line)
            if is_title or not line or line.startswith(_COMMENT):
                continue
            try:
                self._keys.append(pyrage.x25519.Identity.from_str(line))
            except pyrage.IdentityError:
                raise InvalidArgument(
                    f"line {number} of {file} is neither a comment (#) nor an intact key ({_KEY_FORM}). If it "
                    "continues the line above it, join the two"
                ) from None
        if not self._keys:
            raise InvalidArgument(
                f"{file} is not an archive's recovery file or key file: it has no key ({_KEY_FORM})"
            )

    @property
    def recipients(self) -> tuple[str, ...]:
        """The corresponding public keys."""
        return tuple(str(each.to_public()) for each in self._keys)

    def unseal(self, content: bytes) -> bytes:
        """Decrypt content with these keys.

        Raises:
            ArchiveMismatch: none of the keys can decrypt the content.
        """
        try:
            return bytes(pyrage.decrypt(content, self._keys))
        except pyrage.DecryptError as error:
            raise ArchiveMismatch(
                f"cannot decrypt an archive file with the keys in {self._file} ({error}): run zetcd backup list "
                "to see which keys each restore point requires. A key file can contain multiple keys"
            ) from None


def write_identity(file: Path) -> str:
    """Generate a secret key, write it to a new file that only its owner can read, and return the public key.

    Raises:
        OSError: the file already exists or cannot be written.
    """
    key = pyrage.x25519.Identity.generate()
    public = str(key.to_public())
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with os.fdopen(descriptor, "w") as opened:
        opened.write(f"# public key: {public}\n{key}\n")
        opened.flush()
        os.fsync(descriptor)
    return public
