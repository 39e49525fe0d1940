"""Tests how a member without a leader helps its clients to find one that has."""

from __future__ import annotations

import pytest

from tests.unit.gateway.stage import ALICE, NODE, TERM, Stage
from zetcd.messages.client import LEADERLESS, REDIRECT, ClientHello, FrameType, pack_frame
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.node import LeaderInfo, Role

NO_LEADER, LEADER = LeaderInfo(TERM, 0, Role.FOLLOWER), LeaderInfo(TERM, NODE + 1, Role.FOLLOWER)
HELLO = ClientHello(features=(REDIRECT,))


def redirects(stage, seconds):
    """Let time pass for a client that answers pings, and count its REDIRECT frames."""
    for _ in range(round(4 * seconds)):
        stage.frame(ALICE, pack_frame(FrameType.PONG, 0))
        stage.turn(0.25)
    return sum(frame[2] == FrameType.REDIRECT for frame in stage.sent.pop(ALICE, []))


@pytest.mark.parametrize("is_starting", [True, False])
def test_a_session_is_redirected_from_the_end_of_an_ordinary_election_until_there_is_a_leader(
    is_starting,
):
    stage = Stage(has_leader=not is_starting)
    assert (LEADERLESS in stage.hello(hello=HELLO).features) == is_starting
    stage.step_node(NO_LEADER)
    assert redirects(stage, 2.75) == 0
    assert redirects(stage, 10) == 10 / stage.options.ping_interval_seconds
    stage.step_node(LEADER)
    assert redirects(stage, 10) == 0
    assert LEADERLESS not in stage.hello(hello=HELLO).features


def test_a_client_that_has_not_asked_for_it_gets_no_redirect():
    stage = Stage(has_leader=False)
    stage.hello()
    assert redirects(stage, 10) == 0


def test_a_session_is_not_redirected_while_it_reads_a_snapshot():
    stage = Stage(has_leader=False)
    stage.hello(hello=HELLO)
    for _ in range(3):
        stage.request(SnapshotReadRequest())
        assert redirects(stage, 5) == 0
    assert redirects(stage, 15)
