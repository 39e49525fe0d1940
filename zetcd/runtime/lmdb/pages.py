"""Parses an LMDB file directly to count its free pages and to find a transaction's meta page.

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
from typing import Final

from zetcd.runtime.lmdb.failures import damage

_PAGE_HEADER_BYTES: Final = 16
_NODE_HEADER: Final = struct.Struct("<HHHH")
_WORD: Final = struct.Struct("<Q")
_MAGIC: Final = 0xBEEFC0DE
_NO_PAGE: Final = 2**64 - 1
_BRANCH_PAGE: Final = 0x01
_LEAF_PAGE: Final = 0x02
#: The node flag indicating that the node's data is an overflow page number.
_BIG_DATA: Final = 0x01
_FREE_ROOT_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 40
_TRANSACTION_OFFSET: Final = _PAGE_HEADER_BYTES + 24 + 48 + 48 + 8
#: The maximum tree depth. Even a tree with 2**64 pages would not be this deep.
_DEPTH_MAX: Final = 32


def find_meta(descriptor: int, transaction_id: int, page_bytes: int) -> bytes | None:
    """Return the meta page of a read transaction, or None if the page has been overwritten.

    A transaction's meta page is overwritten after two more commits. If that happens, the caller can retry with a new
    transaction.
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
    """Return the last page number recorded in ``meta``."""
    (number,) = _WORD.unpack_from(meta, _TRANSACTION_OFFSET - _WORD.size)
    return int(number)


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
    (root,) = _WORD.unpack_from(meta, _FREE_ROOT_OFFSET)
    try:
        return _count(descriptor, root, page_bytes, _DEPTH_MAX)
    except struct.error:
        raise damage("a node in the free page tree extends beyond its page") from None


def _read(descriptor: int, size: int, offset: int) -> bytes:
    content = os.pread(descriptor, size, offset) if offset + size <= sys.maxsize else b""
    if len(content) < size:
        raise damage(f"the file ends before byte {offset + size}")
    return content


def _count(descriptor: int, page_number: int, page_bytes: int, depth: int) -> int:
    """Return the number of free pages that are listed in a subtree."""
    if page_number == _NO_PAGE:
        return 0
    if not depth:
        raise damage("the free page tree contains a cycle")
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
            # In a branch node, the flags field contains the high bits of the child's page number.
            child = low | high << 16 | node_flags << 32
            total += _count(descriptor, child, page_bytes, depth - 1)
            continue
        (word,) = _WORD.unpack_from(page, data)
        if node_flags & _BIG_DATA:
            big = _read(descriptor, 8, word * page_bytes + _PAGE_HEADER_BYTES)
            (word,) = _WORD.unpack(big)
        if (word + 1) * _WORD.size > low | high << 16:
            raise damage(f"a list of {word} free pages does not fit in its node")
        total += word
    return total
