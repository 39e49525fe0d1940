"""Tests that stop signals are reported through a file descriptor and have no other effect, even if late."""

from __future__ import annotations

import os
import select
import signal
from collections.abc import Callable

from zetcd.offline.scratch import scratch_directory
from zetcd.runtime.processes.stop_signals import received_signals, stop_signals, unwind_before_dying


def exit_code_of(function: Callable[[], bool]) -> int:
    """Run ``function`` in a child process, so that this process's signal handlers are unaffected."""
    child = os.fork()
    if child == 0:
        code = 2
        try:
            signal.signal(signal.SIGHUP, signal.SIG_DFL)
            code = 0 if function() else 1
        finally:
            os._exit(code)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def test_signals_are_read_in_order() -> None:
    def function() -> bool:
        with stop_signals() as descriptor:
            before = received_signals(descriptor)
            for number in (signal.SIGTERM, signal.SIGINT):
                os.kill(os.getpid(), number)
            found = received_signals(descriptor)
            return before == () and found == (signal.SIGTERM, signal.SIGINT)

    assert exit_code_of(function) == 0


def test_an_interrupt_may_be_left_to_the_parent() -> None:
    def function() -> bool:
        with stop_signals(ignores_interrupt=True) as descriptor:
            os.kill(os.getpid(), signal.SIGINT)
            return received_signals(descriptor) == ()

    assert exit_code_of(function) == 0


def test_a_hang_up_stops_nothing_without_a_terminal() -> None:
    """logrotate sends SIGHUP after moving the log files."""

    def function() -> bool:
        os.setsid()
        with stop_signals() as descriptor:
            os.kill(os.getpid(), signal.SIGHUP)
            return received_signals(descriptor) == ()

    assert exit_code_of(function) == 0


def test_only_the_end_of_the_terminal_stops() -> None:
    """A SIGHUP that is sent manually while the terminal is still open is ignored."""
    from_child, to_parent = os.pipe()
    child, terminal = os.forkpty()
    if child == 0:
        code = 2
        try:
            signal.signal(signal.SIGHUP, signal.SIG_DFL)
            with stop_signals() as descriptor:
                os.kill(os.getpid(), signal.SIGHUP)
                is_ignored = received_signals(descriptor) == ()
                os.write(to_parent, b"now")
                select.select([descriptor], [], [])
                code = 0 if is_ignored and received_signals(descriptor) == (signal.SIGHUP,) else 1
        finally:
            os._exit(code)
    assert os.read(from_child, 3) == b"now"
    os.close(terminal)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    os.close(from_child)
    os.close(to_parent)


def test_a_hang_up_that_was_ignored_stays_ignored() -> None:
    def function() -> bool:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        with stop_signals() as descriptor:
            os.kill(os.getpid(), signal.SIGHUP)
            return received_signals(descriptor) == ()

    assert exit_code_of(function) == 0


def test_a_late_signal_has_no_effect() -> None:
    def function() -> bool:
        with stop_signals():
            pass
        os.kill(os.getpid(), signal.SIGTERM)
        return True

    assert exit_code_of(function) == 0


def test_a_repeated_hangup_kills_only_after_the_cleanup(tmp_path) -> None:
    def function() -> bool:
        with scratch_directory("test", tmp_path):
            try:
                signal.raise_signal(signal.SIGHUP)
            finally:
                signal.raise_signal(signal.SIGHUP)
                (tmp_path / "cleaned").touch()
        return True

    assert exit_code_of(function) == -signal.SIGHUP
    assert [each.name for each in tmp_path.iterdir()] == ["cleaned"]


def test_work_under_nohup_is_not_unwound() -> None:
    def function() -> bool:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        with unwind_before_dying():
            signal.raise_signal(signal.SIGHUP)
        return True

    assert exit_code_of(function) == 0
