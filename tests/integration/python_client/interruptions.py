"""Interrupts the client at a chosen function, as a signal would."""

import contextlib
import sys

import pytest


@contextlib.contextmanager
def interrupted_at(function):
    """Simulate a signal by raising `KeyboardInterrupt` when this thread enters the given function."""

    def interrupt(frame, event, _):
        if event == "call" and frame.f_code.co_name == function:
            raise KeyboardInterrupt

    sys.setprofile(interrupt)
    try:
        with pytest.raises(KeyboardInterrupt):
            yield
    finally:
        sys.setprofile(None)
