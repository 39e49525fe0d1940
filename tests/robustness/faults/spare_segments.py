"""Helps `devices` to cut the power or fill the disk while the log prepares a spare segment or switches to it."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence

from tests.rig.background import Background
from tests.rig.node import Node
from tests.robustness.faults.fault import Stage
from zetcd.client import Client, mod_revision, put
from zetcd.errors import ZetcdError
from zetcd.runtime.files.log_scan import PREPARED_NAME


class GrowingLog(Background):
    """Sends large transactions whose condition fails. They fill the log without adding to the checked history."""

    def __init__(self, stage: Stage, value_bytes: int = 30_000) -> None:
        super().__init__()
        self._endpoints, self._put = (
            stage.cluster.endpoints,
            put(b"absent", os.urandom(value_bytes)),
        )

    def work(self, _thread: int) -> None:
        with Client(self._endpoints, timeout=1.0) as client:
            while self.continues(0.05):
                with contextlib.suppress(ZetcdError):
                    client.txn().when(mod_revision(b"absent") == 1).then(self._put).commit()


def wait_for_spare(stage: Stage, nodes: Sequence[Node], *, until_used: bool) -> None:
    """Wait until one of the members has an unused spare segment, or until it begins to switch to one."""

    def is_reached(node: Node) -> bool:
        path = node.data_dir / "wal" / PREPARED_NAME
        with contextlib.suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
            # Read-ahead would fill the cache that the member is meant to find empty.
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
            return any(file.read(8)) == until_used
        return False

    is_found = stage.wait(lambda: any(map(is_reached, nodes)), 120)
    stage.expect(is_found, "no spare segment on a slow disk")


def wait_for_reserve(stage: Stage, node: Node) -> None:
    """Grow the log on a fast disk until a spare segment has outlasted a new segment, which only the reserve does."""
    wal, first_seen = node.data_dir / "wal", {}

    def has_outlasted() -> bool:
        newest = max(wal.glob("*.wal"))
        with contextlib.suppress(FileNotFoundError):
            spare = (wal / PREPARED_NAME).stat()
            is_small = 0 < spare.st_size < newest.stat().st_size
            return is_small and first_seen.setdefault(spare.st_ino, newest) != newest
        return False

    with GrowingLog(stage, 200_000):
        stage.expect(stage.wait(has_outlasted, 120), "no reserve on a fast disk")
