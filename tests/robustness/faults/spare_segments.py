"""Helps `devices` to cut the power or fill the disk while the log prepares a spare segment or switches to it."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.robustness.arena import ArenaNode
from tests.robustness.faults.fault import Stage
from zetcd.client import Client, mod_revision, put
from zetcd.errors import ZetcdError
from zetcd.runtime.files.log_scan import PREPARED_NAME


@contextlib.contextmanager
def growing_log(stage: Stage, value_bytes: int = 30_000) -> Iterator[None]:
    """Send large transactions whose condition fails. They fill the log without adding to the checked history."""
    stop, value = threading.Event(), os.urandom(value_bytes)

    def send() -> None:
        with Client([node.endpoint for node in stage.arena.nodes], timeout=1.0) as client:
            while not stop.wait(0.05):
                with contextlib.suppress(ZetcdError):
                    client.txn().when(mod_revision(b"absent") == 1).then(
                        put(b"absent", value)
                    ).commit()

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def wait_for_spare(stage: Stage, nodes: Sequence[ArenaNode], *, until_used: bool) -> None:
    """Wait until one of the members has an unused spare segment, or until it begins to switch to one."""

    def is_reached(node: ArenaNode) -> bool:
        path = node.data_dir / "wal" / PREPARED_NAME
        with contextlib.suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
            # Read-ahead would fill the cache that the member is meant to find empty.
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
            return any(file.read(8)) == until_used
        return False

    is_found = stage.wait(lambda: any(map(is_reached, nodes)), 120)
    stage.expect(is_found, "no spare segment on a slow disk")


def wait_for_reserve(stage: Stage, node: ArenaNode) -> None:
    """Grow the log on a fast disk until a spare segment has outlasted a new segment, which only the reserve does."""
    wal, first_seen = node.data_dir / "wal", {}

    def has_outlasted() -> bool:
        newest = max(wal.glob("*.wal"))
        with contextlib.suppress(FileNotFoundError):
            spare = (wal / PREPARED_NAME).stat()
            is_small = 0 < spare.st_size < newest.stat().st_size
            return is_small and first_seen.setdefault(spare.st_ino, newest) != newest
        return False

    with growing_log(stage, 200_000):
        stage.expect(stage.wait(has_outlasted, 120), "no reserve on a fast disk")


def fill_disk(filler: Path) -> None:
    """Allocate all free space to the file ``filler``."""
    size = 1 << 30
    with filler.open("wb") as file:
        while size >= 4096:
            try:
                os.posix_fallocate(file.fileno(), filler.stat().st_size, size)
            except OSError:
                size //= 2
