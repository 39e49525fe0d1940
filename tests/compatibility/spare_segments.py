"""Records two logs whose last segment began as a spare segment of zeros.

One log has another spare segment waiting. In the other, the last segment is still called ``next.tmp``, as it is when a
power loss undoes the rename. Only a slow disk gets spare segments, so recording needs root to create one.

When run as a script, this module writes the logs to standard output. `record.py` runs it against a released version.
"""

from __future__ import annotations

import json
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Final

from bench.systems.device import Device
from tests.compatibility.directories import pack
from tests.integration.cluster import wait_until
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_background import LogBackground
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_storage import open_log

_SEGMENT_BYTES: Final = 1 << 20
OPTIONS: Final = LogOptions(1, 1, _SEGMENT_BYTES)
WAITING, RENAME_LOST = "waiting", "rename-lost"


def append(log, text: str) -> None:
    """Append and commit one entry."""
    entry = LogEntry(EntryType.NORMAL, 2, log.last_index + 1, text.encode())
    log.append([StorageAppend((entry,), HardState(2, 1, entry.index))])


def make(directory: Path) -> None:
    """Write one entry to an ordinary segment and one to a spare segment, and fill the next spare segment."""
    wal, entries = directory / "data/wal", ["in an ordinary segment", "in a spare segment"]
    wal.mkdir(parents=True)
    with closing(open_log(OSFileSystem(), str(wal), OPTIONS)) as log:
        log.background = background = LogBackground(str(wal), _SEGMENT_BYTES)

        def is_filled() -> bool:
            background.record_batch(0, 1.0, needs_spare=True)
            return background.has_filled_spare

        for text in entries:
            append(log, text)
            wait_until(is_filled, "the spare segment is filled")
    _, last = sorted(wal.glob("*.wal"))
    if directory.name == RENAME_LOST:
        last.replace(wal / "next.tmp")
    (directory / "contents.json").write_text(json.dumps({"entries": entries}))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch, Device(Path(scratch, "disk"), "ext4") as device:
        device.slow(0.003)
        for name in (WAITING, RENAME_LOST):
            make(device.path / name)
        sys.stdout.buffer.write(pack(device.path))
