"""Delivers termination signals through a file descriptor that an event loop can poll."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Iterator
from typing import Final

#: The number of bytes to read from the signal pipe at a time. Each signal is written as one byte.
_SIGNALS_MAX: Final = 64


@contextlib.contextmanager
def stop_signals(*, ignores_interrupt: bool = False) -> Iterator[int]:
    """Yield a file descriptor that becomes readable on SIGTERM, SIGINT or a terminal hangup.

    SIGHUP stops only a process that has a terminal, so a SIGHUP from logrotate has no effect on a service.

    The stop signals are ignored once the ``with`` block exits, so that a late signal cannot change the process's exit
    code.

    Args:
        ignores_interrupt: whether to ignore SIGINT and let the parent handle it. The parent then stops this process
            with SIGTERM.
    """
    reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    stopping = [signal.SIGTERM, signal.SIGINT]
    # If SIGHUP is already being ignored, as it is under nohup, keep ignoring it.
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN and has_terminal():
        stopping.append(signal.SIGHUP)
    else:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    previous_writer = signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    for number in stopping:
        signal.signal(number, _on_signal)
    if ignores_interrupt:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        yield reader
    finally:
        # Use SIG_IGN, because the interpreter uninstalls Python signal handlers before the process exits.
        for number in stopping:
            signal.signal(number, signal.SIG_IGN)
        signal.set_wakeup_fd(previous_writer)
        os.close(reader)
        os.close(writer)


def exit_on_sigterm(code: int = 128 + signal.SIGTERM) -> None:
    """Make SIGTERM end this process at once, until another handler is installed.

    The kernel discards a signal to a container's first process unless the signal is handled or blocked. The images
    therefore block SIGTERM while Python starts. That process cannot die of the signal, so it exits with ``code``.
    """
    if os.getpid() == 1:
        # An exception would be lost if the handler interrupted a finalizer, such as that of an import lock.
        signal.signal(signal.SIGTERM, lambda *_: os._exit(code))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


@contextlib.contextmanager
def unwind_before_dying() -> Iterator[None]:
    """Let the block clean up before SIGTERM or SIGHUP kills this process.

    A signal that is already handled or ignored is left alone. Outside the main thread, this has no effect.
    """
    received: list[int] = []

    def unwind(number: int, _frame: object) -> None:
        received.append(number)
        # `timeout` and a closing terminal both signal twice, which must not interrupt the cleanup.
        if len(received) == 1 or sys.exception() is None:
            sys.exit(128 + number)

    is_main = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGTERM, signal.SIGHUP) if is_main else ()
    fatal = [each for each in numbers if signal.getsignal(each) is signal.SIG_DFL]
    try:
        for each in fatal:
            signal.signal(each, unwind)
        yield
    finally:
        for each in fatal:
            signal.signal(each, signal.SIG_DFL)
        if received:
            signal.raise_signal(received[0])


def received_signals(descriptor: int) -> tuple[signal.Signals, ...]:
    """Return the stop signals received since the last call, without blocking."""
    try:
        numbers = os.read(descriptor, _SIGNALS_MAX)
    except BlockingIOError:
        return ()
    found = tuple(signal.Signals(number) for number in numbers)
    if signal.SIGHUP in found and has_terminal():
        return tuple(each for each in found if each is not signal.SIGHUP)
    return found


def has_terminal() -> bool:
    """Return whether this process has a controlling terminal."""
    try:
        os.close(os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC))
    except OSError:
        return False
    return True


def _on_signal(_signal: int, _frame: object) -> None:
    """Do nothing, because Python has already written the signal number to the wakeup pipe."""
