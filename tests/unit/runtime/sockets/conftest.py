"""Fixtures for real in-process sockets, which deliver a message before the send call returns."""

from __future__ import annotations

import pytest
import zmq


@pytest.fixture
def pair():
    """Return a function that creates a bound socket and a second socket connected to it."""
    context, sockets = zmq.Context(), []

    def make(bound=zmq.PULL, connected=zmq.PUSH, *, frames_max=1_000):
        url = f"inproc://{len(sockets)}"
        here, there = context.socket(bound), context.socket(connected)
        sockets.extend((here, there))
        here.hwm = there.hwm = frames_max
        here.bind(url)
        there.connect(url)
        return here, there

    yield make
    context.destroy(0)
