"""Polling helpers for tests that wait for real processes to reach a given state."""

from __future__ import annotations

import time

#: This timeout exists only to stop a hung test. It is not a performance assertion.
PATIENCE_SECONDS = 60.0


def _nap():
    time.sleep(0.02)


def poll(condition, seconds=PATIENCE_SECONDS, *, pause=_nap):
    """Poll ``condition()`` and return its first truthy value, or its last value after ``seconds``."""
    deadline = time.monotonic() + seconds
    while not (value := condition()) and time.monotonic() < deadline:
        pause()
    return value


def wait_until(condition, what="the condition", seconds=PATIENCE_SECONDS, *, pause=_nap):
    """Poll ``condition()`` and return its first truthy value.

    If there is none within ``seconds``, fail with a message that includes ``what``.
    """
    value = poll(condition, seconds, pause=pause)
    assert value, f"not within {seconds} s: {what}"
    return value
