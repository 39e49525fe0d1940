"""Makes the first page of selected files unreadable when this module is on a member's ``PYTHONPATH``.

The ``BAD_SECTORS`` directory contains a hard link to each affected file, named after its inode number.
"""

import errno
import os

_pread = os.pread


def pread(descriptor: int, size: int, offset: int) -> bytes:
    link = f"{os.environ['BAD_SECTORS']}/{os.fstat(descriptor).st_ino}"
    if offset < 4096 and os.access(link, os.F_OK):
        raise OSError(errno.EIO, os.strerror(errno.EIO))
    return _pread(descriptor, size, offset)


os.pread = pread
