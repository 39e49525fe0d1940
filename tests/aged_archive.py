"""Builds an archive that has as many files as an old cluster's.

The archiver's own writers produce the files, but each segment holds only one entry, and nothing is synced.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterable, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.replay import ArchiveReplay
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.stores.object_store import StoredObject
from zetcd.core.archive.manifests import KeyPeriod, KeySet
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.checkpoint import LmdbSource

_REVISIONS_KEPT: Final = 50


class Age(NamedTuple):
    """The size of an archive. The defaults are those of a week with 100 writes of 1 KiB a second."""

    segments: int = 70_000
    bases: int = 900
    seconds: float = 7 * 86_400.0
    #: The Unix time of the last entry, or 0 for the present.
    end: float = 0.0

    def times(self, factor: float) -> Age:
        """Return the same period with ``factor`` times as many files."""
        return self._replace(
            segments=round(self.segments * factor), bases=max(1, round(self.bases * factor))
        )


class _HastyStore(DirectoryStore):
    """Writes without syncing, and lists only the newest segment, which is all that a base backup consults."""

    _newest = StoredObject("", 0)

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        path = self._root / name
        if not path.parent.is_dir():
            path.parent.mkdir(parents=True)
        size = path.write_bytes(b"".join(parts))
        if "/log/" in name:
            self._newest = StoredObject(name, size)
        return True

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        name = self._newest.name
        return [self._newest] if name.startswith(prefix) and name > start else []


def counting_log(count: int) -> list[LogEntry]:
    """Return a log in which entry N creates revision N, and sets the key ``count`` to N."""
    entries = list(bootstrap_entries([Member(1, "one", ("tcp://127.0.0.1:2380",))]))
    for index in range(len(entries) + 1, count + 1):
        requests: tuple[Proposal, ...] = (PutRequest(b"count", b"%d" % index),)
        if index > _REVISIONS_KEPT and index % _REVISIONS_KEPT == 0:
            requests += (CompactionRequest(index - _REVISIONS_KEPT),)
        batch = ProposalBatch(Origin(1, ActorRole.GATEWAY, 0, 1), 1, requests, is_internal=True)
        entries.append(LogEntry(EntryType.NORMAL, 2, index, encode(batch)))
    return entries


def write_aged(
    root: Path,
    age: Age,
    cluster_id: int = 0xC1,
    keys: ArchiveKeys | None = None,
    log: Sequence[LogEntry] = (),
) -> StoredArchive:
    """Archive ``log``, or else a `counting_log`, with its entries and base backups spread evenly over the period."""
    log = log or counting_log(age.segments)
    archive = StoredArchive(_HastyStore(root), cluster_id, keys)
    archive.records.put_period(KeyPeriod(1, 0, KeySet((), archive.keys.recipients)))
    digest, end, every = DIGEST_AT_START, age.end or time.time(), len(log) // age.bases
    with (
        tempfile.TemporaryDirectory(prefix="zetcd-aged-") as scratch,
        closing(ArchiveReplay(Path(scratch), cluster_id)) as replay,
    ):
        for entry in log:
            index, revision = entry.index, 0
            if index % every == 0 or index == len(log):
                replay.advance([log[replay.state.consistent_index : index]], index, lambda _: None)
                revision = replay.state.current_revision
            wall_ms = round(1000 * (end - age.seconds * (1 - index / len(log))))
            timestamp = Timestamp(wall_ms - 1, wall_ms, index, revision)
            digest = archive.put_segment([entry], digest, (timestamp,))[0].after
            if index % every == 0:
                _put_base(archive, replay, f"{scratch}/checkpoints")
    return StoredArchive(DirectoryStore(root), cluster_id, keys)


def _put_base(archive: StoredArchive, replay: ArchiveReplay, directory: str) -> None:
    replay.finish_compaction()
    files = CheckpointFiles(OSFileSystem(), directory, archive.cluster_id)
    name = files.make(LmdbSource(replay.backend, map_bytes=1 << 30)).name
    archive.put_base(files, name)
    Path(files.path(str(name))).unlink()


def make_older(root: Path, archive: StoredArchive, age: Age) -> None:
    """Rewrite a member's archive, which must begin at the first entry, as if it had taken the whole period."""
    contents = archive.contents()
    log = {e.index: e for name in contents.segments for e in archive.segment(name).entries}
    for name in contents.bases + contents.segments:
        archive.remove(name)
    write_aged(root, age, archive.cluster_id, archive.keys, list(log.values()))
