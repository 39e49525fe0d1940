"""Defines the key file and the data format used for encryption at rest.

The key file contains one key per line, each consisting of 32 random bytes encoded in base64. Lines starting with ``#``
are comments. The first key is used for encryption, and any of the keys can be used for decryption. If the first line is
``clear``, new data is not encrypted. A key file looks like this::

    # openssl rand -base64 32
    5vXq0Jt2l9yBzn1pKq0mF3c0pTnQy8m1g3aSx4w7rZk=

Encrypted data includes the id of the key required to decrypt it::

    0      1          5               21          33
    +------+----------+---------------+-----------+-----------------+------------+
    | 0xC1 | key id   | salt          | nonce     | AES-256-GCM     | tag (16)   |
    +------+----------+---------------+-----------+-----------------+------------+

Unencrypted store records and log batches never begin with 0xC1, so the first byte shows whether data is encrypted.

Each process derives its own encryption key by applying HMAC-SHA-256 to the configured key and a random salt. This makes
random nonces safe no matter how much data a cluster writes, and a cloned process does not reuse any nonces.

Invariants
    - Keys never appear in error messages or reprs.
    - Decryption succeeds only with the same ``place`` argument that was used for encryption.
"""

from __future__ import annotations

import binascii
import hmac
import os
import struct
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Final

from zetcd.common.keys.unreadable import advice_for
from zetcd.common.saved_text import plain_text
from zetcd.errors import ConfigError, DamagedCiphertext, MissingEncryptionKey, Problem

if TYPE_CHECKING:
    # At run time, the cryptography package is only imported on members that have encryption keys.
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

#: The byte that marks the start of encrypted data. MessagePack never uses this byte, and no revision is ever large
#: enough to have it as its first byte.
MARK: Final = b"\xc1"
#: The key id that denotes unencrypted data.
CLEAR: Final = 0
#: The ``place`` argument used when encrypting log entry data.
LOG: Final = b"log"
#: The environment variable that specifies the key file. It is used by ``zetcd etcd`` and by tools that read archives or
#: a stopped member's data.
KEY_FILE_VARIABLE: Final = "ZETCD_ENCRYPTION_KEY_FILE"
#: The environment variable that sets ``encryption-required`` for ``zetcd etcd``.
REQUIRED_VARIABLE: Final = "ZETCD_ENCRYPTION_REQUIRED"
#: The note printed when a snapshot is exported in etcd's format while encryption keys are configured.
EXPORT_NOTE: Final = (
    "the snapshot is not encrypted, so anyone with access to the file can read all values"
)
#: The size overhead of encryption, in bytes.
OVERHEAD_BYTES: Final = 49

_SETTING: Final = "encryption-key-file"
_KEY_FILE_ADVICE: Final = (
    f"set {_SETTING} (or the {KEY_FILE_VARIABLE} environment variable if you are using the zetcd etcd command or "
    "the command-line tools)"
)
_HEAD: Final = struct.Struct(">cI16s")
_SALT_BYTES: Final = 16
_NONCE_BYTES: Final = 12
_NONCE_END: Final = _HEAD.size + _NONCE_BYTES
_KEY_BYTES: Final = 32
#: The maximum number of messages to encrypt with one salt. This limits the probability of a nonce collision to 2^-33
#: (NIST SP 800-38D).
_MESSAGES_PER_SALT: Final = 2**32
#: The maximum number of per-process keys to cache. A few new keys are derived every time a member starts.
_CIPHERS_MAX: Final = 1024
#: The maximum size of a key file.
_FILE_BYTES_MAX: Final = 64 * 1024
#: The reader cannot know whether encrypted data exists, so its advice never suggests a new key.
_RESTORE_HINT: Final = (
    "correct the file or restore it from a copy, because encrypted data needs its original keys"
)


def key_name(key_id: int) -> str:
    """Return a fingerprint that identifies a key in messages without revealing the key itself."""
    return f"{key_id:08x}"


def key_of(content: bytes) -> int:
    """Return the id of the key that ``content`` was encrypted with, or `CLEAR` if it is unencrypted."""
    key_id: int = _HEAD.unpack_from(content)[1] if content[:1] == MARK else CLEAR
    return key_id


class EncryptionKeys:
    """The encryption keys available to a process. Nothing is encrypted until a key is selected with `use`."""

    def __init__(self, keys: Iterable[bytes | None], source: str = "") -> None:
        """Initialize with the 32-byte keys read from ``source``, in order of preference.

        A None entry stands for no encryption.
        """
        self._source = source
        self._keys: dict[int, bytes] = {}
        preferred: list[int] = []
        for key in keys:
            key_id = CLEAR if key is None else _id_of(key)
            preferred.append(key_id)
            if key is not None:
                self._keys[key_id] = key
        self._preferred = tuple(preferred)
        #: The id of the key currently used for encryption.
        self.current = CLEAR
        self._ciphers: dict[bytes, AESGCM] = {}
        self._head = b""
        self._cipher: AESGCM
        self._messages_left = 0

    @property
    def ids(self) -> tuple[int, ...]:
        """All key ids, in ascending order."""
        return tuple(sorted(self._keys))

    @property
    def allows_clear(self) -> bool:
        """Whether the key file contains a ``clear`` line."""
        return CLEAR in self._preferred

    def copy(self) -> EncryptionKeys:
        """Return a copy that has the same keys but selects its current key independently."""
        return EncryptionKeys([self._keys.get(each) for each in self._preferred], self._source)

    def preferred_key(self, known: Collection[int]) -> int:
        """Return the id of the preferred encryption key that all readers have, or `CLEAR` for no encryption.

        ``known`` contains the ids of the keys that are available to all readers.
        """
        return next((each for each in self._preferred if each == CLEAR or each in known), CLEAR)

    def use(self, key_id: int) -> None:
        """Use the given key for all subsequent encryption."""
        if key_id != self.current:
            self.current = key_id
            self._messages_left = 0

    def missing(self, ids: Iterable[int]) -> MissingEncryptionKey | None:
        """Return an error listing the keys in ``ids`` that are missing, or None if all are available."""
        names = [key_name(each) for each in ids if each != CLEAR and each not in self._keys]
        if not names:
            return None
        where = f"missing from {self._source}" if self._source else f"needed: {_KEY_FILE_ADVICE}"
        return MissingEncryptionKey(f"key {', '.join(names)} is {where}")

    def is_current(self, content: bytes) -> bool:
        """Return whether ``content`` is encrypted with the current key."""
        return key_of(content) == self.current

    def encrypt(self, content: bytes, place: bytes) -> bytes:
        """Encrypt data to be stored at ``place``. The same ``place`` is required to decrypt it."""
        if self.current == CLEAR:
            return content
        if not self._messages_left:
            self._messages_left = _MESSAGES_PER_SALT
            self._head = _HEAD.pack(MARK, self.current, os.urandom(_SALT_BYTES))
            self._cipher = self._cipher_of(self._head)
        self._messages_left -= 1
        nonce = os.urandom(_NONCE_BYTES)
        return self._head + nonce + self._cipher.encrypt(nonce, content, place)

    def decrypt(self, content: bytes, place: bytes) -> bytes:
        """Decrypt ``content``, or return it unchanged if it is not encrypted.

        Raises:
            MissingEncryptionKey: the required key is not available to this process.
            DamagedCiphertext: the data has been modified, or was encrypted for a different ``place``.
        """
        if content[:1] != MARK:
            return content
        head = content[: _HEAD.size]
        cipher = self._ciphers.get(head)
        try:
            if cipher is None:
                cipher = self._cipher_of(head)
            return cipher.decrypt(content[_HEAD.size : _NONCE_END], content[_NONCE_END:], place)
        except _invalid_tag(), ValueError, struct.error:
            raise DamagedCiphertext(f"failed to decrypt {len(content)} bytes") from None

    def peek(self, start: bytes) -> bytes:
        """Decrypt the start of some data without authenticating it, for a comparison with a copy.

        Return b"" unless this process has already used the data's key and salt.
        """
        if start[:1] != MARK:
            return start
        cipher = self._ciphers.get(start[: _HEAD.size])
        if cipher is None or len(start) <= _NONCE_END:
            return b""
        # GCM encrypts and decrypts with the same key stream. The new tag is discarded.
        rest = start[_NONCE_END:]
        return cipher.encrypt(start[_HEAD.size : _NONCE_END], rest, None)[: len(rest)]

    def _cipher_of(self, head: bytes) -> AESGCM:
        """Derive and cache the per-process cipher identified by the header ``head``."""
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # noqa: PLC0415

        _, key_id, salt = _HEAD.unpack(head)
        if error := self.missing((key_id,)):
            raise error
        if len(self._ciphers) >= _CIPHERS_MAX:
            del self._ciphers[next(iter(self._ciphers))]
        cipher = self._ciphers[head] = AESGCM(
            hmac.digest(self._keys[key_id], b"cipher" + salt, "sha256")
        )
        return cipher


def _invalid_tag() -> type[Exception]:
    from cryptography.exceptions import InvalidTag  # noqa: PLC0415

    return InvalidTag


#: The empty key set, used when no key file is configured. Trying to decrypt encrypted data with it raises a missing key
#: error.
NO_KEYS: Final = EncryptionKeys(())


def read_keys(path: str, *, is_required: bool = False) -> EncryptionKeys | None:
    """Load the keys from a key file, or return None if ``path`` is empty.

    Raises:
        ConfigError: the file is unreadable or invalid. Also raised if ``is_required`` is true and the file contains a
            ``clear`` line.
    """
    if not path:
        return None
    keys: list[bytes | None] = []
    for number, line in enumerate(_text(path).splitlines(), 1):
        text = line.strip()
        if not text or text.startswith("#"):
            continue
        key = None if text == "clear" else _key(text)
        if key is not None and len(key) != _KEY_BYTES:
            raise _unusable(
                path, f"line {number} is not a base64-encoded {_KEY_BYTES}-byte key", _RESTORE_HINT
            )
        if key is None and is_required:
            raise _unusable(
                path, f'line {number} is "clear"', "remove that line, or unset encryption-required"
            )
        if key in keys:
            raise _unusable(
                path, f"line {number} is a duplicate of an earlier line", "remove the duplicate"
            )
        keys.append(key)
    if not any(keys):
        raise _unusable(path, "contains no keys", _RESTORE_HINT)
    return EncryptionKeys(keys, path)


def keys_of_environment(configured: str = "") -> EncryptionKeys | None:
    """Load the encryption keys for a tool (as opposed to a member) and select the preferred key.

    Return None if no key file is configured.

    Args:
        configured: the value of the ``encryption-key-file`` setting, which takes precedence over `KEY_FILE_VARIABLE`.

    Raises:
        ConfigError: the key file is unreadable or invalid.
    """
    keys = read_keys(configured or os.environ.get(KEY_FILE_VARIABLE, ""))
    if keys is not None:
        keys.use(keys.preferred_key(keys.ids))
    return keys


def _id_of(key: bytes) -> int:
    """Derive a key's id from the key itself, so that users do not have to assign ids."""
    return int.from_bytes(hmac.digest(key, b"id", "sha256")[:4], "big") or 1


def _key(text: str) -> bytes:
    try:
        return binascii.a2b_base64(text, strict_mode=True)
    except ValueError:
        return b""


def _text(path: str) -> str:
    try:
        with Path(path).open("rb") as stream:
            data = stream.read(_FILE_BYTES_MAX + 1)
        if len(data) <= _FILE_BYTES_MAX:
            return plain_text(data, path)
    except OSError as error:
        is_missing = isinstance(error, FileNotFoundError)
        advice = (
            "correct the path, or restore the file from a copy" if is_missing else advice_for(error)
        )
        raise _unusable(path, f"cannot be read: {error.strerror}", advice) from None
    except ValueError:
        pass
    raise _unusable(path, "is not a valid plain-text key file", _RESTORE_HINT)


def _unusable(path: str, why: str, advice: str) -> ConfigError:
    return ConfigError(problems=[Problem(_SETTING, f'"{path}"', why, advice)])
