"""Checks that a one-second fdatasync latency only delays the operations that depend on the slow disk."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, assert_same_history, client_of, wait_until
from tests.integration.load import Watcher, Writer
from zetcd.client import Client

pytestmark = pytest.mark.integration

#: Duration of the load, in seconds. It spans several slow fdatasync calls and several election timeouts.
_OBSERVED_SECONDS = 5.0


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    slow = "[wal]\ntest-fdatasync-delay-ms = 1000\n"
    with Cluster(tmp_path, extra_of={0: slow}) as cluster:
        yield cluster


def test_a_leader_with_a_slow_disk_commits_through_its_followers(cluster: Cluster) -> None:
    """Promise 2: puts, reads, watches and lease renewals continue, and the leader does not change.

    The puts are sequential, so each would take a second if acknowledgments waited for the leader's own disk.
    """
    slow = cluster.nodes[0]
    cluster.move_leader(slow)
    leader, term = cluster.leader_and_term()
    assert leader is slow
    with (
        Client(slow.endpoint, timeout=10.0) as client,
        Writer([slow.endpoint]) as writer,
        Watcher([slow.endpoint]) as watcher,
    ):
        lease = client.lease_grant(60)
        until = time.monotonic() + _OBSERVED_SECONDS
        while time.monotonic() < until:
            writer.wait_progress(100)
            last = writer.acknowledged[-1]
            assert client.get(last.key).kvs[0].value == last.value
            assert client.keep_alive_once(lease.id).ttl == 60
            watcher.wait_revision(last.revision)
        writer.stop()
        assert all(each.revision for each in writer.records), "a put was refused or unknown"
        writer.assert_kept(client)
    assert cluster.leader_and_term() == (slow, term)
    wal, raft = slow.actor("wal-0").facts, slow.actor("raft-0").facts
    assert int(wal["fsync_us_p50"]) >= 1_000_000, "the disk was not slow"
    assert '"event": "slow fdatasync"' in slow.log()
    rate = len(writer.records) / _OBSERVED_SECONDS
    print(f"{rate:.0f} puts/s; late ticks, p99.9: {float(raft['tick_late_ms_p999'])} ms")
    assert_same_history(cluster)


def test_what_a_slow_leader_acknowledged_survives_its_death(cluster: Cluster) -> None:
    """Writes survive even if they had only reached the followers' disks when the leader was killed."""
    slow = cluster.nodes[0]
    cluster.move_leader(slow)
    with Writer([slow.endpoint], put_seconds_max=2.0) as writer:
        writer.wait_progress(200)
        slow.kill()
        writer.stop()
    slow.start_serving()
    with client_of(cluster) as client:
        writer.assert_kept(client)
    assert_same_history(cluster)


def test_a_disk_behind_its_bound_makes_its_leader_a_follower(tmp_path: Path) -> None:
    """The handover takes one election, the new leader's log is complete, and no acknowledged write is lost.

    The member with the slow disk continues as a follower, and only becomes the leader again through an explicit
    transfer.
    """
    delay = tmp_path / "delay-ms"
    slow = f'[wal]\ntest-fdatasync-delay-file = "{delay}"\n[raft]\nunstable-seconds-max = 1.0\n'
    with Cluster(tmp_path, extra_of={0: slow}) as cluster:
        node = cluster.nodes[0]
        cluster.move_leader(node)
        term = cluster.leader_and_term()[1]
        with Writer([cluster.nodes[1].endpoint]) as writer:
            writer.wait_progress(20)
            delay.write_text("3000")
            wait_until(lambda: cluster.leader() is not node, "another one leads")
            writer.wait_progress(100, "the others do not wait for the slow disk")
            delay.write_text("0")
            writer.stop()
        leader, new_term = cluster.leader_and_term()
        assert leader is not node
        assert new_term == term + 1
        assert "log writes are waiting for the disk" in node.log()
        with client_of(cluster) as client:
            writer.assert_kept(client)
        assert_same_history(cluster)
        cluster.move_leader(node)
