"""Fills, merges, damages and replays archives in a directory."""

from __future__ import annotations

import errno
from collections.abc import Iterable
from contextlib import closing
from itertools import chain
from pathlib import Path

from tests.unit.backup.history import CLUSTER, History
from zetcd.backup.archiver import Archiver
from zetcd.backup.join import SegmentMerger
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.replay import ArchiveReplay
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.restore import replay_to_point
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.common.scalars import Index
from zetcd.config import Config, config_from_table
from zetcd.messages.kv import PutRequest
from zetcd.offline.check.replay import hash_of
from zetcd.runtime.lmdb.backend import LmdbBackend

SECOND = 1000
DAY = 86_400
#: 1970-01-05, a Monday.
MONDAY = 4 * DAY


def history_hash(history: LmdbBackend, revision: int) -> tuple[int, ...]:
    """Return a fingerprint of all changes up to a revision, ignoring any later changes."""
    return hash_of(history, revision)[:3]


def ignored(_: Index) -> None:
    """Ignore a progress update."""


def archive_of(directory: Path) -> StoredArchive:
    directory.mkdir(exist_ok=True)
    return StoredArchive(DirectoryStore(directory), CLUSTER)


def archive(history: History, to: StoredArchive, *seconds: int) -> None:
    """Archive the current log, polling it at each of the given times."""
    following = Archiver(history.paths, to, MemberObservation, seconds_max=0.0)
    with closing(following):
        for each in seconds or (1,):
            following.step(float(each), each * SECOND)


def at(stored: StoredArchive, directory: Path, target: RestoreTarget) -> ArchiveReplay:
    directory.mkdir()
    return replay_to_point(stored, find(stored, target), directory, ignored)


def config_of(directory: Path) -> Config:
    return config_from_table({"data-dir": str(directory)})


def flip(path: Path) -> None:
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def join(stored: StoredArchive, looks: int) -> None:
    for _ in range(looks):
        joiner = SegmentMerger(stored, kept=4)
        while joiner.step():
            pass


def days_of(history: History, stored: StoredArchive, days: int) -> dict[int, int]:
    """Archive some changes and a base backup at noon each day, and return the revision at each timestamp."""
    revisions = {}
    with closing(Archiver(history.paths, stored, history.seen, seconds_max=0.0)) as archiver:
        for second in range(MONDAY + DAY // 2, MONDAY + days * DAY, DAY):
            history.execute(PutRequest(b"k", b"%d" % second))
            archiver.step(second, second * 1000)
            history.checkpoint()
            stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
            revisions[second] = history.revision
    return revisions


def in_folder(tmp_path: Path, keys: ArchiveKeys) -> StoredArchive:
    (tmp_path / "archive").mkdir(exist_ok=True)
    return StoredArchive(DirectoryStore(tmp_path / "archive"), CLUSTER, keys)


class Troubled(DirectoryStore):
    """A directory store that simulates intermittent disk failures."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.troubles: list[str] = []

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        match self.troubles.pop() if self.troubles else "":
            case "full":
                full = (_ for _ in [0] if self._fail())
                return super().put(name, chain(parts, full))
            case "forgets":
                return bool(b"".join(parts))
            case "cuts":
                return super().put(name, [b"".join(parts)[:-5]])
            case _:
                return super().put(name, parts)

    def _fail(self) -> bool:
        raise OSError(errno.ENOSPC, "No space left on device")
