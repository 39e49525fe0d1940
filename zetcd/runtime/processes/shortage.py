"""Recognizes a lack of file descriptors or memory, which says nothing about the state of a member's files."""

from __future__ import annotations

import errno
from typing import Final

import lmdb

_NUMBERS: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS})


def is_shortage(error: BaseException) -> bool:
    """Return whether ``error``, or an error that caused it, reports a lack of descriptors or memory."""
    # Errors from the operating system and from ZeroMQ have no common base class, but both have ``errno``.
    number = error.code if isinstance(error, lmdb.Error) else getattr(error, "errno", None)
    if isinstance(error, MemoryError) or number in _NUMBERS:
        return True
    cause = error.__cause__
    return cause is not None and cause is not error and is_shortage(cause)
