"""Tests for the backoff before reconnecting to a member that has refused a connection."""

from __future__ import annotations

import asyncio

import uvloop

from zetcd.runtime.peers.pace import ReconnectBackoff
from zetcd.runtime.peers.routes import Channel, Destination

HERE = Destination(Channel.RAFT, "127.0.0.1", 1)
OTHER = Destination(Channel.RAFT, "127.0.0.1", 2)


def test_refusals_make_pauses_and_a_good_connection_ends_them() -> None:
    async def play() -> None:
        pace, loop = ReconnectBackoff(), asyncio.get_running_loop()
        began = loop.time()
        for _ in range(3):
            # Three simultaneous refusals count as one.
            for _ in range(3):
                pace.record_disconnect(HERE, is_refusal=True)
            await pace.wait(HERE)
        assert loop.time() - began >= 0.65
        pace.record_disconnect(HERE, is_refusal=True)
        pace.record_disconnect(HERE, is_refusal=False)
        # There is no delay after the backoff is reset, or for a peer that never refused. The coroutine does not even
        # yield.
        for each in (HERE, OTHER):
            task = pace.wait(each)
            try:
                task.send(None)
            except StopIteration:
                continue
            raise AssertionError("it waits")

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(play())


def test_only_so_many_are_remembered() -> None:
    async def play() -> None:
        pace = ReconnectBackoff()
        for port in range(10_000):
            pace.record_disconnect(Destination(Channel.RAFT, "h", port), is_refusal=True)
        assert len(pace._pauses) <= 256

    asyncio.run(play())
