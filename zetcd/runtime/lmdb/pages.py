"""Parses an LMDB file directly to read its free list and to find a transaction's meta page.

LMDB stores its free list in a separate B+tree. Each key is the id of the transaction that freed the pages, and each
value is a count followed by the page numbers. This module reads the tree directly from the file while an open read
transaction prevents its pages from being reused. On a little-endian 64-bit machine, LMDB 0.9 uses the following layout
(sizes are in bytes):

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
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from zetcd.runtime.lmdb.failures import damage

_PAGE_HEADER_BYTES: Final = 16
_NODE_HEADER: Final = struct.Struct("<HHHH")
_WORD: Final = struct.Struct("<Q")
_MAGIC: Final = 0xBEEFC0DE
#: The root of an empty tree.
NO_PAGE: Final = 2**64 - 1
_BRANCH_PAGE: Final = 0x01
_LEAF_PAGE: Final = 0x02
#: The node flag indicating that the node's data is an overflow page number.
_BIG_DATA: Final = 0x01
_FREE_ROOT_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 40
_TRANSACTION_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 48 + 48 + 8
#: The maximum tree depth. Even a tree with 2**64 pages would not be this deep.
_DEPTH_MAX: Final = 32
#: The number of pages that `recently_freed` returns at most. Readers call it again after every commit.
_RECENTLY_FREED_MAX: Final = 256

#: The offset in a meta page of the main tree, which lists the tables.
MAIN_TREE_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 48
#: ``unpack_tree(content, offset)`` returns a tree's size of fixed values, its flags, its depth and its root.
unpack_tree = struct.Struct("<IHH32xQ").unpack_from


def read_page(descriptor: int, number: int, page_bytes: int) -> bytes:
    """Return a page of the file."""
    return _read(descriptor, page_bytes, number * page_bytes)


def current_meta(descriptor: int, transaction_id: int, page_bytes: int) -> bytes:
    """Return the start of the meta page that LMDB uses for a transaction, unless it has been overwritten since."""
    return _read(descriptor, _TRANSACTION_OFFSET + _WORD.size, (transaction_id & 1) * page_bytes)


def find_meta(descriptor: int, transaction_id: int, page_bytes: int) -> bytes | None:
    """Return the meta page of a read transaction, or None if the page has been overwritten.

    A transaction's meta page is overwritten after two more commits. If that happens, the caller can retry with a new
    transaction.
    """
    for page_number in (0, 1):
        meta = _read(descriptor, page_bytes, page_number * page_bytes)
        if int.from_bytes(meta[16:20], "little") != _MAGIC:
            raise damage(f"page {page_number} is not a meta page")
        if transaction_of(meta) == transaction_id:
            return meta
    return None


def transaction_of(meta: bytes) -> int:
    """Return the id of the transaction that wrote ``meta``."""
    return int(_WORD.unpack_from(meta, _TRANSACTION_OFFSET)[0])


def last_page(meta: bytes) -> int:
    """Return the last page number recorded in ``meta``."""
    (number,) = _WORD.unpack_from(meta, _TRANSACTION_OFFSET - _WORD.size)
    return int(number)


def missing_bytes(file: Path) -> int:
    """Return how far the meta pages place the last page beyond the end of a file that LMDB could not open."""
    with suppress(FileNotFoundError, struct.error), file.open("rb") as opened:
        first = opened.read(_TRANSACTION_OFFSET)
        # The size of a page is stored in the padding of the free tree.
        page_bytes: int = unpack_tree(first, _PAGE_HEADER_BYTES + 24)[0]
        opened.seek(page_bytes)
        pages = max(last_page(first), last_page(opened.read(_TRANSACTION_OFFSET))) + 1
        return pages * page_bytes - file.stat().st_size
    return 0


def meta_pages(meta: bytes) -> bytes:
    """Return the two meta pages for a file that contains only the state described by ``meta``."""
    return b"".join(_WORD.pack(number) + meta[_WORD.size :] for number in (0, 1))


def free_pages(descriptor: int, transaction_id: int, page_bytes: int) -> int:
    """Return the number of free pages in the file, as seen by a read transaction.

    Args:
        descriptor: The file descriptor.
        transaction_id: The id of an open read transaction, which selects the meta page.
        page_bytes: The page size in bytes.

    Raises:
        lmdb.CorruptedError: the file is damaged.
    """
    meta = find_meta(descriptor, transaction_id, page_bytes)
    if meta is None:
        return 0
    return sum([count for count, _ in _free_lists(descriptor, meta, page_bytes, 0)])


def recently_freed(descriptor: int, meta: bytes, page_bytes: int) -> frozenset[int]:
    """Return the pages that were freed last, and are still free in the state that ``meta`` describes."""
    numbers = b""
    for _, listed in _free_lists(descriptor, meta, page_bytes, _RECENTLY_FREED_MAX):
        numbers += listed
        if len(numbers) >= _RECENTLY_FREED_MAX * _WORD.size:
            break
    return frozenset(memoryview(numbers).cast("Q")[:_RECENTLY_FREED_MAX])


def _read(descriptor: int, size: int, offset: int) -> bytes:
    content = os.pread(descriptor, size, offset) if offset + size <= sys.maxsize else b""
    if len(content) < size:
        raise damage(f"the file ends before byte {offset + size}")
    return content


def _free_lists(
    descriptor: int, meta: bytes, page_bytes: int, numbers_max: int
) -> Iterator[tuple[int, bytes]]:
    """Yield the length of each list of free pages and up to ``numbers_max`` of its page numbers, newest list first."""
    pending: list[tuple[int, int]] = [(_WORD.unpack_from(meta, _FREE_ROOT_OFFSET)[0], _DEPTH_MAX)]
    while pending:
        page_number, depth = pending.pop()
        if page_number == NO_PAGE:
            continue
        if not depth:
            raise damage("the free page tree contains a cycle")
        page = read_page(descriptor, page_number, page_bytes)
        flags, lower = struct.unpack_from("<HH", page, 10)
        if not flags & (_BRANCH_PAGE | _LEAF_PAGE):
            raise damage(f"page {page_number} is neither a branch nor a leaf")
        offsets = memoryview(page)[_PAGE_HEADER_BYTES : lower & ~1].cast("H").tolist()
        try:
            if flags & _BRANCH_PAGE:
                for offset in offsets:
                    # In a branch node, the flags field contains the high bits of the child's page number.
                    low, high, top, _ = _NODE_HEADER.unpack_from(page, offset)
                    pending.append((low | high << 16 | top << 32, depth - 1))
            else:
                for offset in reversed(offsets):
                    yield _free_list(descriptor, page, offset, numbers_max)
        except struct.error:
            raise damage("a node in the free page tree extends beyond its page") from None


def _free_list(descriptor: int, page: bytes, offset: int, numbers_max: int) -> tuple[int, bytes]:
    low, high, node_flags, key_bytes = _NODE_HEADER.unpack_from(page, offset)
    data, size = offset + _NODE_HEADER.size + key_bytes, low | high << 16
    wanted = min(size, (numbers_max + 1) * _WORD.size)
    if node_flags & _BIG_DATA:
        first = _WORD.unpack_from(page, data)[0] * len(page) + _PAGE_HEADER_BYTES
        content = _read(descriptor, wanted, first)
    else:
        content = page[data : data + wanted]
    count: int = _WORD.unpack_from(content)[0]
    if (count + 1) * _WORD.size > size or len(content) < wanted:
        raise damage(f"a list of {count} free pages does not fit in its node")
    return count, content[_WORD.size : (count + 1) * _WORD.size]
