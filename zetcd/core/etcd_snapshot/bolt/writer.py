"""Writes a bbolt file from sorted keys in one pass, keeping only one node per level in memory."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from zetcd.core.etcd_snapshot.bolt.layout import (
    BRANCH_ELEMENT,
    BRANCH_PAGE,
    BUCKET,
    BUCKET_FLAG,
    FREELIST_PAGE,
    LEAF_ELEMENT,
    LEAF_PAGE,
    MAGIC,
    PAGE,
    PAGE_BYTES,
    VERSION,
    Meta,
    encode_meta,
)

#: Number of bytes to buffer before writing.
BUFFER_BYTES: Final = 256 * 1024
_FREELIST: Final = 2
_FIRST_PAGE: Final = 3
#: bbolt requires every branch except the root to have at least two children.
_CHILDREN_MIN: Final = 2
#: Minimum number of key-value pairs per leaf, even if they overflow a page, as in bbolt. Having fewer leaves saves
#: space, because each leaf wastes the unused part of its last page.
_PAIRS_MIN: Final = 4


class Gap(NamedTuple):
    """Bytes that take up room in the file but are not written, because they are still compressed in ``record``."""

    offset: int
    size: int
    record: bytes


@dataclass(slots=True)
class _Leaf:
    """The leaf that is being filled."""

    pairs: list[tuple[bytes, bytes, int, Gap | None]] = field(default_factory=list)
    size: int = PAGE.size


@dataclass(slots=True)
class _Branch:
    """The branch that is being filled at one level of the tree."""

    children: list[tuple[bytes, int]] = field(default_factory=list)
    size: int = PAGE.size


class BoltWriter:
    """Writes a bbolt file. Buckets and keys must be added in ascending order.

    Invariant: every page before ``_next_page`` has been written or buffered, and will be reachable in the finished
    file.
    """

    def __init__(
        self, pwrite: Callable[[bytes, int], object], gaps: list[Gap] | None = None
    ) -> None:
        """Create a writer that writes through ``pwrite(content, offset)``. The two meta pages are written last.

        Before each write, the gaps that its content omits are appended to ``gaps``, with their offsets in the file.
        """
        self._pwrite = pwrite
        self._gaps = gaps
        self._next_page = _FIRST_PAGE
        self._buffer = [PAGE.pack(_FREELIST, FREELIST_PAGE, 0, 0).ljust(PAGE_BYTES, b"\0")]
        self._buffer_offset = _FREELIST * PAGE_BYTES
        self._buckets: list[tuple[bytes, bytes, int]] = []
        self._name: bytes | None = None
        self._last_key: bytes | None = None
        self._leaf = _Leaf()
        self._levels: list[_Branch] = []

    def begin_bucket(self, name: bytes) -> None:
        """Open a new bucket."""
        assert self._name is None, "buckets cannot be nested"
        assert not self._buckets or self._buckets[-1][0] < name, (
            "buckets must be added in ascending order"
        )
        self._name = name
        self._begin_tree()

    def add(self, key: bytes, value: bytes, gap: Gap | None = None) -> None:
        """Add a key-value pair to the open bucket. The offset of ``gap`` counts from the start of ``value``."""
        assert self._name is not None, "no bucket is open"
        self._add(key, value, 0, gap)

    def end_bucket(self) -> None:
        """Close the current bucket."""
        assert self._name is not None, "no bucket is open"
        root = self._end_tree()
        if root:
            value = BUCKET.pack(root, 0)
        else:
            # An empty bucket's page is stored inline in the bucket value.
            value = BUCKET.pack(0, 0) + PAGE.pack(0, LEAF_PAGE, 0, 0)
        self._buckets.append((self._name, value, BUCKET_FLAG))
        self._name = None

    def finish(self) -> int:
        """Write the remaining pages and the meta pages, and return the file's size."""
        assert self._name is None, "a bucket is still open"
        self._begin_tree()
        for name, value, flags in self._buckets:
            self._add(name, value, flags, None)
        root = self._end_tree() or self._write_leaf(_Leaf())
        self._flush()
        for page_id in (0, 1):
            meta = Meta(
                magic=MAGIC,
                version=VERSION,
                page_bytes=PAGE_BYTES,
                flags=0,
                root=root,
                sequence=0,
                freelist=_FREELIST,
                pages=self._next_page,
                transaction=page_id,
            )
            self._pwrite(encode_meta(page_id, meta), page_id * PAGE_BYTES)
        return self._next_page * PAGE_BYTES

    # --- tree building ------------------------------------------------------------------------------

    def _begin_tree(self) -> None:
        self._last_key = None
        self._leaf = _Leaf()
        self._levels = []

    def _add(self, key: bytes, value: bytes, flags: int, gap: Gap | None) -> None:
        assert self._last_key is None or self._last_key < key, (
            "keys must be added in ascending order"
        )
        self._last_key = key
        size = LEAF_ELEMENT.size + len(key) + len(value) + (0 if gap is None else gap.size)
        leaf = self._leaf
        capacity = PAGE_BYTES if len(leaf.pairs) >= _PAIRS_MIN else BUFFER_BYTES
        if leaf.pairs and leaf.size + size > capacity:
            self._end_leaf()
            leaf = self._leaf
        leaf.pairs.append((key, value, flags, gap))
        leaf.size += size

    def _end_leaf(self) -> None:
        leaf, self._leaf = self._leaf, _Leaf()
        self._add_child(0, leaf.pairs[0][0], self._write_leaf(leaf))

    def _add_child(self, level: int, first_key: bytes, page_id: int) -> None:
        if level == len(self._levels):
            self._levels.append(_Branch())
        branch = self._levels[level]
        size = BRANCH_ELEMENT.size + len(first_key)
        if branch.size + size > PAGE_BYTES and len(branch.children) > _CHILDREN_MIN:
            # Carry the last child over to the next branch, so that the next branch has at least two children.
            kept = branch.children.pop()
            branch.size -= BRANCH_ELEMENT.size + len(kept[0])
            self._end_branch(level)
            branch = self._levels[level]
            branch.children.append(kept)
            branch.size += BRANCH_ELEMENT.size + len(kept[0])
        branch.children.append((first_key, page_id))
        branch.size += size

    def _end_branch(self, level: int) -> None:
        branch, self._levels[level] = self._levels[level], _Branch()
        self._add_child(level + 1, branch.children[0][0], self._write_branch(branch))

    def _end_tree(self) -> int:
        """Write the open nodes from the bottom up. Return the root page, or 0 if the tree is empty."""
        if not self._levels:
            return self._write_leaf(self._leaf) if self._leaf.pairs else 0
        if self._leaf.pairs:
            self._end_leaf()
        level = 0
        while level + 1 < len(self._levels):
            self._end_branch(level)
            level += 1
        return self._write_branch(self._levels[level])

    # --- pages --------------------------------------------------------------------------------------

    def _write_leaf(self, leaf: _Leaf) -> int:
        elements: list[bytes] = []
        content = []
        position = LEAF_ELEMENT.size * len(leaf.pairs)
        for key, value, flags, gap in leaf.pairs:
            size = len(value)
            if gap is not None:
                assert self._gaps is not None, "nobody would fill the gap"
                start = self._next_page * PAGE_BYTES + PAGE.size + LEAF_ELEMENT.size * len(elements)
                self._gaps.append(
                    Gap(start + position + len(key) + gap.offset, gap.size, gap.record)
                )
                size += gap.size
            elements.append(LEAF_ELEMENT.pack(flags, position, len(key), size))
            content += [key, value]
            position += len(key) + size - LEAF_ELEMENT.size
        return self._write_page(LEAF_PAGE, elements, content, leaf.size)

    def _write_branch(self, branch: _Branch) -> int:
        elements = []
        position = BRANCH_ELEMENT.size * len(branch.children)
        for key, page_id in branch.children:
            elements.append(BRANCH_ELEMENT.pack(position, len(key), page_id))
            position += len(key) - BRANCH_ELEMENT.size
        keys = [key for key, _ in branch.children]
        return self._write_page(BRANCH_PAGE, elements, keys, branch.size)

    def _write_page(
        self, flags: int, elements: list[bytes], content: list[bytes], size: int
    ) -> int:
        page_id, body = self._next_page, elements + content
        pages = -(-size // PAGE_BYTES)
        self._next_page += pages
        header = PAGE.pack(page_id, flags, len(elements), pages - 1)
        self._buffer += [header, *body, bytes(pages * PAGE_BYTES - size)]
        if self._next_page * PAGE_BYTES - self._buffer_offset >= BUFFER_BYTES:
            self._flush()
        return page_id

    def _flush(self) -> None:
        self._pwrite(b"".join(self._buffer), self._buffer_offset)
        self._buffer_offset = self._next_page * PAGE_BYTES
        self._buffer.clear()
