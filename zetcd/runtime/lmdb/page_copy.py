"""Creates a format 1 checkpoint by copying a live LMDB file page by page.

Members write that format until the cluster version has been set, and when a new cluster is forced.
"""

from __future__ import annotations

import os
from typing import Final

import lmdb

from zetcd.errors import InvariantViolation
from zetcd.runtime.files.disk_errors import no_space_error
from zetcd.runtime.files.durable import space_for_copies
from zetcd.runtime.lmdb.address_space import free_map_bytes
from zetcd.runtime.lmdb.pages import find_meta, last_page, meta_pages

#: The maximum number of attempts to read a transaction's meta page. An attempt fails if two more commits happen first
#: and overwrite the page.
_META_TRIES_MAX: Final = 1_000


class LmdbCopy:
    """A consistent copy of an LMDB file, read in slices under a single read transaction.

    LMDB never modifies a page that is visible to an open transaction, so pages can be read directly from the file
    without interfering with the writer. Only the two meta pages have to be rebuilt. (LMDB's own copy functions can
    block indefinitely, and in 0.9.36 the compacting copy crashes if a single key has too many fixed-size duplicates.)

    Invariant: while the copy is open, freed pages cannot be reused, so the file grows. If space runs low, the copy is
    aborted to keep the store working.
    """

    def __init__(self, environment: lmdb.Environment, descriptor: int, page_bytes: int) -> None:
        """Pin the state to be copied. ``descriptor`` must refer to the LMDB environment's open file.

        Reopening the file by path would be unsafe, because defragmentation may have replaced it.
        """
        self._environment = environment
        self._page_bytes = page_bytes
        self._descriptor = os.dup(descriptor)
        for _ in range(_META_TRIES_MAX):
            self._transaction = environment.begin()
            meta = find_meta(self._descriptor, self._transaction.id(), page_bytes)
            if meta is not None:
                break
            self._transaction.abort()
        else:
            os.close(self._descriptor)
            raise InvariantViolation(
                "LMDB commits repeatedly overwrote the meta page before it could be read"
            )
        self._head = meta_pages(meta)
        #: The size of the copy in bytes. Trailing pages that were never written may be missing from the file.
        self.bytes_total = min(
            os.fstat(self._descriptor).st_size, (last_page(meta) + 1) * page_bytes
        )

    def pread(self, size: int, offset: int) -> bytes:
        """Read up to ``size`` bytes of the copy, starting at ``offset``.

        Raises:
            OSError: there is not enough space left for the store file to grow.
        """
        capacity = min(
            space_for_copies(os.fstatvfs(self._descriptor)),
            free_map_bytes(self._environment, self._page_bytes, is_for_copy=True),
        )
        if capacity < 0:
            raise no_space_error("the store", 0, capacity)
        size = min(size, self.bytes_total - offset)
        content = os.pread(self._descriptor, size, offset)
        if offset < len(self._head):
            return self._head[offset : offset + size] + content[len(self._head) - offset :]
        return content

    def close(self) -> None:
        """End the read transaction and close the file."""
        self._transaction.abort()
        os.close(self._descriptor)
