"""Waits for a condition, with a timeout that is long enough for an overloaded machine."""

import time

from tests import waiting

#: The timeout, which is long enough for a pod to be scheduled, start and catch up.
SECONDS = 300


def until(condition, what, seconds=SECONDS, interval=1.0):
    """Poll ``condition()`` until it returns a true value, and return that value."""
    return waiting.wait_until(condition, what, seconds, pause=lambda: time.sleep(interval))
