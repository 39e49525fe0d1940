"""Tests that writes and locks remain correct while members are paused and killed.

The tests cover every client that can be built on this machine.
"""

from __future__ import annotations

import asyncio

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.exclusion import Turn, contend, fault_of
from protocol.conformance.matrix import clients_here
from protocol.conformance.stories import tell_all

CLIENTS = {"python": PYTHON, **clients_here()}


# The drivers may have to be built first.
@pytest.mark.timeout(1800)
def test_a_paused_member_executes_nothing_late():
    assert asyncio.run(tell_all(CLIENTS)) == 0


@pytest.mark.timeout(1800)
def test_all_clients_share_one_lock():
    assert asyncio.run(contend(CLIENTS, 30, seed=1)) == 0


@pytest.mark.parametrize(
    ("second", "fault"),
    [
        (Turn(1.5, 3.0, "go", 9), "two owners"),
        (Turn(2.5, 3.0, "go", 7), "does not grow"),
    ],
)
def test_the_checker_finds_a_broken_lock(second, fault):
    first = Turn(1.0, 2.0, "c", 7)
    assert fault in fault_of([second, first])
    assert not fault_of([first, Turn(2.5, 3.0, "go", 9)])
