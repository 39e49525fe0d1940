"""The pages of an LMDB file: counting the free ones, finding the meta page of a transaction, copying them.

LMDB keeps the pages that were freed in a B+tree of its own: id of the transaction that freed them
→ list of page numbers, whose first word is their count. This reads that tree from the file, under
the protection of a read transaction (whose pages are not re-used while it is open). Layout of LMDB
0.9 on a little-endian 64-bit machine, sizes in bytes:

    page header (16)         page number 8 · pad 2 · flags 2 · lower 2 · upper 2
    node                     data size low 2, high 2 · flags 2 · key size 2 · key · data
    meta page, from byte 16  magic 4 · version 4 · address 8 · map size 8 · free tree 48 ·
                             main tree 48 · last page 8 · transaction id 8
    tree (48)                pad 4 · flags 2 · depth 2 · branch 8 · leaf 8 · overflow 8 ·
                             entries 8 · root 8
"""

from __future__ import annotations

import os
import struct
import sys
from typing import Final

import lmdb

from zetcd.errors import InvariantViolation
from zetcd.runtime.files.disk_errors import no_room
from zetcd.runtime.files.durable import room_for_copies
from zetcd.runtime.lmdb.address_space import room_bytes
from zetcd.runtime.lmdb.failures import damage

_PAGE_HEADER_BYTES: Final = 16
_NODE_HEADER: Final = struct.Struct("<HHHH")
_WORD: Final = struct.Struct("<Q")
_MAGIC: Final = 0xBEEFC0DE
_NO_PAGE: Final = 2**64 - 1
_BRANCH_PAGE: Final = 0x01
_LEAF_PAGE: Final = 0x02
#: The node's data is the number of an overflow page.
_BIG_DATA: Final = 0x01
_FREE_ROOT_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 40
_TRANSACTION_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 48 + 48 + 8
#: Deeper than any tree of 2**64 pages.
_DEPTH_MAX: Final = 32
#: Times a transaction is begun in the hope of reading its meta page before two more commits.
_META_TRIES_MAX: Final = 1_000


def find_meta(descriptor: int, transaction_id: int, page_bytes: int) -> bytes | None:
    """Return the meta page of the state that a read transaction sees, None if it is overwritten.

    The page is overwritten two commits later. A caller that has just begun its transaction then begins another.
    """
    for page_number in (0, 1):
        meta = _read(descriptor, page_bytes, page_number * page_bytes)
        (meta_transaction,) = _WORD.unpack_from(meta, _TRANSACTION_OFFSET)
        if int.from_bytes(meta[16:20], "little") != _MAGIC:
            raise damage(f"page {page_number} is not a meta page")
        if meta_transaction == transaction_id:
            return meta
    return None


def last_page(meta: bytes) -> int:
    """Return the number of the last page of the state that ``meta`` describes."""
    (number,) = _WORD.unpack_from(meta, _TRANSACTION_OFFSET - _WORD.size)
    return int(number)


def meta_pages(meta: bytes) -> bytes:
    """Return the first two pages of a file that has the state of ``meta`` and no other."""
    return b"".join(_WORD.pack(number) + meta[_WORD.size :] for number in (0, 1))


def free_pages(descriptor: int, transaction_id: int, page_bytes: int) -> int:
    """Return how many pages of the file are free in the state that a read transaction sees.

    Args:
        descriptor: The file's descriptor.
        transaction_id: The id of an open read transaction, which selects the meta page.
        page_bytes: Size of a page.

    Raises:
        lmdb.CorruptedError: the file is damaged.
    """
    meta = find_meta(descriptor, transaction_id, page_bytes)
    if meta is None:
        return 0
    (root,) = _WORD.unpack_from(meta, _FREE_ROOT_OFFSET)
    try:
        return _count(descriptor, root, page_bytes, _DEPTH_MAX)
    except struct.error:
        raise damage("the tree of free pages has a node outside its page") from None


def _read(descriptor: int, size: int, offset: int) -> bytes:
    content = os.pread(descriptor, size, offset) if offset + size <= sys.maxsize else b""
    if len(content) < size:
        raise damage(f"the file ends before byte {offset + size}")
    return content


def _count(descriptor: int, page_number: int, page_bytes: int, depth: int) -> int:
    """Return the sum of the list lengths in a subtree."""
    if page_number == _NO_PAGE:
        return 0
    if not depth:
        raise damage("the tree of free pages has a cycle")
    page = _read(descriptor, page_bytes, page_number * page_bytes)
    flags, lower = struct.unpack_from("<HH", page, 10)
    if not flags & (_BRANCH_PAGE | _LEAF_PAGE):
        raise damage(f"page {page_number} is neither a branch nor a leaf")
    total = 0
    for position in range(_PAGE_HEADER_BYTES, lower, 2):
        (offset,) = struct.unpack_from("<H", page, position)
        low, high, node_flags, key_bytes = _NODE_HEADER.unpack_from(page, offset)
        data = offset + _NODE_HEADER.size + key_bytes
        if flags & _BRANCH_PAGE:
            # In a branch the flags are the highest bits of the child's page number.
            child = low | high << 16 | node_flags << 32
            total += _count(descriptor, child, page_bytes, depth - 1)
            continue
        (word,) = _WORD.unpack_from(page, data)
        if node_flags & _BIG_DATA:
            big = _read(descriptor, 8, word * page_bytes + _PAGE_HEADER_BYTES)
            (word,) = _WORD.unpack(big)
        if (word + 1) * _WORD.size > low | high << 16:
            raise damage(f"a list of {word} free pages is longer than its node")
        total += word
    return total


class LmdbCopy:
    """A copy of an LMDB file as one read transaction sees it, in slices.

    Copies an LMDB file while it is written, page by page.

    LMDB never writes to a page that an open transaction can see. So the pages can be read from the file
    beside the writer, which does not notice; only the first two, which say where everything is, are
    made again. (LMDB's own ways to copy are one call of any length; the compacting one of 0.9.36 crashes
    when a table of fixed-size duplicates has enough of them for one key.)

    Invariant: while the copy is open, pages that are freed are not re-used and the file grows. So it is given up when
    room runs low: the store must keep working.
    """

    def __init__(self, environment: lmdb.Environment, descriptor: int, page_bytes: int) -> None:
        """Fix the state to be copied; ``descriptor`` is that of the environment's own file.

        Its path may lead to another file by now: a defragmentation replaces it.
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
            raise InvariantViolation("LMDB commits faster than a page is read")
        self._head = meta_pages(meta)
        #: Bytes of the copy. Pages at the end that were never written need not be there.
        self.bytes_total = min(
            os.fstat(self._descriptor).st_size, (last_page(meta) + 1) * page_bytes
        )

    def pread(self, size: int, offset: int) -> bytes:
        """Return up to ``size`` bytes of the copy from ``offset``.

        Raises:
            OSError: the file has hardly any room left to grow.
        """
        room = min(
            room_for_copies(os.fstatvfs(self._descriptor)),
            room_bytes(self._environment, self._page_bytes, is_for_copy=True),
        )
        if room < 0:
            raise no_room("the store", 0, room)
        size = min(size, self.bytes_total - offset)
        content = os.pread(self._descriptor, size, offset)
        if offset < len(self._head):
            return self._head[offset : offset + size] + content[len(self._head) - offset :]
        return content

    def close(self) -> None:
        """End the read transaction and close the file."""
        self._transaction.abort()
        os.close(self._descriptor)
