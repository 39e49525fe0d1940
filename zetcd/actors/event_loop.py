"""Runs the event loop for the actors that use asyncio's transports."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence

import uvloop
import zmq

from zetcd.runtime.sockets.inlet import Pollable


def run_on_event_loop(
    serve: Callable[[int], Coroutine[object, object, None]], sources: Sequence[Pollable]
) -> None:
    """Run ``serve`` to completion, passing it the file descriptor that signals activity on the inbox."""
    (source,) = sources
    inbox = source.inbox
    descriptor = inbox if isinstance(inbox, int) else inbox.getsockopt(zmq.FD)
    assert isinstance(descriptor, int), "the inbox file descriptor must be an integer"
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(serve(descriptor))
