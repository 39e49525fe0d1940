"""Runs etcd's runbooks against a real member. The runbooks assume that ``member/`` contains all the data."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.integration.checkpointing import last_opened
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of, wait_until
from tests.integration.kubeadm_backup import copy_over, roll_back
from zetcd.client import Client
from zetcd.commands.zetcdutl.main import run
from zetcd.common.revisions import DEFAULT_BUMP
from zetcd.errors import ExitCode

pytestmark = pytest.mark.integration


def test_a_restore_by_exchanging_member_is_refused_until_it_is_whole(tmp_path: Path) -> None:
    saved, aside = tmp_path / "saved.db", tmp_path / "aside"
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client, saved.open("wb") as file:
            client.put(b"key", b"saved")
            client.save_snapshot(file.write)
            client.put(b"key", b"spoiled")
        assert node.stop() == 0
        member = ["--name", node.name, "--initial-advertise-peer-urls", node.peer_url]
        assert run(["snapshot", "restore", str(saved), "--data-dir", str(aside), *member]) == 0

        shutil.rmtree(node.data_dir / "member")
        (aside / "member").rename(node.data_dir / "member")
        code, said = node.run_refused()
        assert code == ExitCode.DATA_DIR, said
        assert f"restored at revision {2 + DEFAULT_BUMP}" in said
        assert "first started" in said
        for command in (["force-new-cluster"], ["export", str(tmp_path / "mixed.db")]):
            assert run([*command, "--data-dir", str(node.data_dir)]) == ExitCode.DATA_DIR

        for name in ("wal", "db"):
            (node.data_dir / name).rename(tmp_path / name)
        (aside / "wal").rename(node.data_dir / "wal")
        node.start_serving()
        with client_of(cluster) as client:
            assert client.get(b"key").kvs[0].value == b"saved"


def write_segments(client: Client) -> None:
    for number in range(8):
        client.put(b"later", bytes([number]) * 16_000)


SMALL_SEGMENTS = """max-request-bytes = 16384
[gateway]
batch-bytes-max = 4096
[wal]
segment-bytes = 90112
"""


def test_kubeadm_rolls_a_lone_member_back_to_its_backup(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, SMALL_SEGMENTS) as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client:
            client.put(b"key", b"saved")
            copy_over(node.data_dir, tmp_path / "backup")
            write_segments(client)
        node.stop()
        roll_back(node, tmp_path / "backup")
        node.start_serving()
        assert last_opened(node)["is_trusted"] is False
        with client_of(cluster) as client:
            assert [kv.key for kv in client.get_prefix(b"").kvs] == [b"key"]
            write_segments(client)
        node.kill()
        node.start_serving()
        assert last_opened(node)["is_trusted"] is True
        (aside,) = (node.data_dir / "wal").glob("overwritten-*")
        assert any(aside.glob("*.wal"))


def test_a_member_that_kubeadm_rolls_back_has_no_vote_until_it_is_refilled(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, SMALL_SEGMENTS) as cluster:
        rolled, behind, complete = cluster.nodes
        behind.stop()
        with Client(rolled.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.get(b"later")
            copy_over(rolled.data_dir, tmp_path / "backup")
            write_segments(client)
        complete.kill()
        rolled.stop()
        roll_back(rolled, tmp_path / "backup")
        rolled.start()
        behind.start()
        # If the rolled-back member could vote, these two members would elect a leader that is missing the writes.
        wait_until(lambda: rolled.actor("raft-0").facts.get("log") == "new", "it is recovering")
        complete.start()
        cluster.wait_serving()
        wait_until(lambda: rolled.actor("raft-0").facts.get("log") == "counts", "it is admitted")
        with Client(rolled.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert client.get(b"later").kvs[0].version == 8
