"""Tests that encrypting, rekeying and decrypting a live store does not change its hash."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.actors.apply.stores import opened
from zetcd.actors.apply.old_files import OldFiles
from zetcd.actors.apply.store_encryption import SLICE_RECORDS, StoreEncryption, missing_for_rebuild
from zetcd.common.keys.encryption import LOG, EncryptionKeys
from zetcd.core.apply.tables import Identity, adopt, load_encryption_keys
from zetcd.core.mvcc.state import StoreState, load_state, save_state
from zetcd.core.mvcc.store import StoreWriter
from zetcd.errors import MissingEncryptionKey
from zetcd.messages.kv import PutRequest
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.snapshot import FilesReplaced
from zetcd.offline.check.replay import hash_of
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.key_marker import KeyMarker
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

OLD, NEW = b"o" * 32, b"n" * 32


def put(store: DefragmentableStore, count: int) -> None:
    with store.write() as transaction:
        state: StoreState = load_state(transaction)
        writer = StoreWriter(transaction, state)
        for number in range(count):
            writer.execute_put(PutRequest(b"key%d" % number, b"secret %d" % number))
            writer.end()
        save_state(transaction, state)


def encryption_for(store, keys, directory):
    marker = KeyMarker(OSFileSystem(), str(directory / "snap"))
    return StoreEncryption(store, keys, lambda: 0.0, OldFiles(marker, is_new=False))


def encrypt(store: DefragmentableStore, encryption: StoreEncryption) -> list[str]:
    """Run encryption to completion as the apply actor would, and return the reported progress percentages."""
    shown = [str(encryption.progress().percent)]
    while encryption.wake_at() < float("inf"):
        encryption.advance()
        shown.append(str(encryption.progress().percent))
    if encryption.needs_new_file:
        encryption.defragmentation_began()
        store.begin_defragmentation()
        while (failure := store.defragment_step()) is None:
            pass
        encryption.defragmentation_ended(failure)
        shown.append(str(encryption.progress().percent))
    if encryption.replace_files_at() < float("inf"):
        assert shown[-1] == "99"
        assert encryption.progress().is_done
        with store.read() as transaction:
            request = encryption.old_files.request(load_state(transaction), 0.0)
        encryption.old_files.replaced(FilesReplaced(request.index))
        shown.append(str(encryption.progress().percent))
    return shown


def test_a_store_in_use_is_encrypted_gets_another_key_and_is_in_clear_again(tmp_path: Path) -> None:
    directory = tmp_path / "db"
    file = directory / "data.mdb"
    with opened(directory, None) as store:
        put(store, 2 * SLICE_RECORDS + 1)
        before = hash_of(store, 0)
    assert b"secret" in file.read_bytes()
    for stage in ([OLD], [NEW, OLD], [None, NEW]):
        keys = EncryptionKeys(stage, "disk.keys")
        with opened(directory, keys) as store:
            encryption = encryption_for(store, keys, tmp_path)
            encryption.select_keys({}, is_caught_up=True)
            shown = encrypt(store, encryption)
            assert shown[0] == "0"
            assert shown[-1] == "100"
            assert "49" in shown
            assert hash_of(store, 0) == before
            # No work remains, even after a restart.
            again = encryption_for(store, keys, tmp_path)
            again.select_keys({}, is_caught_up=True)
            assert encrypt(store, again) == ["100"]
        # An encrypted file must not contain plaintext, even in unused pages.
        assert (b"secret" in file.read_bytes()) == (stage[0] is None)
        if stage[0] == NEW:
            with pytest.raises(MissingEncryptionKey), opened(directory, EncryptionKeys([OLD])):
                pass
    with opened(directory, None) as store:
        assert hash_of(store, 0) == before


def test_a_key_is_used_once_all_members_have_it(tmp_path: Path) -> None:
    keys = EncryptionKeys([NEW, OLD])
    old, new = (EncryptionKeys([key]).ids[0] for key in (OLD, NEW))
    with opened(tmp_path / "db", keys) as store:
        encryption = encryption_for(store, keys, tmp_path)
        for known, used in (((), 0), ((old,), old), ((old, new), new), ((), new)):
            encryption.select_keys({"b": known}, is_caught_up=True)
            assert keys.current == used
            put(store, 1)
            with store.read() as transaction:
                assert used in (load_encryption_keys(transaction) or (0,))


def test_a_file_that_could_not_be_replaced_still_needs_the_old_key(tmp_path: Path) -> None:
    with opened(tmp_path / "db", None) as store:
        put(store, 1)
    keys = EncryptionKeys([NEW])
    with opened(tmp_path / "db", keys) as store:
        encryption = encryption_for(store, keys, tmp_path)
        encryption.select_keys({}, is_caught_up=True)
        while not encryption.needs_new_file:
            encryption.advance()
        encryption.defragmentation_began()
        encryption.defragmentation_ended("no space left on device")
        with store.read() as transaction:
            assert load_encryption_keys(transaction) == (0, *keys.ids)
        assert not encryption.progress().is_done
        assert encryption.replace_files_at() == float("inf")


def test_an_old_key_is_needed_until_there_is_a_checkpoint_without_it(tmp_path: Path) -> None:
    keys, new = EncryptionKeys([NEW, OLD]), EncryptionKeys([NEW])
    with opened(tmp_path / "db", keys) as store:
        encryption = encryption_for(store, keys, tmp_path)
        encryption.select_keys({"b": EncryptionKeys([OLD]).ids}, is_caught_up=True)
        put(store, 1)
        encryption.select_keys({}, is_caught_up=True)
        encrypt(store, encryption)
        with store.read() as transaction:
            index = load_state(transaction).consistent_index
        assert missing_for_rebuild(store, keys, index) is None
        assert "power loss" in str(missing_for_rebuild(store, new, index))
        assert missing_for_rebuild(store, new, index + 1) is None
        adopt(store, Identity(1, 3))
        assert missing_for_rebuild(store, new, index) is None


def test_an_encrypted_store_keeps_its_key_at_a_start_without_known_members(tmp_path: Path) -> None:
    for others in ({}, {"keyless": ()}):
        keys = EncryptionKeys([NEW])
        with opened(tmp_path / "db", keys) as store:
            encryption = encryption_for(store, keys, tmp_path)
            encryption.select_keys(others, is_caught_up=False)
            put(store, 1)
            assert encryption.progress().is_done
        assert b"secret" not in (tmp_path / "db" / "data.mdb").read_bytes()


def test_what_is_encrypted_in_the_log_is_encrypted_in_a_store_rebuilt_from_before(
    tmp_path: Path,
) -> None:
    keys, gateway = EncryptionKeys([NEW]), EncryptionKeys([NEW])
    gateway.use(keys.ids[0])
    with opened(tmp_path / "db", keys) as store:
        encryption = encryption_for(store, keys, tmp_path)
        encryption.select_keys({"not yet restarted": ()}, is_caught_up=False)
        assert encryption.encode_for_log(b"token key") is None
        entry = LogEntry(index=1, term=1, type=EntryType.NORMAL, data=gateway.encrypt(b"put", LOG))
        encryption.prepare_for([entry])
        put(store, 1)
    assert b"secret" not in (tmp_path / "db" / "data.mdb").read_bytes()
