"""Checks that a follower that needs compacted log entries gets a snapshot, even if the transfer is disrupted.

These tests use frequent checkpoints, and slow the transfer down to leave time to disrupt it.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.checkpointing import (
    events,
    fact,
    frequent,
    grow_until_released,
    put_many,
    write_until_checkpoints,
)
from tests.integration.cluster import Cluster, Node, assert_same_history, wait_until
from tests.integration.load import Watcher, Writer
from tests.logs import whole_lines
from zetcd.client import Client

pytestmark = pytest.mark.integration

SLOW = "chunk-bytes = 16384\nsend-bytes-per-second = 1048576\n"
#: At this rate, a store of a few MB takes seconds to transfer, so the test can disrupt the transfer before it finishes.
SLOWEST = "chunk-bytes = 16384\nsend-bytes-per-second = 524288\n"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Yield a three-node cluster that is serving requests."""
    with Cluster(tmp_path, extra=frequent() + SLOW) as cluster:
        yield cluster


def leave_behind(cluster: Cluster, ballast_count: int = 0) -> tuple[Node, Node]:
    """Return the leader and a stopped follower that is missing entries the leader has already discarded."""
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    with Client(leader.endpoint) as client:
        client.put(b"before", b"it went")
    # The leader may respond before the follower has applied the write.
    with Client(follower.endpoint) as client:
        assert client.get(b"before").count == 1
    follower.kill()
    with Client(leader.endpoint) as client:
        # Checkpoints are compressed, so it takes random values to make the transfer slow.
        for number in range(ballast_count):
            client.put(b"ballast/%d" % number, os.urandom(15_000))
    for node in cluster.running:
        grow_until_released(node, leader.endpoint)
    return leader, follower


def wait_fetching(follower: Node, count: int = 1) -> dict[str, object]:
    """Wait for the follower to start transfer number ``count``, and return the corresponding log line."""

    def begun() -> list[str]:
        # Read the file directly, because `Node.log` waits for the supervisor and the transfer could finish in the
        # meantime.
        lines = whole_lines(follower.log_path).splitlines()
        return [each for each in lines if '"event": "fetching a snapshot"' in each][count - 1 :]

    return json.loads(wait_until(begun, f"{follower.name} fetches a snapshot")[0])


def wait_fetched(follower: Node) -> None:
    wait_until(lambda: bool(events(follower, "snapshot fetched")), f"{follower.name} has it")


def test_a_follower_that_was_away_catches_up_under_load_without_an_election(
    cluster: Cluster,
) -> None:
    leader, follower = leave_behind(cluster)
    term = cluster.leader_and_term()[1]
    with Writer([leader.endpoint]) as writer:
        writer.wait_progress()
        follower.start()
        wait_fetched(follower)
        wait_until(follower.is_serving, "the follower serves")
        writer.wait_progress()
    assert cluster.leader_and_term() == (leader, term)
    # The transfer does not require an extra port to be open between members.
    assert str(wait_fetching(follower)["source"]).startswith("member://")
    assert_same_history(cluster)
    # The follower has both the data from before it was killed and the data that was written since.
    with Client(follower.endpoint) as client:
        assert client.get(b"before", serializable=True).kvs[0].value == b"it went"
        writer.assert_kept(client)
    assert_one_install(follower)


def assert_one_install(follower: Node) -> None:
    """Assert that exactly one snapshot was installed, and that only the apply actor restarted for it."""
    status = follower.status()
    assert status is not None
    assert len(events(follower, "snapshot fetched")) == 1
    assert {each.actor: each.restarts for each in status.actors if each.restarts} == {"apply-0": 1}


def test_checkpoints_made_during_a_transfer_do_not_make_another_one_necessary(
    tmp_path: Path,
) -> None:
    """The leader retains the log entries that follow the snapshot until the follower has caught up."""
    with Cluster(tmp_path, extra=frequent() + SLOWEST) as cluster:
        leader, follower = leave_behind(cluster, ballast_count=150)
        made = fact(leader, "snapshot-0", "checkpoints_made")
        follower.start()
        sent = int(str(wait_fetching(follower)["index"]))
        write_until_checkpoints(leader, made + 2)
        wait_fetched(follower)
        wait_until(follower.is_serving, "the follower serves")
        assert_same_history(cluster)
        assert_one_install(follower)

        def is_released() -> bool:
            put_many(leader.endpoint, 60)
            return fact(leader, "wal-0", "first_index") > sent

        wait_until(is_released, "the log goes once nobody needs it")


def test_a_follower_that_got_a_snapshot_restarts_from_it(cluster: Cluster) -> None:
    leader, follower = leave_behind(cluster)
    follower.start()
    wait_fetched(follower)
    wait_until(follower.is_serving, "the follower serves")
    follower.kill()
    put_many(leader.endpoint, 5)
    follower.start_serving()
    assert len(events(follower, "snapshot fetched")) == 1
    assert_same_history(cluster)


def test_a_watch_on_the_follower_neither_loses_nor_repeats_an_event(cluster: Cluster) -> None:
    leader = cluster.leader()
    follower = cluster.followers()[0]
    with (
        Writer([leader.endpoint]) as writer,
        Watcher([follower.endpoint], start_revision=1) as watcher,
    ):
        writer.wait_progress()
        watcher.wait_revision(writer.acknowledged[-1].revision)
        follower.kill()
        for node in cluster.running:
            grow_until_released(node, leader.endpoint)
        follower.start()
        # The watch resumes on the old store while the snapshot is still being transferred.
        wait_fetching(follower)
        writer.wait_progress()
        wait_fetched(follower)
        writer.wait_progress()
        writer.stop()
        watcher.wait_revision(writer.acknowledged[-1].revision)
    seen = [(event.kv.key, event.kv.mod_revision) for event in watcher.events]
    assert seen == [(record.key, record.revision) for record in writer.acknowledged]


@pytest.mark.parametrize("end", ["sender", "receiver"])
def test_a_transfer_that_is_cut_goes_on(tmp_path: Path, end: str) -> None:
    with Cluster(tmp_path, extra=frequent() + SLOWEST) as cluster:
        leader, follower = leave_behind(cluster, ballast_count=150)
        follower.start()
        wait_fetching(follower)
        wait_until(
            lambda: fact(follower, "snapshot-0", "snapshots_fetched_bytes") > 20_000, "some is here"
        )
        victim = leader if end == "sender" else follower
        pid = victim.kill_actor("snapshot-0")
        victim.wait_actor_back("snapshot-0", pid)
        wait_fetched(follower)
        wait_until(follower.is_serving, "the follower serves")
        assert_same_history(cluster)
        if end == "receiver":
            # The transfer resumed where it left off.
            assert int(str(wait_fetching(follower, 2)["held_bytes"])) > 0
