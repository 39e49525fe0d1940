"""Waits for a condition, with a deadline that an overloaded machine meets."""

import time

#: Long enough for a pod to be scheduled, to start and to catch up.
SECONDS = 300


def until(condition, what, seconds=SECONDS, interval=1.0):
    """Return the first true value of ``condition()``."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}"
        time.sleep(interval)
    return value
