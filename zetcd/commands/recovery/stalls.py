"""Gives up on reading that makes no progress, such as from a network mount that hangs."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from threading import Thread, get_ident
from typing import Final

from zetcd.commands.progress_bars import show_progress

_STALL_SECONDS: Final = 30


def unless_stalled[T](read: Callable[[], T], label: str, seconds: int = _STALL_SECONDS) -> T:
    """Return the result of ``read``, and show ``label`` on a terminal meanwhile.

    A blocked system call cannot be interrupted, so ``read`` runs in a thread that can be abandoned. That thread's CPU
    time is the measure of progress, because it also advances within one long listing.

    Raises:
        TimeoutError: ``read`` has made no progress for ``seconds``.
    """
    clock: Future[int] = Future()
    result: Future[T] = Future()

    def run() -> None:
        clock.set_result(time.pthread_getcpuclockid(get_ident()))
        try:
            result.set_result(read())
        except BaseException as error:  # noqa: BLE001 - the caller raises it
            result.set_exception(error)

    Thread(target=run, daemon=True).start()
    used = 0.0
    idle = 0
    began = time.monotonic()
    while idle < seconds and not wait([result], 1).done:
        show_progress(f"{label}: {time.monotonic() - began:.0f} s")
        # The clock ends with its thread.
        with suppress(OSError):
            before, used = used, time.clock_gettime(clock.result())
            idle = idle + 1 if used == before else 0
    show_progress("")
    if not result.done():
        raise TimeoutError(f"it has not responded for {seconds} s; check its mount or its server")
    return result.result()
