"""Checks that the archive contains exactly the committed entries, despite faults and archiver failover."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.object_store import StoredObject
from zetcd.core.archive.committed import ReportedCommit
from zetcd.core.archive.cover import Contents, path_from, restore_chains
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, LogStorage, open_log

CLUSTER = 0xC1


@dataclass
class MemoryStore:
    """An in-memory object store in which upcoming writes and deletions can be made to fail."""

    objects: dict[str, bytes] = field(default_factory=dict)
    #: One item per upcoming write. None means that the write succeeds. Otherwise the write fails, although the object
    #: may still be stored.
    faults: list[bool | None] = field(default_factory=list)

    def check(self, name: str) -> None:
        pass

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        content = b"".join(parts)
        fault = self.faults.pop() if self.faults else None
        if fault is not False and name not in self.objects:
            self.objects[name] = content
        if fault is not None:
            raise OSError("the place does not answer")
        return True

    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        if name not in self.objects:
            raise FileNotFoundError(name)
        return self.objects[name][offset : offset + size]

    def size(self, name: str) -> int:
        return len(self.read(name, sys.maxsize))

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        found = sorted(each for each in self.objects.items() if each[0] > start)
        return [StoredObject(name, len(each)) for name, each in found if name.startswith(prefix)]

    def folders(self) -> list[str]:
        return sorted({each.partition("/")[0] for each in self.objects})

    def delete(self, name: str) -> None:
        before = self.entries()
        fault = self.faults.pop() if self.faults else None
        if fault is not False:
            self.objects.pop(name, None)
        assert self.entries() == before, f"only {name} had some entries"
        if fault is not None:
            raise OSError("the place does not answer")

    def entries(self) -> set[int]:
        segments = Contents.of(each.partition("/")[2] for each in self.objects).segments
        return {index for each in segments for index in range(each.first, each.last + 1)}


class Member:
    """A simulated member that has an on-disk log and an archiver."""

    def __init__(self, directory: Path, member_id: int, store: MemoryStore) -> None:
        self.paths = MemberPaths.of_data_dir(directory)
        self.store = store
        options = LogOptions(cluster_id=CLUSTER, member_id=member_id, segment_bytes=2048)
        self.storage: LogStorage = open_log(OSFileSystem(), str(self.paths.wal_dir), options)
        self.said = ReportedCommit(0, 0)
        #: Appends that Raft has accepted but that have not been written to disk yet.
        self.unwritten: list[StorageAppend] = []
        self.archiver: Archiver | None = None
        self.now = 0.0

    def append(self, entries: list[LogEntry], committed: int, *, is_slow: bool) -> None:
        """Append entries. If the disk is slow, they are not written until a later append."""
        term = entries[-1].term
        self.unwritten.append(StorageAppend(tuple(entries), HardState(term, 0, 0)))
        self.said = ReportedCommit(term, committed)
        if not is_slow:
            self.storage.append(self.unwritten)
            self.unwritten = []

    def archive(self, *, is_last: bool = False) -> None:
        """Run one archiver step. Any failed work is retried in the next step."""
        self.now += 1.0
        try:
            if self.archiver is None:
                archive = StoredArchive(self.store, CLUSTER)
                self.archiver = Archiver(
                    self.paths,
                    archive,
                    lambda: MemberObservation(self.said),
                    seconds_max=0.0,
                    segments_kept=2,
                )
            self.archiver.step(self.now, int(self.now * 1000), is_last=is_last)
            while self.archiver.join():
                pass
        except OSError:
            assert not is_last

    def crash(self) -> None:
        if self.archiver is not None:
            self.archiver.close()
        self.archiver = None


def entry(index: int, term: int) -> LogEntry:
    return LogEntry(EntryType.NORMAL, term, index, b"%d of %d" % (index, term))


#: Each step specifies the number of new entries, the number of uncommitted entries that a new leader replaces, the
#: number of entries to commit, which members archive, whether the archiver crashes, which member has a slow disk, and
#: the object store's faults.
STEPS = st.lists(
    st.tuples(
        st.integers(1, 9),
        st.integers(0, 3),
        st.integers(0, 12),
        st.sampled_from([(0,), (1,), (0, 1)]),
        st.booleans(),
        st.sampled_from([None, 0, 1]),
        st.lists(st.sampled_from([None, None, True, False]), max_size=3),
    ),
    max_size=25,
)


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(STEPS)
def test_any_crash_and_any_fault_leaves_a_whole_archive(
    steps: list[tuple[int, int, int, tuple[int, ...], bool, int | None, list[bool | None]]],
) -> None:
    store = MemoryStore()
    with tempfile.TemporaryDirectory() as name:
        members = [Member(Path(name) / str(each), 1 + each, store) for each in range(2)]
        log: list[LogEntry] = []
        committed, term = 0, 1
        for new, replaced, more, archiving, crashes, slow, faults in steps:
            kept = max(committed, len(log) - replaced)
            term += kept < len(log)
            fresh = [entry(index, term) for index in range(kept + 1, kept + new + 1)]
            log[kept:] = fresh
            committed = min(len(log), committed + more)
            store.faults = faults
            for number, member in enumerate(members):
                member.append(fresh, committed, is_slow=number == slow)
            for each in archiving:
                members[each].archive()
                if crashes:
                    members[each].crash()
        store.faults = []
        members[0].storage.append(members[0].unwritten)
        members[0].archive(is_last=True)
        archive = StoredArchive(store, CLUSTER)
        contents = archive.contents()
        found: dict[int, LogEntry] = {}
        for route in restore_chains(contents):
            assert route.segments == path_from(contents.segments, 0)
            for segment in archive.segments(route):
                found |= {each.index: each for each in segment.entries}
                marks = segment.description.marks
                assert marks[-1].index == segment.description.last
                assert [each.wall_ms for each in marks] == sorted(each.wall_ms for each in marks)
        assert list(found.values()) == log[:committed]
        for member in members:
            member.crash()
            member.storage.close()
