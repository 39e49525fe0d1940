"""Simulates another program that keeps creating and syncing files on a member's file system."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

_FILE_BYTES = 1 << 20
_PAUSE_SECONDS = 0.1


@contextmanager
def busy_neighbour(directory: Path) -> Iterator[None]:
    """Write files in ``directory`` for the duration of the `with` block."""
    is_over = threading.Event()

    def write() -> None:
        path = directory / "neighbour"
        while not is_over.wait(_PAUSE_SECONDS):
            with path.open("wb", buffering=0) as file:
                file.write(bytes(_FILE_BYTES))
                os.fsync(file)
            path.unlink()

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writer.result()
