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
_NODE_HEADER_BYTES: Final = 8
_WORD: Final = struct.Struct("<Q")
_WORD_BYTES: Final = 8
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
_BEYOND_ITS_PAGE: Final = "a node in the free page tree extends beyond its page"

#: The offset in a meta page of the main tree, which lists the tables.
MAIN_TREE_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 48
#: ``unpack_tree(content, offset)`` returns a tree's size of fixed values, its flags, its depth and its root.
unpack_tree = struct.Struct("<IHH32xQ").unpack_from


def read_page(descriptor: int, number: int, page_bytes: int) -> bytes:
    """Return a page of the file."""
    return _read(descriptor, page_bytes, number * page_bytes)


def current_meta(descriptor: int, transaction_id: int, page_bytes: int) -> bytes:
    """Return the start of the meta page that LMDB uses for a transaction, unless it has been overwritten since."""
    return _read(descriptor, _TRANSACTION_OFFSET + _WORD_BYTES, (transaction_id & 1) * page_bytes)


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
    (number,) = _WORD.unpack_from(meta, _TRANSACTION_OFFSET - _WORD_BYTES)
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
    return b"".join(_WORD.pack(number) + meta[_WORD_BYTES:] for number in (0, 1))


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
    count = 0
    for page, offset in _free_nodes(descriptor, meta, page_bytes, is_reversed=False):
        count += _free_list(descriptor, page, offset, 0)[0]
    return count


def free_lists(
    descriptor: int, meta: bytes, page_bytes: int, *, is_reversed: bool
) -> Iterator[tuple[int, bytes]]:
    """Yield the key and the page numbers of each list of free pages in the state that ``meta`` describes."""
    for page, offset in _free_nodes(descriptor, meta, page_bytes, is_reversed=is_reversed):
        key = offset + _NODE_HEADER_BYTES
        yield (
            int.from_bytes(page[key : key + _WORD_BYTES], "little"),
            _free_list(descriptor, page, offset, last_page(meta))[1],
        )


def _read(descriptor: int, size: int, offset: int) -> bytes:
    content = os.pread(descriptor, size, offset) if offset + size <= sys.maxsize else b""
    if len(content) < size:
        raise damage(f"the file ends before byte {offset + size}")
    return content


def _free_nodes(
    descriptor: int, meta: bytes, page_bytes: int, *, is_reversed: bool
) -> Iterator[tuple[bytes, int]]:
    """Yield the leaf and the offset of each node in the free page tree, in the order of their keys."""
    root: int = _WORD.unpack_from(meta, _FREE_ROOT_OFFSET)[0]
    if root == NO_PAGE:
        return
    # Each level has a page and the slots of its nodes that have yet to be visited.
    path = [_free_page(descriptor, root, page_bytes, is_reversed)]
    while path:
        page, slots = path[-1]
        offset: int = next(slots, -1)
        if offset < 0:
            path.pop()
        elif offset + _NODE_HEADER_BYTES > page_bytes:
            raise damage(_BEYOND_ITS_PAGE)
        elif not page[10] & _BRANCH_PAGE:
            yield page, offset
        elif len(path) == _DEPTH_MAX:
            raise damage("the free page tree contains a cycle")
        else:
            # In a branch node, the flags field contains the high bits of the child's page number.
            child = int.from_bytes(page[offset : offset + 6], "little")
            path.append(_free_page(descriptor, child, page_bytes, is_reversed))


def _free_page(
    descriptor: int, number: int, page_bytes: int, is_reversed: bool
) -> tuple[bytes, Iterator[int]]:
    page = read_page(descriptor, number, page_bytes)
    if not page[10] & (_BRANCH_PAGE | _LEAF_PAGE):
        raise damage(f"page {number} is neither a branch nor a leaf")
    slots = memoryview(page)[_PAGE_HEADER_BYTES : (page[12] + 256 * page[13]) & ~1].cast("H")
    return page, iter(slots[::-1] if is_reversed else slots)


def _free_list(descriptor: int, page: bytes, offset: int, numbers_max: int) -> tuple[int, bytes]:
    """Return the length of the list in a node, and up to ``numbers_max`` of its page numbers."""
    low, high, node_flags, key_bytes = _NODE_HEADER.unpack_from(page, offset)
    data: int = offset + _NODE_HEADER_BYTES + key_bytes
    size: int = low | high << 16
    if data + _WORD_BYTES > len(page):
        raise damage(_BEYOND_ITS_PAGE)
    wanted = min(size, (numbers_max + 1) * _WORD_BYTES)
    if node_flags & _BIG_DATA:
        first = _WORD.unpack_from(page, data)[0] * len(page) + _PAGE_HEADER_BYTES
        content = _read(descriptor, wanted, first)
    else:
        content = page[data : data + wanted]
    count = int.from_bytes(content[:_WORD_BYTES], "little")
    if (count + 1) * _WORD_BYTES > size or len(content) < wanted:
        raise damage(f"a list of {count} free pages does not fit in its node")
    return count, content[_WORD_BYTES : (count + 1) * _WORD_BYTES]
