"""File names that LMDB dictates. This module has no dependencies, so that any storage module can import it."""

from __future__ import annotations

from typing import Final

#: The name of LMDB's data file.
TABLES_NAME: Final = "data.mdb"
