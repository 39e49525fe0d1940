"""Tests for the proposals that a gateway spreads over slow rounds."""

import pytest

from tests.unit.gateway.stage import Stage
from zetcd.messages.kv import PutRequest


@pytest.mark.parametrize(
    ("round_seconds", "gap_seconds", "proposed"),
    [(0.002, 0.02, 4), (0.1, 0.004, 10), (0.1, 0.0002, 4), (0.1, 0.2, 4)],
    ids=["fast rounds", "slow rounds", "a burst", "a stall"],
)
def test_only_slow_rounds_that_continue_get_more_proposals(round_seconds, gap_seconds, proposed):
    stage = Stage()
    stage.hello()
    stage.request_and_turn(PutRequest(b"k"))
    stage.turn(round_seconds)
    stage.settle()
    for _ in range(10):
        stage.request_and_turn(PutRequest(b"k"))
        stage.turn(gap_seconds)
    assert len(stage.proposals()) == proposed
