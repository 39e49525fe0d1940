"""Reads what an application has recorded. All records use the machine's monotonic clock."""

import json
import time
from typing import NamedTuple


class Record(NamedTuple):
    #: "worked" as a leader, "wrote" a key, "listed" all keys, "saw" a new key, or "failed".
    kind: str
    at: float
    #: When the call began that succeeded at ``at``.
    began: float = 0
    who: str = ""
    #: The fencing token of a lock, or the number of a connection to PostgreSQL.
    tenure: int = 0
    pid: int = 0
    name: str = ""
    names: tuple[str, ...] = ()
    revision: int = 0
    cluster: int = 0
    term: int = 0
    error: str = ""


class Journal:
    """A file to which programs append JSON records, among their other output."""

    def __init__(self, path):
        path.touch()
        self.path = path
        self._records, self._offset = [], 0

    def add(self, kind, **fields):
        with self.path.open("a") as file:
            file.write(json.dumps({"kind": kind, "at": time.monotonic(), **fields}) + "\n")

    def read(self, *kinds, since=0):
        """Return the records of these kinds, oldest first."""
        with self.path.open("rb") as file:
            file.seek(self._offset)
            whole, newline, _ = file.read().rpartition(b"\n")
        self._offset += len(whole + newline)
        self._records += [Record(**json.loads(x)) for x in whole.splitlines() if x.startswith(b"{")]
        self._records.sort(key=lambda each: each.at)
        return [each for each in self._records if each.kind in kinds and each.at >= since]
