"""Tests archivers that write the same objects at the same time to a store in which the last writer wins."""

from __future__ import annotations

import pytest

from tests.unit.backup.archives import ignored
from tests.unit.backup.history import CLUSTER
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.verify import verify
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.object_names import BaseName
from zetcd.core.archive.retention import expired_objects
from zetcd.core.archive.segment import Timestamp
from zetcd.errors import CorruptArchive
from zetcd.messages.raft import EntryType, LogEntry

age_keys = pytest.importorskip("zetcd.backup.stores.age_keys", reason="no zetcd[backup]")


class Unconditional(DirectoryStore):
    """Overwrites existing objects, and lets a rival act just before or just after the next write."""

    def __init__(self, root):
        super().__init__(root)
        self.before, self.after = [], []

    def put(self, name, parts, expected_bytes=0):
        if self.before:
            self.before.pop()(name)
        self.delete(name)
        super().put(name, parts)
        if self.after:
            self.after.pop()(name)
        return True


@pytest.fixture
def store(tmp_path):
    (tmp_path / "archive").mkdir()
    return Unconditional(tmp_path / "archive")


@pytest.fixture
def stored(tmp_path, store, history):
    key = age_keys.write_identity(tmp_path / "key")
    history.add_entries(3)
    keys = ArchiveKeys(
        age_keys.encryptor_for([key]), age_keys.Identities(tmp_path / "key").unseal, (key,)
    )
    return StoredArchive(store, CLUSTER, keys)


def test_two_uploads_of_an_encrypted_base_leave_each_other_intact(store, stored, history):
    history.checkpoint()

    def upload(_=""):
        stored.put_base(history.checkpoints, *history.checkpoints.names())

    store.before.append(upload)
    upload()
    bases = stored.contents().bases
    assert [stored.matches_manifest(each, ignored) for each in bases] == [True, True]
    upload()
    assert stored.contents().bases == bases


def test_a_segment_that_a_rival_has_replaced_is_kept(tmp_path, store, stored):
    other = age_keys.write_identity(tmp_path / "other")
    seal = age_keys.encryptor_for([*stored.keys.recipients, other])
    rival = StoredArchive(store, CLUSTER, ArchiveKeys(seal))
    segment = (
        [LogEntry(term=1, index=1, type=EntryType.NORMAL, data=b"entry")],
        bytes(32),
        (Timestamp(0, 0, 1),),
    )
    store.after.append(lambda _: rival.put_segment(*segment))
    description, _ = stored.put_segment(*segment)
    assert not store.after
    assert stored.segment(description.name).entries[0].data == b"entry"


def test_a_record_that_a_rival_has_replaced_is_kept(store, stored):
    rival = b'{"history_id": "00000000000000aa", "began_ms": 1000000}'
    store.after.append(lambda name: store.put(name, [rival]))
    assert stored.records.claim(HistoryRecord("00000000000000aa", 1))
    assert stored.records.history().began_ms == 1_000_000


def test_verify_names_a_manifest_that_describes_another_upload(tmp_path, stored, history):
    history.checkpoint()
    stored.put_base(history.checkpoints, *history.checkpoints.names())
    (base,) = stored.contents().bases
    (file,) = tmp_path.glob("archive/*/base/*.json")
    file.write_text(file.read_text().replace(stored.records.manifest(base).sha256, "0" * 64))

    def opened():
        return StoredArchive(DirectoryStore(tmp_path / "archive"), CLUSTER, stored.keys)

    with pytest.raises(CorruptArchive, match=file.name):
        verify(opened(), tmp_path, ignored)
    file.unlink()
    assert verify(opened(), tmp_path, ignored)


def test_copies_of_one_checkpoint_count_as_one_base():
    older = BaseName(5, 1, "a" * 16, is_sealed=True)
    copies = [BaseName(9, 1, "b" * 16, is_sealed=True, copy=each * 8) for each in "01"]
    assert expired_objects(Contents((), (older, *copies)), 10).bases == ()


def test_a_base_is_not_uploaded_again_while_its_manifest_fails(store, stored, history):
    def refuse_manifests(name):
        store.before.append(refuse_manifests)
        if name.endswith(".json"):
            raise PermissionError(name)

    history.checkpoint()
    store.before.append(refuse_manifests)
    for _ in range(3):
        with pytest.raises(PermissionError):
            stored.put_base(history.checkpoints, *history.checkpoints.names())
    (first,) = stored.contents().bases
    store.before.clear()
    for _ in range(2):
        stored.put_base(history.checkpoints, *history.checkpoints.names())
    (second,) = set(stored.contents().bases) - {first}
    assert stored.records.manifest(second).keys.recipients == stored.keys.recipients
