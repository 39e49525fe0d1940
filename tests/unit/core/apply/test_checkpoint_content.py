"""Tests for writing a format 2 checkpoint from one LMDB store and restoring it into another."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from tests.unit.core.apply.machine import Machine
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.version import LOG_VERSION
from zetcd.core.apply.tables import (
    has_checksums,
    load_encryption_keys,
    save_cluster_version,
    save_encryption_keys,
)
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo
from zetcd.core.mvcc.backend import Table
from zetcd.core.repair.scrub import scrub_all
from zetcd.errors import CorruptCheckpoint, MissingEncryptionKey
from zetcd.messages.cluster import ClusterVersion
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.offline.check.comparison import compare_table
from zetcd.runtime.files.checkpoint_tables import ContentCopy
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource

MAP_BYTES = 1 << 28


def keys_of(*secrets: bytes) -> EncryptionKeys:
    keys = EncryptionKeys([each * 32 for each in secrets])
    keys.use(keys.preferred_key(keys.ids))
    return keys


class Member:
    """A store with leases, long keys, large values, deletions and a pending compaction."""

    def __init__(
        self, directory: Path, keys: EncryptionKeys | None = None, version: int = LOG_VERSION
    ) -> None:
        self.directory = directory
        (directory / "db").mkdir(parents=True)
        self.backend = LmdbBackend(directory / "db", map_bytes=MAP_BYTES, keys=keys)
        self.source = LmdbSource(self.backend, map_bytes=MAP_BYTES)
        self.files = CheckpointFiles(OSFileSystem(), str(directory / "snap"), 9, slice_bytes=8192)
        machine = self.machine = Machine(self.backend)
        with self.backend.write() as transaction:
            transaction.convert(has_checksums=version == LOG_VERSION)
            save_cluster_version(transaction, ClusterVersion(version), 0)
            save_encryption_keys(transaction, () if keys is None else (keys.current,))
        machine.restart()
        machine.ask(LeaseGrantRequest(60, 1), LeaseGrantRequest(60, 2))
        rng = Random(1)
        names = [b"k%d" % each for each in range(20)] + [b"long" * 200]
        values = [b"", b"secret", b"secret" * 2000, rng.randbytes(5000), rng.randbytes(3000) * 4]
        for _ in range(10):
            puts = [PutRequest(rng.choice(names), each, rng.randrange(3)) for each in values * 2]
            machine.ask(*puts, DeleteRangeRequest(rng.choice(names)))
        machine.ask(CompactionRequest(50))

    def checkpoint(self, *, is_busy: bool = False) -> CheckpointInfo:
        """Create a checkpoint the same way that the actors do."""
        draft, applier = self.files.begin(self.source), self.machine.applier
        while (info := draft.step()) is None:
            assert self.backend.open_reads() == 0
            applier.hold_history(draft.history and draft.history.state.compact_revision)
            if is_busy:
                revision = applier.state.current_revision
                self.machine.ask(PutRequest(b"k1", b"later"), CompactionRequest(revision))
            applier.compact_step(20)
        return info

    def restored(self, info: CheckpointInfo, keys: EncryptionKeys | None = None) -> LmdbBackend:
        target = self.directory / "restored"
        target.mkdir(exist_ok=True)
        self.files.restore(info.name, str(target), keys)
        return LmdbBackend(target, map_bytes=MAP_BYTES, keys=keys)


@pytest.fixture
def member(tmp_path: Path) -> Iterator[Member]:
    member = Member(tmp_path / "member")
    with closing(member.backend):
        yield member


def assert_equal(one: LmdbBackend, other: LmdbBackend) -> None:
    with one.read() as first, other.read() as second:
        assert not scrub_all(first)
        assert has_checksums(first) == has_checksums(second)
        for table in Table:
            if table is not Table.COUNT:
                assert compare_table(table, first, second).differences == ()


def test_members_have_one_content_whatever_their_keys_and_whatever_follows(
    member: Member, tmp_path: Path
) -> None:
    keys = keys_of(b"k")
    busy = Member(tmp_path / "busy", keys)
    with closing(busy.backend):
        quiet_info, busy_info = member.checkpoint(), busy.checkpoint(is_busy=True)
    assert quiet_info.trailer.version == 2
    assert quiet_info.description.content.digest == busy_info.description.content.digest
    assert b"secret" not in Path(busy.files.path(str(busy_info.name))).read_bytes()
    with closing(member.restored(quiet_info)) as restored:
        assert_equal(restored, member.backend)
    with pytest.raises(MissingEncryptionKey):
        busy.restored(busy_info, keys_of(b"n"))
    with closing(busy.restored(busy_info, keys_of(b"n", b"k"))) as restored:
        assert_equal(restored, member.backend)
        with restored.read() as transaction:
            assert load_encryption_keys(transaction) == keys.ids
    assert b"secret" not in (busy.directory / "restored" / "data.mdb").read_bytes()


def test_a_store_that_is_not_compressed_yet_has_the_same_content(member: Member) -> None:
    compressed = member.checkpoint().description.content
    with member.backend.write() as transaction:
        transaction.convert(has_checksums=False)
    plain = member.checkpoint().description.content
    assert (plain.digest, plain.content_bytes) == (compressed.digest, compressed.content_bytes)


def test_another_value_gives_another_digest(member: Member, tmp_path: Path) -> None:
    other = Member(tmp_path / "other")
    with closing(other.backend):
        member.machine.ask(PutRequest(b"k", b"1"))
        other.machine.ask(PutRequest(b"k", b"2"))
        contents = [each.checkpoint().description.content for each in (member, other)]
    assert contents[0].digest != contents[1].digest


def test_a_store_that_nobody_writes_keeps_its_unfinished_compaction(member: Member) -> None:
    with closing(member.restored(member.files.make(member.source))) as restored:
        assert_equal(restored, member.backend)
        assert Machine(restored).applier.is_compacting


def test_a_checkpoint_does_not_keep_the_pages_that_a_compaction_frees(member: Member) -> None:
    """A long-lived read transaction would force each compaction step to allocate new pages."""
    for _ in range(5):
        member.machine.ask(*[PutRequest(b"k%d" % each, b"small") for each in range(400)])
    member.machine.ask(CompactionRequest(member.machine.applier.state.current_revision))
    before = member.backend.size().file_bytes
    info = member.checkpoint()
    assert not member.machine.applier.is_compacting
    assert member.backend.size().file_bytes <= before + 128 * 1024
    assert info.trailer.file_bytes < before // 10


def test_a_damaged_checkpoint_leaves_no_store(member: Member) -> None:
    info = member.checkpoint()
    path = Path(member.files.path(str(info.name)))
    whole = path.read_bytes()
    for at in range(0, len(whole), len(whole) // 8):
        path.write_bytes(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :])
        with pytest.raises(CorruptCheckpoint, match=str(info.name)):
            member.restored(info)
        assert not list((member.directory / "restored").iterdir())


def test_the_previous_release_gets_pages(tmp_path: Path) -> None:
    member = Member(tmp_path, version=LOG_VERSION - 1)
    with closing(member.backend):
        info = member.files.make(member.source)
        assert (info.trailer.version, info.description.content) == (1, None)
        with closing(member.restored(info)) as restored:
            assert_equal(restored, member.backend)


def test_a_restored_store_with_checksums_needs_no_version_of_its_cluster(member: Member) -> None:
    with member.backend.write() as transaction:
        save_cluster_version(transaction, ClusterVersion(), 0)
    assert member.files.make(member.source).trailer.version == 2


def test_no_transaction_is_open_while_a_block_is_written(member: Member) -> None:
    open_reads: list[int] = []
    copy = ContentCopy(
        member.source, lambda _: open_reads.append(member.backend.open_reads()), is_written=False
    )
    while copy.step(8192) is None:
        pass
    assert set(open_reads) == {0}
