"""Verifies the pages that an operation on the store depends on, by walking LMDB's trees in the file.

LMDB believes every byte of a page. One flipped bit in a header can hide the rows at the end of the page, and one in a
page number can lead to another page, although every row that is then returned is genuine. A page is accepted only if:

    - its header has the number and the kind that its parent expects
    - its nodes fill the end of the page without a gap or an overlap, as LMDB always leaves them
    - its first and last keys are within the bounds that its parent gives
    - it is not free, because a free page can be an outdated copy of the right one

The values of a key in a multi-value table form a small page inside the node, or a tree of their own. The same rules
apply to both. `zetcd.runtime.lmdb.pages` shows the layout, and `zetcd.runtime.lmdb.row_checks` verifies the contents.

Invariant: a page is read again in every transaction, and an earlier result counts only if the page's CRC is unchanged.
"""

from __future__ import annotations

from typing import Final

from google_crc32c import value as crc32c

from zetcd.core.mvcc.backend import FIXED_VALUE_TABLES, KEY_BYTES_MAX, MULTI_VALUE_TABLES, Table
from zetcd.core.mvcc.revision import ENTRY_BYTES
from zetcd.runtime.lmdb.failures import damage
from zetcd.runtime.lmdb.file_names import TABLE_NAMES
from zetcd.runtime.lmdb.free_set import FreeSet
from zetcd.runtime.lmdb.pages import (
    MAIN_TREE_OFFSET,
    NO_PAGE,
    last_page,
    read_page,
    transaction_of,
    unpack_tree,
)

#: A bound that sorts after every key and value.
END: Final = b"\xff" * (KEY_BYTES_MAX + 1)

_HEADER_BYTES: Final = 16
_NODE_BYTES: Final = 8
_TREE_BYTES: Final = 48
#: The flags of a page. Only a page inside a node may be stored as dirty.
_BRANCH: Final = 0x01
_LEAF: Final = 0x02
_DIRTY: Final = 0x10
_PACKED: Final = 0x20
_INNER: Final = 0x40
#: The flags of a node in a leaf. They say whether its data is the number of an overflow page, a tree or an inner page.
_OVERFLOW: Final = 0x01
_TREE: Final = 0x02
_VALUES: Final = 0x04
#: The flags of a tree.
_MULTI_VALUE: Final = 0x04
_FIXED_VALUE: Final = 0x10
#: All flags of a tree that affect how LMDB orders and reads its rows.
_ORDER_FLAGS: Final = 0x7E

#: The number of pages whose result a process remembers, at about 100 bytes each.
_SOUND_PAGES_MAX: Final = 65_536
#: The number of pages that a transaction remembers, which bounds the memory for a long scan.
_OPEN_PAGES_MAX: Final = 2_048

#: The flags of each table's tree.
_TABLE_FLAGS: Final = tuple(
    [
        _MULTI_VALUE * (table in MULTI_VALUE_TABLES) | _FIXED_VALUE * (table in FIXED_VALUE_TABLES)
        for table in Table
    ]
)


class _Page:
    """A page that a transaction has verified."""

    __slots__ = ("children", "content", "count", "depth", "flags", "high", "low", "trees")

    def __init__(self, content: bytes, flags: int, depth: int, low: bytes, high: bytes) -> None:
        self.content = content
        #: The flags of the tree that the page belongs to.
        self.flags = flags
        #: The number of levels in this subtree. It is 1 for a leaf, and 0 for an empty tree.
        self.depth = depth
        #: The page holds the keys in ``[low, high)``.
        self.low = low
        self.high = high
        self.count = (_short(content, 12) - _HEADER_BYTES) >> 1 if depth else 0
        #: The verified pages below this one, by the offset of their node.
        self.children: dict[int, _Page] = {}
        #: The offsets of the nodes that hold a tree.
        self.trees: tuple[int, ...] = ()

    def key(self, position: int) -> bytes:
        if self.flags == _FIXED_VALUE and self.depth == 1:
            at = _HEADER_BYTES + position * ENTRY_BYTES
            return self.content[at : at + ENTRY_BYTES]
        return _key(self.content, _short(self.content, _HEADER_BYTES + 2 * position))

    def position_of(self, key: bytes) -> int:
        """Return the position of the child for ``key``. The search compares the same keys as LMDB's does."""
        low, high = 1, self.count - 1
        while low <= high:
            middle = (low + high) >> 1
            other = self.key(middle)
            if key == other:
                return middle
            if key > other:
                low = middle + 1
            else:
                high = middle - 1
        return high


class StoreFile:
    """What a process remembers about the pages of its store between transactions."""

    __slots__ = ("descriptor", "free", "page_bytes", "sound", "trees")

    def __init__(self, descriptor: int, page_bytes: int) -> None:
        self.descriptor = descriptor
        self.page_bytes = page_bytes
        #: The CRC of each page whose nodes were sound, combined with the flags of its tree.
        self.sound: dict[int, int] = {}
        #: `_Page.trees` of those pages, if it is not empty.
        self.trees: dict[int, tuple[int, ...]] = {}
        self.free = FreeSet(descriptor, page_bytes)


class Trees:
    """The trees in one committed state of the file.

    A write transaction verifies the state that it began with, because the pages that it changes are copies of those.
    Every method raises `lmdb.CorruptedError` if it finds damage.
    """

    __slots__ = ("_file", "_last_page", "_leaf", "_main", "_meta", "_opened", "_roots")

    def __init__(self, file: StoreFile, meta: bytes, committed: int) -> None:
        """``meta`` belongs to transaction ``committed``. An open transaction must keep its pages from being reused."""
        if transaction_of(meta) != committed:
            raise damage(f"the meta page does not belong to transaction {committed}")
        self._file = file
        self._meta = meta
        self._last_page = last_page(meta)
        self._main: _Page | None = None
        self._roots: dict[int, _Page] = {}
        #: The leaf of each table that was verified last, unless it holds trees.
        self._leaf: dict[int, _Page] = {}
        self._opened = 0

    def check_keys(self, table: int, low: bytes, high: bytes) -> list[bytes]:
        """Verify the pages that lead to the keys from ``low`` through ``high``, and to their first values.

        Return those of the keys whose values have pages of their own.
        """
        keys: list[bytes] = []
        leaf = self._leaf.get(table)
        if leaf is None or low < leaf.low or high >= leaf.high:
            for leaf in self._leaves(self._root(table), low, high):
                if not leaf.trees:
                    self._leaf[table] = leaf
                for at in leaf.trees:
                    key = _key(leaf.content, at)
                    if low <= key <= high:
                        self._leaves(self._values(leaf, at), b"", b"")
                        keys.append(key)
        return keys

    def check_pairs(self, table: int, low: tuple[bytes, bytes], high: tuple[bytes, bytes]) -> None:
        """Verify the pages that lead to the pairs from ``low`` through ``high`` in a multi-value table."""
        known = self._leaf.get(table)
        if known is not None and known.low <= low[0] and high[0] < known.high:
            return
        for leaf in self._leaves(self._root(table), low[0], high[0]):
            if not leaf.trees:
                self._leaf[table] = leaf
            for at in leaf.trees:
                key = _key(leaf.content, at)
                if low[0] <= key <= high[0]:
                    first = low[1] if key == low[0] else b""
                    self._leaves(self._values(leaf, at), first, high[1] if key == high[0] else END)

    def check_removal(self, table: int, key: bytes, value: bytes) -> None:
        """Verify the pages that lead to a pair, and their siblings. A merge would give a damaged page a new header."""
        leaf = self._leaf_among_siblings(self._root(table), key)
        for at in leaf.trees:
            if _key(leaf.content, at) == key:
                self._leaf_among_siblings(self._values(leaf, at), value)

    def first_page_of(self, table: int, key: bytes) -> bytes:
        """Return the start of a value that has pages of its own, or b"" if ``key`` has no such value."""
        [leaf] = self._leaves(self._root(table), key, key)
        if leaf.count:
            content = leaf.content
            at = _short(content, _HEADER_BYTES + 2 * leaf.position_of(key))
            if _key(content, at) == key and _short(content, at + 4) == _OVERFLOW:
                number = _number(content, _data(content, at))
                return read_page(self._file.descriptor, number, len(content))[_HEADER_BYTES:]
        return b""

    def _leaf_among_siblings(self, page: _Page, key: bytes) -> _Page:
        while page.depth > 1:
            position = page.position_of(key)
            self._child(page, max(position - 1, 0))
            self._child(page, min(position + 1, page.count - 1))
            page = self._child(page, position)
        return page

    def _leaves(self, page: _Page, low: bytes, high: bytes) -> list[_Page]:
        """Verify and return the leaves below ``page`` for the keys from ``low`` through ``high``."""
        while page.depth > 1:
            first = page.position_of(low)
            last = first if high == low else page.position_of(high)
            if first != last:
                leaves: list[_Page] = []
                for position in range(first, last + 1):
                    leaves += self._leaves(self._child(page, position), low, high)
                return leaves
            page = self._child(page, first)
        return [page]

    def _root(self, table: int) -> _Page:
        if self._opened > _OPEN_PAGES_MAX:
            self._opened = 0
            self._roots.clear()
        root = self._roots.get(table)
        if root is None:
            if self._main is None:
                self._main = self._tree(self._meta, MAIN_TREE_OFFSET, 0)
            name = TABLE_NAMES[table]
            [leaf] = self._leaves(self._main, name, name)
            for at in leaf.trees:
                if _key(leaf.content, at) == name:
                    root = self._tree(leaf.content, _data(leaf.content, at), _TABLE_FLAGS[table])
                    self._roots[table] = root
                    return root
            raise damage(f"table {name.decode()} is missing")
        return root

    def _values(self, leaf: _Page, at: int) -> _Page:
        """Return the root of the tree that holds the values of the node at offset ``at``."""
        root = leaf.children.get(at)
        if root is None:
            root = self._tree(leaf.content, _data(leaf.content, at), leaf.flags & _FIXED_VALUE)
            leaf.children[at] = root
        return root

    def _tree(self, content: bytes, at: int, flags: int) -> _Page:
        value_bytes, found, depth, root = unpack_tree(content, at)
        if found & _ORDER_FLAGS != flags or (flags == _FIXED_VALUE and value_bytes != ENTRY_BYTES):
            raise damage("a tree has the wrong flags")
        if root == NO_PAGE and not depth:
            return _Page(b"", flags, 0, b"", END)
        return self._open(root, flags, depth, b"", END)

    def _child(self, page: _Page, position: int) -> _Page:
        content = page.content
        at = _short(content, _HEADER_BYTES + 2 * position)
        child = page.children.get(at)
        if child is None:
            low = page.key(position) if position else page.low
            high = page.key(position + 1) if position + 1 < page.count else page.high
            number = (
                _short(content, at) | _short(content, at + 2) << 16 | _short(content, at + 4) << 32
            )
            child = page.children[at] = self._open(number, page.flags, page.depth - 1, low, high)
        return child

    def _is_in_use(self, number: int) -> bool:
        return number <= self._last_page and not self._file.free.contains(self._meta, number)

    def _open(self, number: int, flags: int, depth: int, low: bytes, high: bytes) -> _Page:
        """Read and verify a page."""
        file = self._file
        if not self._is_in_use(number):
            raise damage(f"a tree refers to page {number}, which is not in use")
        content = read_page(file.descriptor, number, file.page_bytes)
        page = _Page(content, flags, depth, low, high)
        kind = _BRANCH if depth > 1 else _LEAF | _PACKED if flags == _FIXED_VALUE else _LEAF
        if _short(content, 10) != kind or page.count <= 0:
            raise damage(f"page {number} has the wrong header")
        checksum: int = crc32c(content) ^ flags
        if file.sound.get(number) == checksum:
            page.trees = file.trees.get(number, ())
        else:
            self._check_nodes(number, page)
            if len(file.sound) >= _SOUND_PAGES_MAX:
                file.sound.clear()
                file.trees.clear()
            file.sound[number] = checksum
            if page.trees:
                file.trees[number] = page.trees
            else:
                file.trees.pop(number, None)
        # The first node of a branch has no key.
        first = 1 if depth > 1 else 0
        if first < page.count and (page.key(first) < low or page.key(page.count - 1) >= high):
            raise damage(f"page {number} contains keys that belong on another page")
        self._opened += 1
        return page

    def _check_nodes(self, number: int, page: _Page) -> None:
        content = page.content
        special: list[int] = []
        is_sound = _number(content, 0) == number and _is_filled(content, 0, len(content), special)
        trees: list[int] = []
        for at in special:
            node_flags, size = _short(content, at + 4), _short(content, at)
            if not page.flags & _MULTI_VALUE:
                if node_flags == _OVERFLOW:
                    is_sound = is_sound and self._is_in_use(_number(content, _data(content, at)))
                    continue
                is_sound = is_sound and node_flags == _TREE
            elif node_flags == _VALUES:
                is_sound = is_sound and _is_inner_page(
                    content, _data(content, at), size, page.flags
                )
                continue
            else:
                is_sound = is_sound and node_flags == _VALUES | _TREE
            is_sound = is_sound and size == _TREE_BYTES
            trees.append(at)
        if not is_sound:
            raise damage(f"page {number} has a damaged header or node")
        page.trees = tuple(trees)


def _is_inner_page(content: bytes, start: int, size: int, flags: int) -> bool:
    """Return whether the page inside a node is sound. ``flags`` are those of the table."""
    if size <= _HEADER_BYTES:
        return False
    kind = _short(content, start + 10) & ~_DIRTY
    if flags & _FIXED_VALUE:
        is_right = kind == _LEAF | _INNER | _PACKED and _short(content, start + 8) == ENTRY_BYTES
    else:
        is_right = kind == _LEAF | _INNER
    special: list[int] = []
    return is_right and _is_filled(content, start, size, special) and not special


def _is_filled(content: bytes, start: int, size: int, special: list[int]) -> bool:
    """Return whether the nodes of the page at ``start`` exactly fill the space that its header gives them.

    The offsets of a leaf's nodes that have flags are appended to ``special``.
    """
    kind = _short(content, start + 10)
    lower, upper = _short(content, start + 12), _short(content, start + 14)
    if lower & 1 or not _HEADER_BYTES < lower <= upper <= size:
        return False
    if kind & _PACKED:
        return upper - lower == size - _HEADER_BYTES - ((lower - _HEADER_BYTES) >> 1) * ENTRY_BYTES
    # If each node ends where another begins, all terms but the outermost cancel. A sum of sizes would not notice that
    # an offset has changed to that of another node with the same size.
    total = 0
    for slot in range(start + _HEADER_BYTES, start + lower, 2):
        begin = _short(content, slot)
        if begin + _NODE_BYTES > size:
            return False
        at = start + begin
        end = begin + _NODE_BYTES + _short(content, at + 6)
        if kind & _LEAF:
            node_flags = _short(content, at + 4)
            if node_flags:
                special.append(at)
            if node_flags & _OVERFLOW:
                end += 8
            else:
                end += _short(content, at) | _short(content, at + 2) << 16
        end += end & 1
        if end > size:
            return False
        total += end * end - begin * begin
    return total == size * size - upper * upper


def _short(content: bytes, at: int) -> int:
    return content[at] + 256 * content[at + 1]


def _number(content: bytes, at: int) -> int:
    return int.from_bytes(content[at : at + 8], "little")


def _data(content: bytes, at: int) -> int:
    """Return the offset of the data of the node at offset ``at``."""
    return at + _NODE_BYTES + _short(content, at + 6)


def _key(content: bytes, at: int) -> bytes:
    """Return the key of the node at offset ``at``."""
    return content[at + _NODE_BYTES : _data(content, at)]
