"""Recognizes a lack of file descriptors, threads or memory, which says nothing about the state of a member's files."""

from __future__ import annotations

import errno
import mmap
import os
import resource
import signal
import threading
import time
from contextlib import ExitStack
from typing import Final

import lmdb
import structlog

from zetcd.common.threads import NoThread, lacks_memory, start_thread
from zetcd.errors import ExitCode

NO_DESCRIPTOR: Final = frozenset({errno.EMFILE, errno.ENFILE})
_NUMBERS: Final = NO_DESCRIPTOR | {errno.ENOMEM, errno.ENOBUFS}
#: A shortage is logged again once it has not been seen for this long.
_QUIET_SECONDS: Final = 60.0
#: An actor cannot start with less than this.
_ACTOR_BYTES: Final = 32 * 1024 * 1024
_ACTOR_THREADS: Final = 4
_ACTOR_DESCRIPTORS: Final = 64
#: A shortage also explains the crashes that are reported this soon after its last sign.
_AFTERMATH_SECONDS: Final = 3.0

_seen_at: dict[str, float] = {}


def is_shortage(error: BaseException) -> bool:
    """Return whether ``error``, or an error that caused it, reports a lack of descriptors, threads or memory."""
    # Errors from the operating system and from ZeroMQ have no common base class, but both have ``errno``.
    number = error.code if isinstance(error, lmdb.Error) else getattr(error, "errno", None)
    if lacks_memory(error) or isinstance(error, NoThread) or number in _NUMBERS:
        return True
    # ``raise ... from None`` hides a cause only from the traceback.
    cause = error.__cause__ or (error.__context__ if error.__suppress_context__ else None)
    return cause is not None and cause is not error and is_shortage(cause)


def log_shortage(work: str, error: object) -> None:
    """Log that ``work`` has to wait, once for each shortage."""
    now = time.monotonic()
    if now >= _seen_at.get(work, float("-inf")) + _QUIET_SECONDS:
        structlog.get_logger().warning(
            "work is delayed by a limit",
            work=work,
            error=str(error),
            open_files_max=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            mend="raise the limit on open files (LimitNOFILE=), threads (TasksMax=) or memory",
        )
    _seen_at[work] = now


class ShortageWatch:
    """Tells the supervisor which of its actors' crashes are due to a shortage.

    Libraries crash without memory, and libzmq aborts without a thread or a descriptor, just as LMDB does on a damaged
    page. Real damage causes another crash after the shortage.
    """

    def __init__(self) -> None:
        self._seen_at = float("-inf")

    def explains(self, exit_code: int, now: float) -> bool:
        """Record an actor's exit, and return whether it is a crash during a shortage."""
        is_crash = exit_code in (ExitCode.FAILED, -signal.SIGSEGV, -signal.SIGABRT)
        if exit_code == ExitCode.SHORTAGE or (is_crash and not _has_room_for_actor()):
            self._seen_at = now
        return is_crash and now < self._seen_at + _AFTERMATH_SECONDS


def _has_room_for_actor() -> bool:
    done = threading.Event()
    with ExitStack() as held:
        held.callback(done.set)
        try:
            mmap.mmap(-1, _ACTOR_BYTES, mmap.MAP_PRIVATE).close()
            for _ in range(_ACTOR_THREADS):
                start_thread(done.wait)
            # Holding that many descriptors could itself make libzmq abort.
            used = len(os.listdir("/proc/self/fd"))  # noqa: PTH208 - only the number matters
        except (OSError, MemoryError) as error:
            return not is_shortage(error)
    return used + _ACTOR_DESCRIPTORS <= resource.getrlimit(resource.RLIMIT_NOFILE)[0]
