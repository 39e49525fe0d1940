"""Tests that table values are encrypted in the file and decrypted for readers."""

from __future__ import annotations

from pathlib import Path

import lmdb
import pytest

from tests.unit.runtime.lmdb.stores import using
from zetcd.core.apply.tables import Identity, initialise, save_encryption_keys
from zetcd.core.mvcc.backend import Table
from zetcd.errors import MissingEncryptionKey
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.failures import is_damage

VALUES = {bytes([number]): b"secret %d" % number for number in range(10)}


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Return the directory of a store with encrypted values."""
    backend = LmdbBackend(tmp_path, map_bytes=1 << 24, keys=using())
    initialise(backend, Identity(1, 2), ())
    with backend.write() as transaction:
        save_encryption_keys(transaction, using().ids)
        for key, value in VALUES.items():
            transaction.table(Table.REV).append(key, value)
        transaction.table(Table.AUTH).put(b"u", b"secret of a user")
    backend.close()
    return tmp_path


def test_readers_see_values_and_the_file_has_none(directory: Path) -> None:
    backend = LmdbBackend(directory, map_bytes=1 << 24, readonly=True, keys=using())
    with backend.read() as transaction:
        table = transaction.table(Table.REV)
        assert dict(table.scan(b"", None)) == VALUES
        assert table.get(b"\x01") == VALUES[b"\x01"]
        assert table.get(b"x") is None
        assert table.get_many([b"\x02", b"\x01"]) == [VALUES[b"\x02"], VALUES[b"\x01"]]
        assert (table.count(), table.last_key()) == (10, b"\x09")
        assert transaction.table(Table.AUTH).get(b"u") == b"secret of a user"
    backend.close()
    assert b"secret" not in (directory / "data.mdb").read_bytes()


def test_nobody_opens_it_without_the_key(directory: Path) -> None:
    with pytest.raises(MissingEncryptionKey, match="needed: set encryption-key-file"):
        LmdbBackend(directory, map_bytes=1 << 24)
    with pytest.raises(MissingEncryptionKey, match="missing from /disk"):
        LmdbBackend(directory, map_bytes=1 << 24, keys=using(b"x" * 32))
    # No encryption key is required if values are never read.
    LmdbBackend(directory, map_bytes=1 << 24, has_values=False).close()


def test_a_value_that_was_moved_to_another_key_counts_as_damage(directory: Path) -> None:
    backend = LmdbBackend(directory, map_bytes=1 << 24, has_values=False)
    with backend.write() as transaction:
        table = transaction.table(Table.REV)
        moved = table.get(b"\x01")
        assert moved is not None
        table.put(b"\x02", moved)
    backend.close()
    backend = LmdbBackend(directory, map_bytes=1 << 24, keys=using())
    with backend.read() as transaction, pytest.raises(lmdb.CorruptedError) as caught:
        transaction.table(Table.REV).get(b"\x02")
    backend.close()
    assert is_damage(caught.value)


def test_an_unencrypted_record_in_an_encrypted_store_counts_as_damage(directory: Path) -> None:
    backend = LmdbBackend(directory, map_bytes=1 << 24, has_values=False)
    with backend.write() as transaction:
        transaction.table(Table.REV).put(b"\x02", b"forged")
    backend.close()
    backend = LmdbBackend(directory, map_bytes=1 << 24, keys=using())
    with backend.read() as transaction, pytest.raises(lmdb.CorruptedError) as caught:
        dict(transaction.table(Table.REV).scan(b"", None))
    backend.close()
    assert is_damage(caught.value)
