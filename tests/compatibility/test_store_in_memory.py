"""Tests alternating between the current version and the previous release on the same data directory."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.directories import unpack
from tests.compatibility.record import PREVIOUS_RELEASE, REVISION, recorded
from tests.integration.checkpointing import last_opened
from tests.integration.cluster import PATIENCE_SECONDS, Cluster
from tests.robustness.faults.mounts import Tmpfs, mount_missing
from zetcd.client import Client
from zetcd.runtime.lmdb import trust
from zetcd.runtime.lmdb.memory_directory import memory_directories
from zetcd.runtime.lmdb.places import StoreDirectories


def test_a_recorded_marker_whose_memory_is_gone_trusts_no_store(tmp_path: Path) -> None:
    """`test_directories.py` starts these members, and checks that they rebuild all of their data."""
    unpack(recorded("0.5.0", "directories"), "three-killed", tmp_path)
    store = min(tmp_path.glob("three-killed/*/data/db"))
    assert (store / "trust").read_text().startswith("memory /")
    assert StoreDirectories.left_by_kill(store, store.with_name("wal")) is None
    assert not trust.is_trusted(store, trust.trust_token(store))


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_each_release_uses_the_newest_store_and_never_a_stale_one(tmp_path: Path) -> None:
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    earlier = released.environment_of(PREVIOUS_RELEASE)
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        turns = ((node.stop, earlier), (node.stop, {}), (node.kill, earlier), (node.kill, {}))
        for number, (end, environment) in enumerate(turns):
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                client.put(b"key/%d" % number, b"")
            end()
            node.environment = environment
            node.start_serving()
            assert last_opened(node)["is_trusted"]
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                assert len(client.get_prefix(b"key/").kvs) == number + 1
        assert "damage found" not in node.log()


@pytest.mark.integration
def test_a_killed_members_store_moves_from_run_to_shared_memory(tmp_path: Path) -> None:
    """Under the same unit, 0.6.0 keeps its store in the small /run, and the current version in /dev/shm."""
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    if missing := mount_missing():
        pytest.skip(missing)
    runtime, shared = tmp_path / "run/zetcd", Path("/dev/shm")
    cluster = Cluster(tmp_path, 1)
    (node,) = cluster.nodes
    node.machine_environment = {"RUNTIME_DIRECTORY": str(runtime)}
    node.environment = released.environment_of("0.6.0")
    with closing(Tmpfs(runtime.parent, 16 << 20)):
        runtime.mkdir()
        with cluster:
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                client.put(b"key", b"")
            node.kill()
            node.environment = {}
            node.start_serving()
            assert last_opened(node)["is_trusted"]
            found = memory_directories([runtime, shared])
            assert [e.parent for e, disk in found if disk.is_relative_to(tmp_path)] == [shared]
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                assert client.get(b"key").count == 1
