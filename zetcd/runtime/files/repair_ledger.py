"""Reads the ledger in which the supervisor records a member's repairs."""

from __future__ import annotations

from contextlib import closing
from typing import Final

import msgspec

from zetcd.core.repair.policy import Ledger
from zetcd.runtime.files.damaged_files import DAMAGED_NAME
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.processes.shortage import is_shortage

LEDGER_NAME: Final = "repairs.json"
_BYTES_MAX: Final = 1 << 20


def read_ledger(files: FileSystem, data_dir: str) -> Ledger:
    """Return the repair ledger, or an empty ledger if its file is missing or damaged."""
    path = f"{data_dir}/{DAMAGED_NAME}/{LEDGER_NAME}"
    try:
        with closing(files.open(path, is_read_only=True)) as file:
            return msgspec.json.decode(file.pread(_BYTES_MAX, 0), type=Ledger)
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        if is_shortage(error):
            raise
        return Ledger()
