"""Tests archiving a real member under write load and restoring the archive to arbitrary points."""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.integration.backups import Keys, archiving, backup, keys_of, restored
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from zetcd.client import Client
from zetcd.commands.status import node_table
from zetcd.config import load_config
from zetcd.core.archive.memory import MEMORY_DECODER, MEMORY_NAME
from zetcd.core.archive.object_names import parse_segment_name
from zetcd.runtime.files.archive_hold import read_hold
from zetcd.runtime.files.remembered import read_persisted
from zetcd.supervision.status_query import query_status

pytestmark = pytest.mark.integration


def archived_revision(archive: Path) -> int:
    found = json.loads(backup("list", archive, "--json"))
    return max((each["last_revision"] for one in found for each in one["restorable"]), default=0)


def test_everything_is_deleted_and_a_revision_before_comes_back(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    archive.mkdir()
    seen: dict[int, Keys] = {}
    with Cluster(tmp_path / "old", size=1) as cluster:
        node = cluster.nodes[0]
        with archiving(node, archive), Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            lease = client.lease_grant(3600).id
            for number in range(200):
                put = client.put(b"k%d" % (number % 50), b"%d" % number, lease=lease * (number % 2))
                seen[put.header.revision] = {}
            middle = sorted(seen)[100]
            seen = {middle: keys_at(client, middle)}
            wait_until(lambda: archived_revision(archive) >= middle, "the first half is archived")
            # The member's log continues across a crash, so the archive must continue too.
            node.kill()
            node.start_serving()
            gone = client.delete(b"\0", range_end=b"\0").header.revision
        assert archived_revision(archive) >= gone
    shutil.rmtree(tmp_path / "old")
    assert "revision" in backup("verify", archive)
    with restored(
        archive, tmp_path / "middle", "--to-revision", middle, "--bump-revision=0"
    ) as client:
        assert keys_of(client) == seen[middle]
        assert client.get(b"k1").header.revision == middle
        assert list(client.leases().leases) == [lease]
        client.put(b"new", b"1")
    with restored(archive, tmp_path / "end") as client:
        assert keys_of(client) == {}


def keys_at(client: Client, revision: int) -> Keys:
    found = client.get(b"\0", range_end=b"\0", revision=revision).kvs
    return {each.key: each.value for each in found}


def test_the_member_shows_a_proof(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=1) as cluster:
        node = cluster.nodes[0]
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"greeting", b"hello")
        backups = node.directory / "backups"
        backups.mkdir()
        backup("run", node.config_path, "--to", backups, "--once")
        backup("prove", backups, "--endpoints", f"http://127.0.0.1:{node.client_port}")
        check_that_the_member_shows_the_proof(node)
        check_that_the_lag_outlives_a_restart(node)


def check_that_the_lag_outlives_a_restart(node: Node) -> None:
    """Backdate the member's saved archive lag by an hour, and check that it is reported after a restart."""
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put(b"waits", b"1")
    node.stop()
    wal = node.data_dir / "wal"
    index = read_hold(str(wal / "archived")).archived
    noted = {"own_index": index, "waits_since": int(time.time()) - 3600}
    (wal / MEMORY_NAME).write_text(json.dumps(noted))
    node.start_serving()

    def is_resumed() -> bool:
        status = node.status()
        return status is not None and int(status.fact("wal", "archive_lag_seconds") or 0) >= 3600

    wait_until(is_resumed, "the lag includes the time before the restart")


def check_that_the_member_shows_the_proof(node: Node) -> None:
    backup("run", node.config_path, "--to", node.directory / "backups", "--once")
    status = query_status(load_config(node.config_path), PATIENCE_SECONDS).status
    assert status is not None
    assert "gaps 0  revision 2 proved at " in str(node_table(status).title)
    with urlopen(
        f"http://127.0.0.1:{node.client_port}/metrics", timeout=PATIENCE_SECONDS
    ) as answer:
        lines = answer.read().decode().splitlines()
    assert f'zetcd_backup_proved_revision{{cluster="{status.cluster_id}"}} 2' in lines


def revert_a_prefix(archive: Path, client: Client, url: str) -> None:
    """Delete some keys, recreate one, and revert the others without affecting the recreated key."""
    old = {b"p/%03d" % number: b"%d" % number for number in range(150)}
    for key, value in old.items():
        revision = client.put(key, value).header.revision
    client.delete_prefix(b"p/")
    client.put(b"p/003", b"new")
    client.put(b"other", b"1")
    wait_until(lambda: archived_revision(archive) >= revision, "they are archived")
    where = ("p/", "--prefix", "--to-revision", revision, "--endpoints", url)
    assert "Keys to restore: 149; --yes" in backup("revert", archive, *where)
    assert client.get_prefix(b"p/").count == 1
    assert "their values have changed: 1;" in backup("revert", archive, *where, "--yes")
    assert keys_of(client) == keys_of(client) | old | {b"p/003": b"new", b"other": b"1"}
    assert "Keys restored: 1" in backup("revert", archive, *where, "--yes", "--overwrite")
    assert client.get(b"p/003").kvs[0].value == b"3"
    client.delete(b"other")


def test_members_archive_together_and_go_on_without_each_other(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    archive.mkdir()
    with Cluster(tmp_path / "old", size=3) as cluster:
        first, second = cluster.followers()
        leader = cluster.leader()
        with (
            Client(cluster.endpoints_from(second), timeout=PATIENCE_SECONDS) as client,
            archiving(second, archive),
        ):
            with archiving(first, archive):
                for number in range(100):
                    client.put(b"k%d" % (number % 7), b"%d" % number)
                leader.kill()
                cluster.leader()
                revision = client.put(b"after", b"1").header.revision
                wait_until(lambda: archived_revision(archive) >= revision, "both go on")
            client.put(b"later", b"1")
            expected = keys_of(client)
            revert_a_prefix(archive, client, f"http://127.0.0.1:{second.client_port}")
            client.delete_prefix(b"p/")
    segments = [parse_segment_name(f"log/{each.name}") for each in archive.rglob("*.zlog")]
    written = sum(each.last - each.first + 1 for each in segments if each is not None)
    # The two archivers may occasionally write the same entries, but must not do so all the time.
    assert written < 1.5 * max(each.last for each in segments if each is not None)
    assert "points" in backup("verify", archive)
    with restored(archive, tmp_path / "new") as client:
        assert keys_of(client) == expected


def replace_disk(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.data_dir)
    node.start_serving()


def wait_for_backup_findings(node: Node, *codes: str) -> None:
    def are_shown() -> bool:
        status = node.status()
        if status is None or status.verdict.failures_tolerated < 1:
            return False
        return codes == tuple(e.code for e in status.verdict.findings if "backup" in e.code)

    wait_until(are_shown, f"the findings {codes}", 2 * PATIENCE_SECONDS)


@pytest.mark.timeout(400)
def test_an_encrypted_archive_outlives_machines_and_its_last_archiver_is_missed(
    tmp_path: Path,
) -> None:
    archive, key = tmp_path / "archive", tmp_path / "backup.key"
    archive.mkdir()
    options = ("--recipient", backup("key", key).strip(), "--keep", "7d")
    with Cluster(tmp_path / "old") as cluster:
        first, second, third = cluster.nodes

        def put_and_archive(name: bytes, *archivers: Node) -> None:
            for each in archivers:
                wait_until((each.data_dir / "wal/archived.json").exists, "the archiver runs")
            with Client(third.endpoint, timeout=PATIENCE_SECONDS) as client:
                revision = client.put(name, b"1").header.revision
            wait_until(lambda: archived_revision(archive) >= revision, "the put is archived")

        cluster.move_leader(third)
        with archiving(second, archive, *options):
            with archiving(first, archive, *options):
                put_and_archive(b"by both", first, second)
            replace_disk(first)
            assert "is still running" in backup("end", second.config_path, code=1)
        backup("end", second.config_path)
        with archiving(first, archive, *options):
            put_and_archive(b"by the new machine", first)
            memory = third.data_dir / "wal" / MEMORY_NAME
            wait_until(
                lambda: read_persisted(memory, MEMORY_DECODER).cluster.is_archived,
                "the others know",
            )
        replace_disk(first)
        wait_for_backup_findings(first, "backup-missing")
        backup("end", third.config_path)
        wait_for_backup_findings(first)
    listed = backup("log", archive, "by", "--prefix", "--identity", key)
    assert ("by both" in listed, "by the new machine" in listed) == (True, True)
