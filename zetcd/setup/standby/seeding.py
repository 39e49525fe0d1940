"""Creates the data of a standby's first member from a snapshot of the source cluster."""

from __future__ import annotations

import tempfile
import time
from pathlib import Path
from typing import Final

from zetcd.config import Config
from zetcd.errors import CorruptSnapshot
from zetcd.health.words import mebibytes
from zetcd.offline.restore import restore_standby, size_note
from zetcd.setup.report import SetupError, print_line
from zetcd.standby.mirror import download_snapshot
from zetcd.standby.source import SourceClient

_PROGRESS_SECONDS: Final = 5.0


def seed(source: SourceClient, config: Config, seconds: float) -> None:
    """Download a fresh snapshot, waiting up to ``seconds`` for each part, and import it. May raise `SourceError`."""
    reported_at = time.monotonic()

    def report(remaining_bytes: int) -> None:
        nonlocal reported_at
        if time.monotonic() - reported_at >= _PROGRESS_SECONDS:
            reported_at = time.monotonic()
            print_line(f"  downloading the snapshot: {mebibytes(remaining_bytes)} remaining")

    parent = Path(config.data_dir).parent
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.TemporaryFile(dir=parent) as file:
        try:
            snapshot = download_snapshot(source, file, seconds, report)
        except CorruptSnapshot as error:
            raise SetupError(f"{error.detail}; run this command again") from None
        print_line(f"  import the snapshot ({mebibytes(snapshot.data_bytes)})")
        info = restore_standby(config, snapshot).checkpoint
    print_line(f"  seeded at revision {info.description.revision}")
    print_line(f"  {size_note(info.store_bytes, snapshot.data_bytes, config.quota_bytes() or 0)}")
