"""Tests that adding checksums during concurrent writes never changes a store's contents."""

from __future__ import annotations

from random import Random

import lmdb
import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.actors.apply.stores import opened
from tests.unit.core.mvcc.small_store import SmallStore
from tests.unit.runtime.lmdb.stores import contents, using
from zetcd.actors.apply.store_conversion import SMALL_BYTES_MAX, StoreConversion
from zetcd.core.apply.tables import (
    IDENTITY_KEY,
    Identity,
    has_checksums,
    mark_schema,
    save_cluster_version,
)
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.hash import HashKV
from zetcd.messages.cluster import ClusterVersion
from zetcd.messages.codec import decoder_of

UPGRADED, DOWNGRADED = ClusterVersion(4), ClusterVersion(3, is_downgrade=True)


class Scene:
    """A store under conversion, and an in-memory model that receives the same writes."""

    def __init__(self, store, *, is_large):
        self.store, self.model, self.rng = store, MemoryBackend(), Random(1)
        self.conversion = StoreConversion(store)
        self.write()
        while is_large and store.size().used_bytes <= 1.5 * SMALL_BYTES_MAX:
            self.write()

    def write(self):
        rng = self.rng
        key, noise = b"key%d" % rng.randrange(200), rng.randbytes(rng.randrange(6_000))
        value = rng.choice([noise, noise.hex().encode()])
        is_compacted = self.store.is_defragmenting and rng.random() < 0.3
        for each in (SmallStore(self.store), SmallStore(self.model)):
            each.put(key, value)
            if is_compacted:
                each.compact(each.state.current_revision)

    def set_version(self, version):
        with self.store.write() as transaction:
            save_cluster_version(transaction, version, 0)
            mark_schema(transaction)
        self.conversion.set_version(version)

    def begin(self):
        assert self.conversion.wake_at() == 0.0
        self.conversion.begin(self.store.begin_defragmentation)

    def finish(self):
        while self.store.is_defragmenting:
            self.write()
            if (failure := self.store.defragment_step(12)) is not None:
                self.conversion.defragmentation_ended(failure, 100.0)

    def format(self):
        """Return whether the store has checksums, and the schema version."""
        with self.store.read() as transaction:
            identity = decoder_of(Identity).decode(transaction.table(Table.META).get(IDENTITY_KEY))
            return has_checksums(transaction), identity.schema_version

    def assert_whole(self):
        found, expected = contents(self.store), contents(self.model)
        assert [found[each] for each in (Table.REV, Table.INDEX)] == [
            expected[each] for each in (Table.REV, Table.INDEX)
        ]
        with self.store.read() as ours, self.model.read() as theirs:
            assert ours.table(Table.REV).count() == len(expected[Table.REV])
            assert HashKV().step(ours, records_max=999) == HashKV().step(theirs, records_max=999)


@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_checksums_are_added_under_writes(tmp_path, is_large, is_encrypted):
    with opened(tmp_path / "db", using() if is_encrypted else None) as store:
        scene = Scene(store, is_large=is_large)
        scene.conversion.set_version(ClusterVersion())
        assert scene.conversion.wake_at() == float("inf")
        scene.set_version(UPGRADED)
        scene.begin()
        assert store.is_defragmenting == is_large
        scene.finish()
        assert scene.format() == (True, 6)
        assert scene.conversion.fact() == ("checksums", "true")
        scene.assert_whole()
        assert scene.conversion.wake_at() == float("inf")


def test_a_downgrade_in_a_replayed_log_does_not_end_the_conversion(tmp_path):
    with opened(tmp_path / "db", None) as store:
        scene = Scene(store, is_large=True)
        scene.set_version(UPGRADED)
        scene.begin()
        scene.set_version(DOWNGRADED)
        scene.finish()
        assert scene.format() == (True, 6)
        scene.assert_whole()


def test_a_copy_that_was_given_up_is_made_again_later(tmp_path):
    with opened(tmp_path / "db", None) as store:
        scene = Scene(store, is_large=True)
        scene.set_version(UPGRADED)
        scene.begin()
        store.cancel_defragmentation("no room")
        scene.finish()
        assert 100.0 < scene.conversion.wake_at() < 200.0
        scene.conversion.begin(store.begin_defragmentation)
        scene.finish()
        assert scene.format() == (True, 6)


def test_a_copy_does_not_hide_damage(tmp_path):
    with opened(tmp_path / "db", None) as store:
        scene = Scene(store, is_large=True)
        scene.set_version(UPGRADED)
        scene.begin()
        scene.finish()
        with store.write() as transaction:
            rows = transaction.stored(Table.REV)
            key, stored = next(rows.scan(b"", None))
            rows.put(key, stored[:40] + bytes([stored[40] ^ 1]) + stored[41:])
        store.begin_defragmentation()
        while store.defragment_step() is None:
            pass
        with (
            store.read() as transaction,
            pytest.raises(lmdb.CorruptedError, match="does not match its checksum"),
        ):
            transaction.table(Table.REV).get(key)
