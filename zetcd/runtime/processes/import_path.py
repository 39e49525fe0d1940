"""Chooses where a child interpreter finds its modules."""

from __future__ import annotations

import os
import sys
from pathlib import Path


def child_environment() -> dict[str, str]:
    """Return the environment in which ``python -P`` imports the same copy of zetcd as this process.

    Other users may be able to write to the current directory, so it is left out unless zetcd was loaded from it.
    """
    folders = [each for each in map(str, sys.path) if os.pathsep not in each]
    if not _is_current(Path(__file__).parents[3]):
        folders = [each for each in folders if not _is_current(Path(each))]
    return os.environ | {"PYTHONPATH": os.pathsep.join(folders)}


def _is_current(directory: Path) -> bool:
    try:
        return directory.samefile(os.curdir)
    except OSError:
        return False
