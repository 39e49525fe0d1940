"""Opens a running member's store, with the protection against damage that its location needs.

A store on disk is verified on every operation (see `checked_table`). A store in memory is verified once, when it comes
from the disk: by the checksum of its saved file, by the defragmentation that moves it, or by `verify_file`.
"""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Final

from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.config import Config
from zetcd.core.mvcc.backend import Table
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.places import StoreDirectories
from zetcd.telemetry.progress import Progress, no_progress

#: The size of the slices in which `verify_file` reads a table.
_SLICE_PAIRS: Final = 2_000
_SLICE_BYTES: Final = 4 * 1024 * 1024


def open_member_store(
    config: Config, keys: EncryptionKeys | None, *, readonly: bool
) -> LmdbBackend:
    """Open the store. See `LmdbBackend` for the exceptions."""
    places = StoreDirectories.of(config)
    return LmdbBackend(
        Path(config.store_dir()),
        map_bytes=config.map_bytes(),
        readonly=readonly,
        keys=keys,
        is_on_disk=lambda: places is None or not places.is_in_memory(),
    )


def verify_file(path: Path, keys: EncryptionKeys | None, progress: Progress = no_progress) -> None:
    """Verify every page and row of a store's file, which must have no writer.

    Raises:
        lmdb.Error: the file is damaged.
    """
    backend = LmdbBackend(
        path,
        map_bytes=0,
        readonly=True,
        has_writer=False,
        is_file=True,
        keys=keys,
        is_on_disk=lambda: True,
    )
    with closing(backend):
        tables = list(Table)[: backend.tables_count]
        with backend.read() as transaction:
            done, total = 0, sum(map(transaction.rows_count, tables))
        for table in tables:
            last = None
            while pairs := backend.pairs_after(
                table, last, pairs_max=_SLICE_PAIRS, bytes_max=_SLICE_BYTES
            ):
                last = pairs[-1]
                done += len(pairs)
                progress("verifying the store", done, total)
