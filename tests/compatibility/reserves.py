"""Records two logs on a fast disk, with the reserve under each of its two names.

When run as a script, this module writes the logs to standard output. `record.py` runs it against a released version.
"""

from __future__ import annotations

import json
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Final

from tests.compatibility.directories import pack
from tests.compatibility.spare_segments import OPTIONS, append
from tests.integration.cluster import wait_until
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_background import LogBackground
from zetcd.runtime.files.log_storage import open_log

RESERVE_NAMES: Final = ("next.tmp", "reserve.tmp")


def make(directory: Path) -> None:
    """Write one entry, and leave the reserve under the name of ``directory``."""
    wal, entry = directory / "data/wal", "beside the reserve"
    wal.mkdir(parents=True)
    with closing(open_log(OSFileSystem(), str(wal), OPTIONS)) as log:
        log.background = background = LogBackground(str(wal), OPTIONS.segment_bytes)
        append(log, entry)
        for _ in range(100):
            background.record_batch(0, 0.0, needs_spare=True)
        wait_until(lambda: background.has_reserve, "the reserve is filled")
        if directory.name == "reserve.tmp":
            background.take_spare()
    (directory / "contents.json").write_text(json.dumps({"entries": [entry]}))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        for name in RESERVE_NAMES:
            make(Path(scratch, name))
        sys.stdout.buffer.write(pack(Path(scratch)))
