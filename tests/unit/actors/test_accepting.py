"""Tests that a busy gateway accepts a burst of connections between two event loop iterations."""

from __future__ import annotations

import asyncio

import pytest

from zetcd.actors.gateway.accepting import ITERATIONS_MAX, AcceptPacer


@pytest.mark.parametrize(
    ("connections", "is_busy", "suspensions"),
    [(5, False, 0), (1, True, 1), (ITERATIONS_MAX - 5, True, 1), (2 * ITERATIONS_MAX + 9, True, 3)],
)
def test_turns_go_on_after_a_burst_and_now_and_then_within_one(connections, is_busy, suspensions):
    told = []

    async def burst():
        accepting = AcceptPacer(told.append)
        for number in range(connections + 5):
            if number < connections:
                accepting.accepted(is_busy=is_busy)
            await asyncio.sleep(0)

    asyncio.run(burst())
    assert told == [True, False] * suspensions
