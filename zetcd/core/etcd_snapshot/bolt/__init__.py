"""A side-effect-free reader and write-once writer for bbolt, etcd's storage file format.

How it works
    A bbolt file is a sequence of pages. Two meta pages point to the data, and readers use the newest one that has a
    valid checksum. The rest of the file is a B+tree whose leaves contain either key-value pairs or the roots of other
    trees, called *buckets*:

        page 0, 1     meta: magic, version, page size, root of the bucket tree, freelist, number of
                      pages, transaction id, FNV-1a checksum
        page 2        freelist, empty
        page 3 ...    leaves of the first bucket, then a branch once enough leaves are written, ...
        last page     leaf containing the bucket names

    `BoltWriter` takes keys in ascending order and writes each page once, from left to right and from the bottom up. It
    keeps one open page per level, so its memory usage depends only on the depth of the tree. Only the meta pages are
    deferred until the end. `BoltReader` checks bounds as it walks the tree, because the file may be damaged.

Worked example
    >>> file = bytearray(20480)
    >>> def pwrite(content: bytes, offset: int) -> None:
    ...     file[offset : offset + len(content)] = content
    >>> writer = BoltWriter(pwrite)
    >>> writer.begin_bucket(b"key")
    >>> writer.add(b"a", b"1")
    >>> writer.end_bucket()
    >>> writer.finish()
    20480
    >>> reader = BoltReader(lambda size, offset: bytes(file[offset : offset + size]), len(file))
    >>> list(reader.bucket(b"key"))
    [(b'a', b'1')]

Limits
    Existing files cannot be modified. Nested buckets (etcd has none) and big-endian files are not supported.
"""

from zetcd.core.etcd_snapshot.bolt.reader import BoltReader
from zetcd.core.etcd_snapshot.bolt.writer import BoltWriter

__all__ = ["BoltReader", "BoltWriter"]
