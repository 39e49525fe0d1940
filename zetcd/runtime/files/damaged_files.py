"""Moves damaged files aside, and removes them once they are no longer needed.

    <data-dir>/damaged/<part>-<time>/     a store file or checkpoints
    <wal-dir>/damaged/log-<time>/         log segments

Files are moved by renaming them, which is fast and requires no additional disk space. They must not be open for writing
in any process.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import groupby
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.common.presence import is_dir, matching
from zetcd.core.wal.segment import (
    SEGMENT_HEADER_BYTES,
    decode_segment_header,
    is_from_newer_release,
)
from zetcd.errors import WalCorruption
from zetcd.messages.raft import HistoryState
from zetcd.runtime.files.durable import FileSystem, OSFileSystem, ReadFailed
from zetcd.runtime.files.history_file import read_history_file, write_history_state
from zetcd.runtime.files.log_scan import PREPARED_NAME, segment_names

DAMAGED_NAME: Final = "damaged"
#: The name, before the time, of the directories into which `zetcd recover` moves data. They are never removed.
BEFORE_RECOVERY_NAME: Final = "before-recovery"
#: How long damaged files are retained after a repair.
_RETENTION_SECONDS: Final = 7 * 86_400
#: Damaged files are retained from this many recent repairs of each component. Older files can still be useful because
#: the replacement data may have the same damage.
_RETAINED_REPAIRS: Final = 3


def set_aside(files: FileSystem, directory: str, names: Sequence[str], target: str) -> None:
    """Durably move the named files from ``directory`` to ``target``, in the given order."""
    for name in names:
        files.make_directory(target)
        files.rename(f"{directory}/{name}", f"{target}/{name}")
        files.sync_directory(target)
        files.sync_directory(directory)


def set_log_aside(files: FileSystem, directory: str, target: str) -> None:
    """Move a damaged log aside so that a new log can be created for the same cluster history.

    The member cannot vote until a leader has admitted it to the quorum with its new log.

    The old log is first marked as outdated. This prevents the member from voting with a partial log after a crash
    during the move.
    """
    files.make_directory(directory)
    try:
        log_id, state = read_history_file(files, directory)
    except WalCorruption, ReadFailed:
        log_id, state = 0, HistoryState()
    write_history_state(files, directory, log_id, replace(state, counts_since=0, is_outdated=True))
    prepared = [name for name in files.list_names(directory) if name == PREPARED_NAME]
    # Move the newest segment first. After a crash, the trailer of the last remaining segment then shows that segments
    # are missing.
    set_aside(files, directory, [*prepared, *reversed(segment_names(files, directory))], target)


def has_newer_format(files: FileSystem, directory: str) -> bool:
    """Return whether a newer release has written to the log in ``directory``. This does not count as damage."""
    return _newer_header(files, directory) is not None


def refuse_newer_format(files: FileSystem, directory: str) -> None:
    """Raise `WalCorruption` if a newer release has written to the log.

    The error message identifies the segment and its format.
    """
    if (found := _newer_header(files, directory)) is not None:
        decode_segment_header(*found)


def _newer_header(files: FileSystem, directory: str) -> tuple[bytes, str] | None:
    with suppress(FileNotFoundError):
        for name in segment_names(files, directory):
            path = f"{directory}/{name}"
            with suppress(ReadFailed), closing(files.open(path, is_read_only=True)) as file:
                if is_from_newer_release(header := file.pread(SEGMENT_HEADER_BYTES, 0)):
                    return header, name
    return None


def set_aside_in(parent: Path) -> list[Path]:
    """Return the directories into which repairs and recoveries have moved the files of ``parent``."""
    return [*repairs_in(parent), *matching(parent, f"{BEFORE_RECOVERY_NAME}*")]


def repairs_in(parent: Path) -> list[Path]:
    """Return the directories that repairs have filled in ``parent``, grouped by kind and oldest first."""
    return list(filter(is_dir, matching(parent / DAMAGED_NAME, "*-*")))


def prune_damaged(parent: Path, now: float) -> list[Path]:
    """Clean up the damaged files under ``parent``.

    Files are removed if they are superseded, over a week old, or too large for the remaining disk space.

    Return the paths that were removed. ``now`` is a Unix timestamp in seconds. This function must not be called during
    a repair.
    """
    kept = repairs_in(parent)
    parts = groupby(kept, lambda each: each.name.partition("-")[0])
    newest = [each for _, repairs in parts for each in list(repairs)[-_RETAINED_REPAIRS:]]
    removed = []
    for each in kept:
        is_old = each.stat().st_mtime < now - _RETENTION_SECONDS
        if each not in newest or is_old or not has_space_for_copy(each):
            shutil.rmtree(each)
            removed.append(each)
    return removed


def has_space_for_copy(directory: Path) -> bool:
    """Return whether the disk has room for a second copy of the files in ``directory``."""
    size = sum(each.stat().st_blocks * 512 for each in directory.iterdir())
    return OSFileSystem().free_bytes(str(directory)) >= size
