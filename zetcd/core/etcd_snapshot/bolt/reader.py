"""Reads a bbolt file. The file may be damaged, so every field is validated before use."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from zetcd.core.etcd_snapshot.bolt.layout import (
    BRANCH_ELEMENT,
    BRANCH_PAGE,
    BUCKET,
    BUCKET_FLAG,
    LEAF_ELEMENT,
    LEAF_PAGE,
    PAGE,
    Meta,
    decode_meta,
    other_version,
)
from zetcd.errors import CorruptSnapshot

#: The range of supported page sizes.
_PAGE_BYTES_MIN: Final = 512
_PAGE_BYTES_MAX: Final = 64 * 1024
#: Maximum size of a page, including its overflow pages. etcd requests are far smaller than this.
_RUN_BYTES_MAX: Final = 256 * 1024 * 1024
#: Maximum tree depth. No valid file reaches this limit.
_DEPTH_MAX: Final = 32
#: Number of meta pages at the start of the file, before any tree pages.
_META_PAGES: Final = 2


class _Leaf(NamedTuple):
    """An element in a leaf page."""

    key: bytes
    value: bytes
    flags: int


class BoltReader:
    """Reads the buckets in a bbolt file.

    Every method raises `CorruptSnapshot` if the file is inconsistent.
    """

    def __init__(self, pread: Callable[[int, int], bytes], size: int) -> None:
        """Create a reader for a file of ``size`` bytes that is accessed through ``pread(size, offset)``."""
        #: Waits for a check of the file's digest that is still running, and raises its error.
        self.confirm: Callable[[], object] = lambda: None
        self._pread = pread
        self._size = size
        self.meta = self._find_meta()
        if self.meta.pages * self.meta.page_bytes > size:
            raise CorruptSnapshot(
                f"the file is {size} bytes long, but its meta page specifies {self.meta.pages} pages of "
                f"{self.meta.page_bytes} bytes"
            )

    @property
    def data_bytes(self) -> int:
        """Total size of all pages, in bytes."""
        return self.meta.pages * self.meta.page_bytes

    @property
    def is_from_zetcd(self) -> bool:
        """Whether `BoltWriter` wrote the file. bbolt itself has no buckets before its transaction 2."""
        return self.meta.transaction == 1

    def names(self) -> list[bytes]:
        return [element.key for element in self._walk(self.meta.root)]

    def bucket(self, name: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield a bucket's key-value pairs in key order, or nothing if the bucket does not exist."""
        for element in self._walk(self.meta.root):
            if element.key == name:
                if not element.flags & BUCKET_FLAG:
                    raise CorruptSnapshot(f"{name!r} is not a bucket")
                yield from self._pairs(element.value)
                return

    def get(self, name: bytes, key: bytes) -> bytes | None:
        """Return the value of ``key``. This scans the bucket, so use it only on small buckets."""
        return next((value for found, value in self.bucket(name) if found == key), None)

    # --- trees --------------------------------------------------------------------------------------

    def _pairs(self, bucket: bytes) -> Iterator[tuple[bytes, bytes]]:
        if len(bucket) < BUCKET.size:
            raise CorruptSnapshot("a bucket is truncated")
        root, _ = BUCKET.unpack_from(bucket)
        elements = (
            self._walk(root)
            if root
            else self._ascending(_leaf_elements(bucket[BUCKET.size :], "inline"))
        )
        for element in elements:
            if element.flags & BUCKET_FLAG:
                raise CorruptSnapshot("nested buckets are not supported")
            yield element.key, element.value

    def _walk(self, root: int) -> Iterator[_Leaf]:
        """Yield the elements of a tree in key order."""
        return self._ascending(self._subtree(root, _DEPTH_MAX))

    @staticmethod
    def _ascending(elements: Iterator[_Leaf]) -> Iterator[_Leaf]:
        # Check that keys are in strictly ascending order. This also detects page cycles.
        last: bytes | None = None
        for element in elements:
            if last is not None and element.key <= last:
                raise CorruptSnapshot("keys are not in ascending order")
            last = element.key
            yield element

    def _subtree(self, page_id: int, depth: int) -> Iterator[_Leaf]:
        if not depth:
            raise CorruptSnapshot(f"a tree is more than {_DEPTH_MAX} levels deep")
        page = self._page(page_id)
        _, flags, count, _ = PAGE.unpack_from(page)
        where = f"page {page_id}"
        if flags & LEAF_PAGE:
            yield from _leaf_elements(page, where)
        elif flags & BRANCH_PAGE and count:
            for child in _branch_children(page, where):
                yield from self._subtree(child, depth - 1)
        else:
            raise CorruptSnapshot(f"{where} is neither a branch nor a leaf")

    # --- pages --------------------------------------------------------------------------------------

    def _find_meta(self) -> Meta:
        """Return the newest valid meta page."""
        found: list[Meta] = []
        page_bytes = _PAGE_BYTES_MIN
        offsets = [0]
        while page_bytes <= _PAGE_BYTES_MAX:
            offsets.append(page_bytes)
            page_bytes *= 2
        for offset in offsets:
            meta = decode_meta(self._pread(_PAGE_BYTES_MIN, offset))
            if (
                meta is not None
                and _is_page_size(meta.page_bytes)
                and (offset in (0, meta.page_bytes))
            ):
                found.append(meta)
        if not found:
            version = other_version(self._pread(_PAGE_BYTES_MIN, 0))
            if version is not None:
                # The phrase "version mismatch" is bbolt's own error text.
                raise CorruptSnapshot(
                    f"version mismatch: the file uses bbolt format version {version}"
                )
            raise CorruptSnapshot("the file has no valid bbolt meta page")
        return max(found, key=lambda meta: meta.transaction)

    def _page(self, page_id: int) -> bytes:
        """Read a page, including its overflow pages."""
        meta = self.meta
        if not _META_PAGES <= page_id < meta.pages:
            raise CorruptSnapshot(
                f"invalid reference to page {page_id} in a file with {meta.pages} pages"
            )
        page = self._pread(meta.page_bytes, page_id * meta.page_bytes)
        if len(page) < meta.page_bytes:
            raise CorruptSnapshot(f"page {page_id} is truncated")
        own_id, _, _, overflow = PAGE.unpack_from(page)
        if own_id != page_id:
            raise CorruptSnapshot(f"page {page_id} identifies itself as page {own_id}")
        size = (overflow + 1) * meta.page_bytes
        if page_id + overflow >= meta.pages or size > _RUN_BYTES_MAX:
            raise CorruptSnapshot(f"page {page_id} has too many overflow pages ({overflow})")
        if overflow:
            page = self._pread(size, page_id * meta.page_bytes)
            if len(page) < size:
                raise CorruptSnapshot(f"page {page_id} is truncated")
        return page


def _is_page_size(size: int) -> bool:
    return _PAGE_BYTES_MIN <= size <= _PAGE_BYTES_MAX and size & (size - 1) == 0


def _leaf_elements(page: bytes, where: str) -> Iterator[_Leaf]:
    """Yield the elements of a leaf."""
    if len(page) < PAGE.size:
        raise CorruptSnapshot(f"{where} is truncated")
    _, flags, count, _ = PAGE.unpack_from(page)
    if not flags & LEAF_PAGE or PAGE.size + count * LEAF_ELEMENT.size > len(page):
        raise CorruptSnapshot(
            f"{where} is either not a leaf page or too small to hold its {count} elements"
        )
    for position in range(count):
        offset = PAGE.size + position * LEAF_ELEMENT.size
        element_flags, start, key_size, value_size = LEAF_ELEMENT.unpack_from(page, offset)
        start += offset
        if start + key_size + value_size > len(page):
            raise CorruptSnapshot(f"{where}: element {position} extends past the end of the page")
        middle = start + key_size
        yield _Leaf(page[start:middle], page[middle : middle + value_size], element_flags)


def _branch_children(page: bytes, where: str) -> Iterator[int]:
    """Yield the children of a branch."""
    _, _, count, _ = PAGE.unpack_from(page)
    if PAGE.size + count * BRANCH_ELEMENT.size > len(page):
        raise CorruptSnapshot(
            f"{where} is a branch page that is too small to hold its {count} elements"
        )
    for position in range(count):
        _, _, child = BRANCH_ELEMENT.unpack_from(page, PAGE.size + position * BRANCH_ELEMENT.size)
        yield int(child)
