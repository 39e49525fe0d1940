"""Error messages and suggested fixes for failed disk writes and insufficient disk space."""

from __future__ import annotations

import errno
import os
from typing import Final

from zetcd.errors import DiskFailed

_ADVICE: Final = {
    errno.ENOSPC: "free up disk space",
    errno.EDQUOT: "increase the disk quota or free up disk space",
    errno.EFBIG: "increase the file size limit (ulimit -f, LimitFSIZE=)",
    errno.EROFS: "check the kernel log for the cause, remount the file system read-write",
}
#: The last step of the advice for a running member.
THEN_RESTART: Final = ", then restart the member"


def is_out_of_space(error: OSError) -> bool:
    """Return whether the disk is full or the user's quota is used up."""
    return error.errno in (errno.ENOSPC, errno.EDQUOT)


def describe_error(error: OSError) -> str:
    """Return the error message, followed by a suggested fix if one is known."""
    advice = _ADVICE.get(error.errno or 0)
    return f"{error}; {advice}" if advice else str(error)


def last_step(error: BaseException, step: str = THEN_RESTART) -> str:
    """Return ``step`` if `describe_error` has advice for the error or its cause, and "" otherwise.

    Members and offline commands share the code that fails, so only the one that reports the error knows this step.
    """
    # Compiled code records only the context of ``raise ... from``.
    cause = error.__cause__ or error.__context__ if isinstance(error, DiskFailed) else error
    return step if isinstance(cause, OSError) and cause.errno in _ADVICE else ""


def no_space_error(path: str, wanted_bytes: int, free_bytes: int) -> OSError:
    """Return the error to raise when a copy would use disk space that is reserved for the log and the store.

    Args:
        path: The destination of the copy.
        wanted_bytes: The space required, or 0 if a copy in progress must be aborted.
        free_bytes: The space available.
    """
    reason = (
        f"{os.strerror(errno.ENOSPC)}: the remaining space is reserved for the log and the store"
    )
    if wanted_bytes:
        reason += (
            f" (the copy requires at least {wanted_bytes} bytes, but only {max(0, free_bytes)} are available "
            "outside the reserved space)"
        )
    return OSError(errno.ENOSPC, reason, path)
