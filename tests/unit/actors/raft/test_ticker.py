"""Tests that an idle member wakes up only for heartbeats, and that its tick count remains accurate."""

import pytest

from tests.unit.actors.memory_cluster import TICK_SECONDS
from zetcd.actors.raft.ticker import Ticker


def sleep(cluster, nodes):
    """Advance the clock to the earliest wakeup time of any of ``nodes``."""
    now = cluster.clock.now()
    cluster.clock.advance(min(each.raft.wait_seconds(now) for each in nodes) + 1e-6)
    cluster.settle()


def test_a_pause_counts_only_for_the_idle_ticks_and_one_more():
    ticker = Ticker(1.0, now=0.0)
    ticker.idle_ticks = 4
    assert (ticker.take_idle_ticks(2.5), ticker.wake_at()) == (2, 5.0)
    assert (ticker.take_idle_ticks(60.0), ticker.take_due(60.0), ticker.due_at) == (2, 55.0, 60.0)


def test_an_idle_cluster_wakes_up_once_for_each_heartbeat(cluster):
    leader = cluster.start()
    cluster.advance(2.0)
    began = cluster.clock.now()
    for _ in range(50):
        sleep(cluster, [leader, *cluster.others(leader)])
    assert cluster.clock.now() - began == pytest.approx(5.0, abs=0.1)
    assert leader.is_leader


def test_idle_followers_elect_neither_sooner_nor_later(cluster):
    leader = cluster.start()
    cluster.advance(2.0)
    followers = cluster.others(leader)
    sleep(cluster, [leader])
    leader.kill()
    began = cluster.clock.now()
    while not any(each.is_leader for each in followers):
        sleep(cluster, followers)
    assert 1.0 - TICK_SECONDS <= cluster.clock.now() - began <= 2.0
