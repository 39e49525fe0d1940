"""Members with different histories that write to the same archive."""

from __future__ import annotations

import json
from pathlib import Path

from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.archiver import Archiver, LogReplaced
from zetcd.backup.catalog import exact_name
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.repository import StoredArchive
from zetcd.messages.kv import PutRequest
from zetcd.runtime.files.archive_hold import read_summary

FIRST, LATER = "00000000000000c1", "00000000000000c1-000000000000000b"


def member(directory: Path, key: bytes, count: int, history_id: int) -> History:
    made = History(directory)
    made.name_history(history_id)
    for number in range(count):
        made.execute(PutRequest(key + b"%d" % number, b"x"))
    return made


def keys_in(place: Path, *cluster: str) -> set[str]:
    done = run("get", place, "--json", *cluster)
    assert done.exit_code == 0, done.output
    return {json.loads(each)["key"] for each in done.stdout.splitlines()}


def folders(place: Path) -> list[str]:
    return sorted(each.name for each in place.iterdir())


class Copy:
    """A member and its archiver. Every copy starts with the same three keys."""

    def __init__(self, directory: Path, stored: StoredArchive, history: int = 0xA) -> None:
        self.log, self.stored = member(directory, b"shared", 3, history), stored
        self.history = f"{history:016x}"
        self.archiver: Archiver | None = None
        self.lag_seconds_max: float | None = 0.0
        self.key_count = 3

    def seen(self) -> MemberObservation:
        return self.log.seen()._replace(history=self.history, lag_seconds_max=self.lag_seconds_max)

    def open(self) -> Archiver:
        return Archiver(self.log.paths, self.stored, self.seen, seconds_max=0.0)

    def write(self, prefix: bytes, keys: int) -> Copy:
        for _ in range(keys):
            self.log.execute(PutRequest(b"%s%d" % (prefix, self.key_count), b"x"))
            self.key_count += 1
        return self

    def archive(self) -> Copy:
        try:
            self.archiver = self.archiver or self.open()
            self.archiver.step(1.0)
            self.archiver.check_archive()
        except LogReplaced:
            return self.stop().archive()
        self.name = exact_name(self.archiver.archive)
        return self

    def stop(self) -> Copy:
        if self.archiver is not None:
            self.archiver.close()
        self.archiver = None
        return self

    @property
    def is_disputed(self) -> bool:
        return read_summary(self.log.paths.wal_dir).is_disputed

    def close(self) -> None:
        self.stop().log.close()


def own_keys(each: Copy, place: Path) -> set[str]:
    keys = keys_in(place, "--cluster", each.name)
    assert len(keys) == each.key_count
    return keys
