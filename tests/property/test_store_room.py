"""Checks that the real store survives any writes within its quota, even on a small map or a small disk.

Value sizes range from zero to the request size limit. Keys are deleted and history is compacted while checkpoints are
being slowly copied or the file is being defragmented. Like a gateway, the writer checks for free space first. The
store's contents are compared with a dictionary.
"""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from tests.robustness.faults.mounts import Tmpfs
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.view import View
from zetcd.errors import DiskFailed
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.files.checkpoints import CheckpointDraft, CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

MIB = 1 << 20
NODE_ID = 1
REQUEST_BYTES_MAX = 3 * MIB // 2
#: Maximum size of one transaction, in bytes. Even with all of its page copies, it fits in the reserved free space.
BATCH_BYTES_MAX = 2 * MIB
#: The overhead that etcd adds to the cost of each put.
PUT_COST = 256

sizes = st.one_of(
    st.integers(0, 100),
    st.integers(100, 5_000),
    st.integers(5_000, 120_000),
    st.integers(120_000, REQUEST_BYTES_MAX),
)


class RoomMachine(RuleBasedStateMachine):
    """Drives one member's store and tracks its expected contents."""

    map_bytes = 24 * MIB
    quota_bytes = 20 * MIB

    def __init__(self) -> None:
        super().__init__()
        self.directory = self.make_directory()
        self.path = self.directory / "db"
        self.files = CheckpointFiles(OSFileSystem(), str(self.directory / "snap"), 1)
        self.files.prepare()
        self.index = 0
        self.number = 0
        #: The checkpoint in progress, and the store's contents when that checkpoint began.
        self.draft: CheckpointDraft | None = None
        self.drafted: dict[bytes, bytes] = {}
        self.model: dict[bytes, bytes] = {}
        self.open()
        initialise(self.store, Identity(1, NODE_ID), ())
        self.applier = Applier(self.store, Lessor(), ApplierOptions(NODE_ID))

    def make_directory(self) -> Path:
        return Path(tempfile.mkdtemp())

    def open(self) -> None:
        OSFileSystem().make_directory(str(self.path))
        here = lmdb_trust.trust_token(self.path)
        is_trusted = lmdb_trust.open_directory(self.path, here)
        assert is_trusted or not self.index, "a store that was whole is not believed"
        backend = LmdbBackend(self.path, map_bytes=self.map_bytes)
        self.store = DefragmentableStore(backend, self.path, self.map_bytes, slice_pairs_max=50)

    def teardown(self) -> None:
        self.restart()
        self.store.close()
        shutil.rmtree(self.directory)

    # --- helpers ---

    def apply(self, *requests: Proposal) -> None:
        """Apply one entry. If the disk is full, free some space, restart the member and apply the entry again."""
        self.index += 1
        batch = ProposalBatch(Origin(2, ActorRole.GATEWAY, 0, 1), self.index, requests)
        entry = LogEntry(EntryType.NORMAL, 1, self.index, encode(batch))
        try:
            self.applier.apply_entries((entry,), 0.0)
        except DiskFailed as error:
            self.start_with_room(error)
            self.applier.apply_entries((entry,), 0.0)
        self.step_copies()

    def start_with_room(self, error: DiskFailed) -> None:
        """Free some disk space and restart a member that has stopped with ``error``."""
        require_full_disk(error)
        self.make_room()
        self.restart()

    def make_room(self) -> None:
        raise AssertionError("this disk is not full")

    def step_copies(self) -> None:
        """Advance any running defragmentation or checkpoint by one step, interleaving it with the writes."""
        if self.store.is_defragmenting:
            failure = self.store.defragment_step()
            assert not failure or "No space left" in failure, failure
        if self.draft is not None:
            try:
                info = self.draft.step()
            except OSError as error:
                require_full_disk(error)
                self.drop_draft()
                return
            if info is not None:
                self.draft = None
                self.check_checkpoint(self.files.names()[-1])

    def drop_draft(self) -> None:
        if self.draft is not None:
            self.draft.close()
            self.draft = None
            self.files.discard_draft()

    def check_checkpoint(self, name: object) -> None:
        restored = Path(tempfile.mkdtemp())
        self.files.restore(name, str(restored))  # type: ignore[arg-type]
        backend = LmdbBackend(restored, map_bytes=MIB, readonly=True, has_writer=False)
        assert contents(backend) == self.drafted
        backend.close()
        shutil.rmtree(restored)
        self.files.remove(name)  # type: ignore[arg-type]

    # --- rules ---

    @rule(size=sizes, count=st.integers(1, 400), spread=st.integers(1, 60))
    def put(self, size: int, count: int, spread: int) -> None:
        """Put batches of equally sized values, stopping early if the store runs out of space."""
        batch_max = max(1, BATCH_BYTES_MAX // (PUT_COST + size))
        while count > 0:
            requests: list[PutRequest] = []
            for _ in range(min(count, batch_max)):
                self.number += 1
                key = b"%d" % (self.number * 7919 % (spread * 10))
                requests.append(PutRequest(key, bytes([self.number % 256]) * size))
            cost = len(requests) * (PUT_COST + size)
            if self.store.size().refusal(cost, self.quota_bytes):
                return
            self.apply(*requests)
            self.model.update((each.key, each.value) for each in requests)
            count -= len(requests)

    @rule(start=st.integers(0, 9), end=st.integers(0, 9))
    def delete(self, start: int, end: int) -> None:
        first, last = b"%d" % start, b"%d" % (end + 1)
        self.apply(DeleteRangeRequest(first, last))
        self.model = {key: value for key, value in self.model.items() if not first <= key < last}

    @rule(records_max=st.integers(10, 1_000))
    def compact(self, records_max: int) -> None:
        self.apply(CompactionRequest(self.applier.state.current_revision))
        while self.applier.is_compacting:
            try:
                self.applier.compact_step(records_max)
            except DiskFailed as error:
                self.start_with_room(error)
            self.step_copies()

    @precondition(lambda self: self.draft is None and not self.store.is_defragmenting)
    @rule()
    def begin_checkpoint(self) -> None:
        source = LmdbSource(self.store._backend, map_bytes=self.map_bytes)
        try:
            self.draft = self.files.begin(source)
        except OSError as error:
            require_full_disk(error)
            self.files.discard_draft()
        self.drafted = dict(self.model)

    @precondition(lambda self: self.draft is None and not self.store.is_defragmenting)
    @rule()
    def begin_defragmentation(self) -> None:
        try:
            self.store.begin_defragmentation()
        except OSError as error:
            require_full_disk(error)

    @rule()
    def finish_copies(self) -> None:
        while self.draft is not None or self.store.is_defragmenting:
            self.step_copies()

    @rule()
    def restart(self) -> None:
        """Simulate a crash of all processes, and check that no data is missing after the restart."""
        self.drop_draft()
        self.store.close()
        self.open()
        self.applier = Applier(self.store, Lessor(), ApplierOptions(NODE_ID))
        assert contents(self.store) == self.model
        self.applier.check()

    @invariant()
    def nothing_is_left_lying_about(self) -> None:
        names = {each.name.partition(".")[0] for each in self.directory.iterdir()}
        assert names <= {"db", "snap", "other"}


def require_full_disk(error: Exception) -> None:
    """Re-raise the error unless it was caused by a full disk, which is the only acceptable failure."""
    if "No space left on device" not in str(error):
        raise error


def contents(backend: LmdbBackend | DefragmentableStore) -> dict[bytes, bytes]:
    with backend.read() as transaction:
        view = View(transaction)
        return {each.key: each.value for each in view.kvs(list(view.live(b"\0", b"\0")))}


class SmallDiskMachine(RoomMachine):
    """Runs the same rules on a small disk that another program occasionally fills."""

    map_bytes = 1 << 38
    disk_bytes = 64 * MIB

    def make_directory(self) -> Path:
        self.disk = Tmpfs(Path(tempfile.mkdtemp()) / "disk", self.disk_bytes)
        return self.disk.path / "member"

    def teardown(self) -> None:
        try:
            self.make_room()
            super().teardown()
        finally:
            self.disk.close()
            shutil.rmtree(self.disk.path.parent)

    @rule(left_bytes=st.integers(0, 8 * MIB))
    def fill_disk(self, left_bytes: int) -> None:
        """Simulate another program using up nearly all of the free space."""
        self.make_room()
        free = shutil.disk_usage(self.disk.path).free
        with (self.disk.path / "other").open("wb") as file:
            file.write(bytes(max(0, free - left_bytes)))

    @rule()
    def make_room(self) -> None:
        (self.disk.path / "other").unlink(missing_ok=True)


def can_mount() -> bool:
    """Return whether a small test disk can be mounted on this machine."""
    try:
        Tmpfs(Path(tempfile.mkdtemp()) / "disk", MIB).close()
    except OSError, subprocess.CalledProcessError:
        return False
    return True


# In these tests, the map or the disk fills up before the quota is reached.
TestSmallMap = pytest.mark.slow(RoomMachine.TestCase)
TestSmallMap.settings = settings(max_examples=settings().max_examples // 4, stateful_step_count=40)
TestSmallDisk = pytest.mark.skipif(not can_mount(), reason="needs the right to mount a small disk")(
    pytest.mark.slow(SmallDiskMachine.TestCase)
)
TestSmallDisk.settings = TestSmallMap.settings
