"""Decrypts log and archive entries for the applier."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from zetcd.common.keys.encryption import LOG, MARK, NO_KEYS, EncryptionKeys
from zetcd.messages.raft import LogEntry


def decrypt_entries(entries: Sequence[LogEntry], keys: EncryptionKeys | None) -> Sequence[LogEntry]:
    """Return the decrypted entries. ``keys`` is None if there are no encryption keys.

    Raises:
        MissingEncryptionKey: an entry was encrypted with a key that is not available.
        DamagedCiphertext: an entry's ciphertext has been altered.
    """
    if not any(entry.data[:1] == MARK for entry in entries):
        return entries
    decrypt = (keys or NO_KEYS).decrypt
    return [replace(entry, data=decrypt(entry.data, LOG)) for entry in entries]
