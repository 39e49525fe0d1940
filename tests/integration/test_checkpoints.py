"""Tests the disk usage of checkpoints, and what happens when a member sends a corrupt checkpoint."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.integration.checkpointing import (
    checkpoints,
    damage_checkpoint,
    events,
    fact,
    frequent,
    grow_until_released,
    newest_checkpoint,
    settled_content,
    wait_checkpoints,
)
from tests.integration.cluster import Cluster, wait_until
from zetcd.client import Client

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield a cluster whose members retain only one checkpoint, as members with a large store do."""
    settings = frequent() + "checkpoints-kept = 1\n"
    with Cluster(tmp_path_factory.mktemp("checkpoints"), extra=settings) as cluster:
        yield cluster


def bytes_in(directory: str) -> int:
    total = 0
    for path in Path(directory).iterdir():
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def test_a_member_catches_up_although_the_checkpoints_of_the_others_are_damaged(
    cluster: Cluster,
) -> None:
    leader = cluster.leader()
    behind, other = cluster.followers()
    last_index = fact(leader, "wal-0", "last_index")
    behind.kill()
    for node in (leader, other):
        while fact(node, "wal-0", "first_index") <= last_index + 10:
            grow_until_released(node, leader.endpoint)
    for node in (leader, other):
        damage_checkpoint(node, checkpoints(node)[-1])
    behind.start_serving()
    assert settled_content(behind) == settled_content(leader)
    assert events(behind, "fetching a snapshot")


def test_a_removed_directory_of_checkpoints_gets_a_new_one(
    cluster: Cluster, tmp_path: Path
) -> None:
    node = cluster.leader()
    grow_until_released(node)
    marked_index = fact(node, "wal-0", "marked_index")
    Path(node.config.snapshot_dir()).rename(tmp_path / "removed")
    wait_until(lambda: bool(checkpoints(node)), "there is a checkpoint again")
    wait_checkpoints(node)
    assert checkpoints(node)[-1].index >= marked_index


def test_log_and_checkpoints_keep_to_the_sizing_rule(cluster: Cluster) -> None:
    """Check the sizing rule in docs/operations.md, using incompressible values and small segments."""
    node = cluster.leader()
    config = node.config
    with Client(node.endpoint) as client:
        for _ in range(3):
            for number in range(100):
                put = client.put(b"sized/%d" % number, os.urandom(14_000))
            client.compact(put.header.revision, physical=True)
        used_bytes = client.status().db_size_in_use

    def keeps_to_it() -> bool:
        entries = config.snapshot_count + config.snapshot_catchup_entries
        log_bytes_max = max(used_bytes // 2, entries * 16_000) + 4 * config.wal.segment_bytes
        return (
            bytes_in(config.snapshot_dir()) <= 2 * used_bytes
            and bytes_in(config.wal_dir) <= log_bytes_max
        )

    wait_until(keeps_to_it, "old checkpoints and their log are gone")


def test_with_default_settings_a_few_large_entries_are_not_replayed(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1) as cluster:
        node = cluster.leader()
        with Client(node.endpoint) as client:
            for number in range(66):
                client.put(b"large/%d" % number, bytes(1 << 20))
        wait_checkpoints(node)
        assert newest_checkpoint(node) >= 64
