"""Tests one archive with cloned member disks, where a clone runs alongside or replaces the original."""

from __future__ import annotations

import shutil
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.backups import archiving, backup, keys_of, restored
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, client_of, wait_until
from tests.ports import free_ports
from tests.unit.backup.members import keys_in
from zetcd.client import Client
from zetcd.config import load_config
from zetcd.health.verdict import Severity
from zetcd.runtime.files.archive_hold import read_summary

pytestmark = pytest.mark.integration


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    (tmp_path / "archive").mkdir()
    return tmp_path / "archive"


def put(node: Node, key: bytes) -> None:
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put(key, b"x")


def once(node: Node, archive: Path, *options: str, code: int = 0) -> None:
    backup("run", node.config_path, "--to", archive, "--once", *options, code=code)


def findings(node: Node) -> dict:
    verdict = (status := node.status()) and status.verdict
    return {each.code: each for each in verdict.findings} if verdict else {"unknown": None}


def folder_of(node: Node) -> str:
    summary = read_summary(node.data_dir / "wal")
    return summary.folder if summary else ""


def copy_disk(node: Node, target: Path) -> None:
    shutil.copytree(node.data_dir, target, ignore=shutil.ignore_patterns("run"))


def test_a_clone_beside_its_original_is_critical_until_one_is_chosen(tmp_path, archive) -> None:
    with Cluster(tmp_path / "original", size=1) as cluster, ExitStack() as stack:
        original, clone = cluster.nodes[0], Node("node1", tmp_path / "clone", free_ports(3))
        put(original, b"early")
        original.stop()
        clone.write_config()
        copy_disk(original, clone.data_dir)
        original.start_serving()
        with archiving(original, archive):
            wait_until(lambda: any(archive.rglob("*.zlog")), "the original is archived")
            stack.callback(lambda: clone.is_running and clone.kill())
            clone.start_serving()
            put(clone, b"staging")
            once(clone, archive)
            clone.stop()
            put(original, b"prod")
        once(original, archive)
        wait_until(lambda: "backup-disputed" in findings(original), "the verdict names the dispute")
        assert findings(original)["backup-disputed"].severity is Severity.CRITICAL
        backup("restore", "--from", archive, "--data-dir", tmp_path / "refused", code=1)

        choice = findings(original)["backup-disputed"].steps[-1].command.split()[2:]
        backup(*(archive if each == "ARCHIVE" else each for each in choice))
        once(original, archive)
        wait_until(
            lambda: not findings(original).keys() & {"backup-disputed", "unknown"}, "it ends"
        )
    with restored(archive, tmp_path / "new") as client:
        assert keys_of(client).keys() == {b"early", b"prod"}


def test_old_copies_of_all_disks_begin_one_new_folder(tmp_path, archive) -> None:
    def restart(meanwhile) -> None:
        cluster.kill_all()
        for node in cluster.nodes:
            meanwhile(node, tmp_path / node.name)
        for node in cluster.nodes:
            node.start()
        cluster.wait_serving()

    def put_back(node: Node, saved: Path) -> None:
        shutil.rmtree(node.data_dir)
        saved.rename(node.data_dir)

    with Cluster(tmp_path / "cluster") as cluster, ExitStack() as archivers:
        put(cluster.leader(), b"early")
        once(cluster.leader(), archive)
        restart(copy_disk)
        with client_of(cluster, PATIENCE_SECONDS) as client:
            for number in range(50):
                client.put(b"abandoned%d" % number, b"x")
        once(cluster.leader(), archive)
        restart(put_back)
        put(cluster.leader(), b"later")
        for node in cluster.nodes:
            archivers.enter_context(archiving(node, archive))
        wait_until(lambda: all("-" in folder_of(e) for e in cluster.nodes), "all have a new folder")
        leader = cluster.leader()
        wait_until(lambda: "backup-unchosen" in findings(leader), "the verdict asks for a choice")
        choice = findings(leader)["backup-unchosen"].steps[-1].command.split()[2:]
        # Both folders have the cluster's history id, so only the cluster can tell which is its own.
        backup("mark", archive, "own", "--endpoints", leader.endpoint)
        archivers.close()
        assert len({folder_of(each) for each in cluster.nodes}) == 1
        assert [each.parts[-3] for each in archive.glob("*/marks/*")] == [folder_of(leader)]
    backup("get", archive, code=1)
    backup(*(archive if each == "ARCHIVE" else each for each in choice))
    assert len(keys_in(archive)) == 2


def test_a_drill_is_not_reverted_into_production(tmp_path, archive) -> None:
    with Cluster(tmp_path / "cluster", size=1) as cluster:
        (node,), drill = cluster.nodes, Node("node1", tmp_path / "drill", free_ports(3))
        put(node, b"mode")
        once(node, archive)
        same_id = ("--name", node.name, "--initial-advertise-peer-urls", node.peer_url)
        same_id += ("--initial-cluster", f"{node.name}={node.peer_url}")
        same_id += ("--initial-cluster-token", load_config(node.config_path).initial_cluster_token)
        drill.write_config()
        backup("restore", "--from", archive, "--data-dir", drill.data_dir, *same_id)
        with ExitStack() as stack:
            stack.callback(lambda: drill.is_running and drill.kill())
            drill.start_serving()
            with Client(drill.endpoint, timeout=PATIENCE_SECONDS) as client:
                client.put(b"mode", b"drill")
            once(drill, archive)
        assert folder_of(drill).startswith(f"{folder_of(node)}-")
        revert = ("revert", archive, "mode", "--endpoints", node.endpoint, "--yes")
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.delete(b"mode")
            backup(*revert, "--to-time", f"@{int(time.time())}")
            assert keys_of(client) == {b"mode": b"x"}
        refusal = backup(*revert, "--to-mark", "elsewhere", code=1)
        assert f"--cluster: {folder_of(drill)}" in refusal


def test_the_verdict_gives_the_error_that_has_ended_the_archiver(tmp_path, archive) -> None:
    key = next(e for e in backup("key", tmp_path / "key").split() if e.startswith("age1"))
    with Cluster(tmp_path / "cluster", size=1) as cluster:
        (node,) = cluster.nodes
        once(node, archive, "--recipient", key)
        once(node, archive, code=7)
        wait_until(lambda: "backup-fails" in findings(node), "the verdict has the error")
        assert "--recipient" in findings(node)["backup-fails"].text
        once(node, archive, "--recipient", key)
        wait_until(lambda: not findings(node).keys() & {"backup-fails", "unknown"}, "it is cleared")
