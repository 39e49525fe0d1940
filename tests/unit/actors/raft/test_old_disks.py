"""Tests that a member restored from an old copy of its disk rejoins the cluster automatically."""

from __future__ import annotations

from structlog.testing import capture_logs

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import RAFT, WAL


def test_a_member_whose_log_is_an_old_copy_says_so_and_counts_again(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    member, other = cluster.others(leader)
    old = member.disk.process_crash()
    leader.put(b"a")
    cluster.advance(0.2)
    member.kill(RAFT, WAL)
    member.disk = old
    member.start(WAL, RAFT)
    with capture_logs() as lines:
        cluster.advance(1.0)
    assert sum("log is outdated" in each["event"] for each in lines) == 1
    other.kill()
    leader.put(b"b")
