"""Creates and reads the key files used to encrypt native protocol connections.

Each line contains a key followed by its owner's name. Lines starting with ``#`` are comments.

    curve-public Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID alice
    curve-secret D:)Q[IlAW!ahhC2ac:9*A}h:p?([4%wOTJ%JR%cs alice

A file can contain any number of public keys, so files can be concatenated with ``cat``. Keys use ZeroMQ's Z85 encoding
(RFC 32).

Invariant: secret keys never appear in error messages or reprs.
"""

from __future__ import annotations

import os
import struct
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

import zmq
from zmq.utils import z85

from zetcd.common.keys.unreadable import advice_for
from zetcd.common.presence import exists
from zetcd.common.saved_text import plain_text

_PUBLIC: Final = "curve-public"
_SECRET: Final = "curve-secret"  # noqa: S105 - a word before keys
_KEY_CHARACTERS: Final = 40
_KEY_BYTES: Final = 32
#: The maximum size of a key file. This is enough for a million clients.
_FILE_BYTES_MAX: Final = 128 * 1024 * 1024
_CREATE_HINT: Final = "generate a key pair with: zetcd keys NAME"
_WRITABLE: Final = "use --dir to specify an existing, writable directory"


class UnusableKeys(ValueError):
    """Raised when a key file is invalid or cannot be read or written."""

    def __init__(self, path: str, why: str, mend: str) -> None:
        """Build the error message from the file path, the reason and the suggested fix."""
        super().__init__(f"{path}: {why}; {mend}")
        self.path = path
        self.why = why
        self.mend = mend


@dataclass(frozen=True, slots=True)
class KeyPair:
    """A secret key and its matching public key, both Z85-encoded."""

    public: bytes
    secret: bytes = field(repr=False)
    #: The name of the key's owner.
    name: str = ""

    @classmethod
    def new(cls, name: str = "") -> KeyPair:
        public, secret = zmq.curve_keypair()
        return cls(public, secret, name)

    def secret_line(self) -> str:
        """Format the secret key as a line for a key file."""
        return f"{_SECRET} {_text(self.secret)} {self.name}\n"

    def public_line(self) -> str:
        """Format the public key as a line for a key file."""
        return f"{_PUBLIC} {_text(self.public)} {self.name}\n"


class KeyOwner(NamedTuple):
    """The owner of the key used to encrypt a connection."""

    #: The Z85-encoded public key.
    public: bytes
    #: The user name, or an empty string if the key is not associated with a user.
    name: str


class _Line(NamedTuple):
    number: int
    kind: str
    key: bytes
    name: str


def write_keys(directory: Path, name: str) -> tuple[Path, Path]:
    """Generate a key pair for ``name`` and return the paths of the secret and public key files.

    The secret key file is readable only by its owner.

    Raises:
        UnusableKeys: one of the files already exists or cannot be written, or ``name`` is not a valid file name.
    """
    if name != name.strip() or not name.isprintable() or "/" in name or name in ("", ".", ".."):
        raise UnusableKeys(
            repr(name),
            "is not a valid file name",
            "use only printable characters and no slashes",
        )
    _require_encryption(name)
    pair = KeyPair.new(name)
    secret, public = directory / f"{name}.key", directory / f"{name}.pub"
    for file in (secret, public):
        if exists(file):
            raise UnusableKeys(
                str(file), "already exists", "use --dir to specify a different directory"
            )
    _write(
        secret,
        0o600,
        f"# Anyone who has this file can authenticate as {name}.\n{pair.secret_line()}",
    )
    _write(public, 0o644, pair.public_line())
    return secret, public


def _text(key: bytes) -> str:
    return key.decode("ascii")


def _write(file: Path, mode: int, text: str) -> None:
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "w", encoding="utf-8") as stream:
            # Set the mode explicitly so that the umask does not affect it.
            if sys.platform != "win32":
                os.fchmod(descriptor, mode)
            stream.write(text)
    except OSError as error:
        why = f"cannot be written: {error.strerror}"
        raise UnusableKeys(str(file), why, _WRITABLE) from None


def read_pair(path: str) -> KeyPair:
    """Load a key pair from a file that contains exactly one secret key.

    Raises:
        UnusableKeys: the file is unreadable or invalid.
    """
    lines = list(_lines(path))
    secrets = [line for line in lines if line.kind == _SECRET]
    if not secrets:
        why = "contains only public keys" if lines else "contains no keys"
        raise UnusableKeys(path, why, f"specify the .key file, or {_CREATE_HINT}")
    if len(secrets) > 1:
        raise UnusableKeys(path, f"contains {len(secrets)} secret keys", "remove all but one")
    found = secrets[0]
    return KeyPair(zmq.curve_public(found.key), found.key, found.name)


def read_public(path: str) -> dict[bytes, str]:
    """Read a public key file and return a mapping from each key to its owner's name.

    Raises:
        UnusableKeys: the file is unreadable or invalid.
    """
    found: dict[bytes, str] = {}
    for line in _lines(path):
        if line.kind == _SECRET:
            why = f"line {line.number} contains a secret key, which should never be shared"
            raise UnusableKeys(path, why, "replace it with the public key from the .pub file")
        if found.setdefault(line.key, line.name) != line.name:
            why = f"the key for {line.name} on line {line.number} is already assigned to {found[line.key]}"
            raise UnusableKeys(path, why, "remove one of the two lines")
    return found


def _require_encryption(path: str) -> None:
    """Raise an error if ZeroMQ was built without encryption support."""
    if not zmq.has("curve"):
        why = "cannot be used because ZeroMQ was built without encryption support"
        raise UnusableKeys(
            path, why, "install pyzmq from a wheel, or install a libzmq built with libsodium"
        )


def _lines(path: str) -> Iterator[_Line]:
    _require_encryption(path)
    for number, text in enumerate(_content(path).splitlines(), 1):
        text = text.strip()
        if not text or text.startswith("#"):
            continue
        if text.startswith("-----BEGIN "):
            why = "contains TLS certificates or keys, which are meant for https:// endpoints"
            raise UnusableKeys(path, why, _CREATE_HINT)
        kind, key, name = (*text.split(maxsplit=2), "", "", "")[:3]
        if kind not in (_PUBLIC, _SECRET) or not _is_key(key) or not name.isprintable():
            why = f'line {number} is not of the form "{_PUBLIC} KEY NAME", where KEY is 40 characters long'
            raise UnusableKeys(path, why, _CREATE_HINT)
        yield _Line(number, kind, key.encode("ascii"), name)


def _content(path: str) -> str:
    try:
        with Path(path).open("rb") as stream:
            data = stream.read(_FILE_BYTES_MAX + 1)
        if len(data) <= _FILE_BYTES_MAX:
            return plain_text(data, path)
    except (OSError, ValueError) as error:
        # ValueError is raised if the path contains a null character.
        reason = error.strerror if isinstance(error, OSError) else error
        raise UnusableKeys(path, f"cannot be read: {reason}", advice_for(error)) from None
    raise UnusableKeys(path, "is not a valid plain-text key file", _CREATE_HINT)


def _is_key(text: str) -> bool:
    if len(text) != _KEY_CHARACTERS or not text.isascii():
        return False
    try:
        return len(z85.decode(text)) == _KEY_BYTES
    except KeyError, ValueError, struct.error:
        return False
