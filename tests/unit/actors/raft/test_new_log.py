"""Tests that a member without a leader reports which members it is waiting for."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.doubles.files import MemoryFileSystem
from tests.unit.actors.memory_cluster import MemoryCluster, MemoryNode
from zetcd.actors.raft.new_log import NewLogNotice
from zetcd.messages.node import LeaderInfo
from zetcd.messages.raft import Heartbeat


def missing(node: MemoryNode) -> tuple[str, ...]:
    """Return the missing members that were most recently reported to the gateway."""
    return node.gateway.of(LeaderInfo)[-1].missing


def test_founders_that_have_not_come_are_named(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path)
    first, second, third = cluster.nodes
    names = [each.config.name for each in cluster.nodes]
    with capture_logs() as said:
        first.start()
        cluster.advance(6.0)
        assert missing(first) == tuple(names[1:])
        second.start()
        cluster.advance(1.0)
        assert missing(first) == missing(second) == (names[2],)
        third.start()
        cluster.wait_for_leader()
        cluster.advance(0.5)
    assert [missing(each) for each in cluster.nodes] == [(), (), ()]
    warned = [each for each in said if each["event"].startswith("waiting for all initial members")]
    assert warned[0]["missing"] == tuple(names[1:])
    cluster.close()


def test_members_that_are_silent_are_named(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path)
    leader = cluster.start()
    kept, gone = cluster.others(leader)
    gone.kill()
    leader.kill()
    cluster.advance(5.0)
    assert missing(kept) == tuple(sorted((gone.config.name, leader.config.name)))
    # A gateway that starts later is also notified.
    kept.restart_gateway()
    cluster.advance(1.5)
    assert len(missing(kept)) == 2
    # A member that returns with an empty disk is not reported as missing, even though it cannot vote.
    gone.disk = MemoryFileSystem()
    gone.start()
    cluster.advance(2.0)
    assert missing(kept) == missing(gone) == (leader.config.name,)
    cluster.close()


@pytest.mark.slow
def test_no_advice_is_to_delete_data(tmp_path: Path) -> None:
    """The waiting founders cannot know whether an unreachable member has the only copy of the data."""
    cluster = MemoryCluster(tmp_path)
    cluster.start()
    for node in cluster.nodes:
        node.kill()
    with capture_logs() as said:
        for node in cluster.nodes[:2]:
            node.disk = MemoryFileSystem()
            node.start()
        cluster.advance(6.0)
        cluster.nodes[2].start()
        cluster.advance(31.0)
    advice = {each["mend"] for each in said if "mend" in each}
    assert len(advice) == 2
    assert any("keep every data directory" in each for each in advice)
    assert not [each for each in advice if re.search("remove|delete|wipe", each)]
    cluster.close()


def test_a_new_log_that_has_a_leader_is_given_a_minute_to_catch_up(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path)
    node = cluster.nodes[0]
    node.start()
    cluster.settle()
    core = node.raft._core
    core.step(Heartbeat(cluster.nodes[1].id, node.id, 5, 0, admits_logs=True))
    with capture_logs() as said:
        notice = NewLogNotice(node.raft._peers, node.raft.mailbox, node.config, 0.0)
        notice.report(core, node.info, 59.0)
        assert not said
        notice.report(core, node.info, 60.0)
    assert [each["leader"] for each in said] == [f"{core.leader:016x}"]
    cluster.close()
