"""Keeps a function that programs could import from version 0.8.0. zetcd itself uses `WriteWindow`."""

from zetcd.runtime.files.durable import File
from zetcd.runtime.files.write_behind import QUEUED_BYTES_MAX


def flush_range(file: File, offset: int, size: int) -> None:
    """Start writing the next range of a large file, as soon as the disk has nearly caught up with the earlier ones."""
    file.wait_for_writeback(offset - QUEUED_BYTES_MAX)
    file.drop_cache(offset, size)
