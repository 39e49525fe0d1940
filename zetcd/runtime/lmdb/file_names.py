"""The names of LMDB's data file and of the tables in it. Any storage module can import this one."""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.backend import Table

#: The name of LMDB's data file.
TABLES_NAME: Final = "data.mdb"
#: The name of each table in the file, by its number.
TABLE_NAMES: Final = tuple([table.name.lower().encode() for table in Table])
