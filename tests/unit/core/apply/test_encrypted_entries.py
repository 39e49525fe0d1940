"""Tests that encrypted entries from logs and archives are applied just like unencrypted ones."""

from __future__ import annotations

import pytest

from zetcd.common.keys.encryption import LOG, EncryptionKeys
from zetcd.core.apply.encrypted_entries import decrypt_entries
from zetcd.errors import MissingEncryptionKey
from zetcd.messages.raft import EntryType, LogEntry

CLEAR = [LogEntry(EntryType.NORMAL, 1, 1, b""), LogEntry(EntryType.NORMAL, 1, 2, b"\x93batch")]


def test_entries_come_out_in_clear_whatever_they_were() -> None:
    keys = EncryptionKeys([b"k" * 32])
    keys.use(keys.ids[0])
    sealed = LogEntry(EntryType.NORMAL, 1, 3, keys.encrypt(b"\x93secret", LOG))
    assert decrypt_entries(CLEAR, None) is CLEAR
    opened = decrypt_entries([*CLEAR, sealed], keys)
    assert opened == [*CLEAR, LogEntry(EntryType.NORMAL, 1, 3, b"\x93secret")]
    with pytest.raises(MissingEncryptionKey):
        decrypt_entries([sealed], None)
