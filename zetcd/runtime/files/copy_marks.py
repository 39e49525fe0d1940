"""Tracks whether a member's store came from a snapshot and still has to be verified against its peers.

The marker is an empty file named ``copied-INDEX`` in the checkpoint directory. See `zetcd.core.repair.divergence` for
how it is used.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

from zetcd.common.scalars import Index
from zetcd.runtime.files.checkpoints import CheckpointFiles

_NAME: Final = re.compile(r"copied-([0-9]+)")


def mark_copy(files: CheckpointFiles, index: Index) -> None:
    """Record that the snapshot at ``index`` was received.

    The marker file becomes durable when `CheckpointFiles.rename_to_final` syncs the directory.
    """
    name, earlier = f"copied-{index}", _marks(files)
    if not earlier:
        files.filesystem.open(files.path(name), is_new=True).close()
    elif max(earlier) < index:
        files.filesystem.rename(files.path(earlier[max(earlier)]), files.path(name))


def is_copy(files: CheckpointFiles) -> bool:
    """Return whether the store came from a snapshot and has not yet been verified against other members."""
    return bool(_marks(files))


def confirm_copy(files: CheckpointFiles, index: Index) -> None:
    """Record that the store has been verified at ``index``. This does not cover any later snapshots."""
    for marked, name in _marks(files).items():
        if marked <= index:
            # If the removal fails, it is retried after the next store comparison.
            with suppress(OSError):
                files.filesystem.unlink(files.path(name))


def _marks(files: CheckpointFiles) -> dict[Index, str]:
    try:
        names = files.filesystem.list_names(files.directory)
    except FileNotFoundError:
        return {}
    return {int(found[1]): name for name in names if (found := _NAME.fullmatch(name))}
