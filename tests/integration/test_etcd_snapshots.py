"""Tests migration between zetcd and a real etcd in both directions, using the real etcdutl. Requires Go."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path
from typing import Final

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from tests.integration.joining import join, new_node
from tests.integration.snapshot_files import auth_buckets, make_member, output_of, zetcdutl
from tests.rig import systems
from zetcd.client import Client

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]


@pytest.fixture(scope="module")
def programs() -> dict[str, Path]:
    """Return the paths of etcd, etcdutl and etcdctl, which are built once per repository."""
    try:
        return {name: build_program(name) for name in ("etcd", "etcdutl", "etcdctl")}
    except BuildUnavailable as error:
        pytest.skip(str(error))


def everything(programs: dict[str, Path], port: int, revision: int = 0) -> list[object]:
    """Fetch every key, with all of its fields, through the etcd API."""
    shown = output_of(
        programs["etcdctl"], "--endpoints", f"127.0.0.1:{port}", "get", "--prefix", "",
        "--rev", str(revision), "-w", "json",
    )  # fmt: skip
    found: list[object] = json.loads(shown)["kvs"]
    return found


def etcdctl(programs: dict[str, Path], port: int, *arguments: str | Path) -> str:
    return output_of(programs["etcdctl"], "--endpoints", f"127.0.0.1:{port}", *arguments)


def fill(node: Node) -> int:
    """Populate the store and partially compact it, then return a revision that is still available.

    The data includes keys, history, leases and deletions.
    """
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        lease = client.lease_grant(3600, lease_id=77).id
        for number in range(500):
            client.put(b"k/%03d" % (number % 150), os.urandom(number), lease=lease * (number % 2))
        client.delete(b"k/1", range_end=b"k/12")
        revision = client.put(b"long/" + b"k" * 2_000, b"x" * 200_000).header.revision
        client.compact(revision - 100, physical=True)
        return revision - 50


def test_there_and_back_again(programs: dict[str, Path], tmp_path: Path) -> None:
    first, second = tmp_path / "from-zetcd.db", tmp_path / "from-etcd.db"
    with Cluster(tmp_path / "old", size=1) as cluster:
        node = cluster.nodes[0]
        kept = fill(node)
        before = everything(programs, node.client_port)
        before_kept = everything(programs, node.client_port, kept)
        # Save a snapshot of zetcd with the real etcdctl.
        etcdctl(programs, node.client_port, "snapshot", "save", first)
    assert len(before) > 100

    # The real etcdutl verifies every page of the snapshot, reports the same status as zetcdutl, and restores it. Give
    # it a copy to inspect, because it modifies the file.
    looked_at = tmp_path / "looked-at.db"
    looked_at.write_bytes(first.read_bytes())
    ours = zetcdutl("snapshot", "status", first, "-w", "json")
    assert json.loads(
        output_of(programs["etcdutl"], "snapshot", "status", looked_at, "-w", "json")
    ) == (json.loads(ours))
    hashed = json.loads(zetcdutl("hashkv", first, "-w", "json"))
    cluster = Cluster(tmp_path / "etcd", size=1, system=systems.etcd())
    [etcd] = cluster.nodes
    make_member(etcd, "snapshot", "restore", first, program=programs["etcdutl"])
    with cluster:
        # Get the hash from the etcd server, because etcdutl's hashkv command panics if a key has a lease.
        shown = json.loads(etcdctl(programs, etcd.client_port, "endpoint", "hashkv", "-w", "json"))
        assert shown[0]["HashKV"]["hash"] == hashed["hash"]
        assert everything(programs, etcd.client_port) == before
        assert everything(programs, etcd.client_port, kept) == before_kept
        left = json.loads(
            etcdctl(programs, etcd.client_port, "lease", "timetolive", "4d", "--keys", "-w", "json")
        )
        assert left["granted-ttl"] == 3600
        etcdctl(programs, etcd.client_port, "put", "written/by/etcd", "1")
        after = everything(programs, etcd.client_port)
        etcdctl(programs, etcd.client_port, "snapshot", "save", second)
        etcd.stop()

    # Migrate back to zetcd, once from etcd's snapshot and once from its data directory.
    for source in (
        ("snapshot", "restore", second, "--bump-revision=0"),
        ("import", etcd.data_dir),
    ):
        cluster = Cluster(tmp_path / source[0], size=1)
        node = cluster.nodes[0]
        make_member(node, *source)
        with cluster:
            assert everything(programs, node.client_port) == after
            assert everything(programs, node.client_port, kept) == before_kept
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                lease = client.time_to_live(77, keys=True)
                assert lease.granted_ttl == 3600
                assert lease.keys == tuple(sorted(lease.keys))
                assert len(lease.keys) > 10
                client.lease_revoke(77)
                assert not client.get(lease.keys[0]).kvs


#: Commands that create root and regular users with passwords, and roles with every type of permission.
USERS: Final = """
user add root:top
user add al:secret
user add bo:b:o
user add cn --no-password
role add root
role add team
role add none
role grant-permission team readwrite /team/ --prefix
role grant-permission team read both
role grant-permission team write a c
role grant-permission team read z --from-key
user grant-role root root
user grant-role al team
user grant-role al none
user grant-role cn team
auth enable
"""
ROOT: Final = "--user=root:top"
#: Commands to run against both etcd clusters. They cover users with and without permission, and a wrong password.
QUESTIONS: Final = """
--user=root:top auth status
--user=root:top user list
--user=root:top user get root --detail
--user=root:top user get al --detail
--user=root:top user get bo --detail
--user=root:top user get cn --detail
--user=root:top role list
--user=root:top role get none
--user=al:secret put /team/1 v
--user=al:secret get bo
--user=al:wrong get both
--user=bo:b:o get both
--user=cn: get both
get both
"""


def answers(programs: dict[str, Path], port: int) -> list[str]:
    """Run each of the etcdctl queries and return its output or error."""
    command = [programs["etcdctl"], "--endpoints", f"127.0.0.1:{port}"]
    told = []
    for question in QUESTIONS.strip().splitlines():
        done = subprocess.run(
            [*command, *question.split()], capture_output=True, text=True, check=False
        )
        # Use only the last line of stderr, because etcdctl logs an error with a timestamp before printing it.
        told.append(f"{question}: {done.stdout}{done.stderr.strip().rpartition(chr(10))[2]}")
    return told


def has_answers(programs: dict[str, Path], port: int, expected: list[str]) -> bool:
    """Return whether a zetcd member, which may not have a leader yet, gives the same responses as etcd."""
    found = answers(programs, port)
    # Ignore the user without a password, because etcd reveals to unauthenticated callers that this user exists.
    return [each for each in found if "cn:" not in each] == [
        each for each in expected if "cn:" not in each
    ]


def test_users_roles_and_passwords_there_and_back_again(
    programs: dict[str, Path], tmp_path: Path
) -> None:
    first, second = tmp_path / "from-etcd.db", tmp_path / "from-zetcd.db"
    with Cluster(tmp_path / "old", size=1, system=systems.etcd()) as cluster:
        [old] = cluster.nodes
        for line in USERS.strip().splitlines():
            etcdctl(programs, old.client_port, *line.split())
        before = answers(programs, old.client_port)
        etcdctl(programs, old.client_port, ROOT, "snapshot", "save", first)
    assert "Authentication Status: true" in before[0]

    cluster = Cluster(tmp_path / "zetcd", size=1)
    [node] = cluster.nodes
    make_member(node, "snapshot", "restore", first)
    node.start()
    try:
        wait_until(lambda: has_answers(programs, node.client_port, before), "it says the same")
        assert node.stop() == 0
    finally:
        cluster.kill_all()
    zetcdutl("export", second, "--data-dir", node.data_dir)
    assert auth_buckets(second) == auth_buckets(first)

    [new] = Cluster(tmp_path / "new", size=1, system=systems.etcd()).nodes
    make_member(new, "snapshot", "restore", second, program=programs["etcdutl"])
    with closing(new):
        new.start()
        health = [programs["etcdctl"], "--endpoints", new.client_url, ROOT, "endpoint", "health"]
        wait_until(lambda: subprocess.call(health) == 0, "etcd serves")
        assert answers(programs, new.client_port) == before


def test_three_members_restore_one_file_and_form_a_cluster(tmp_path: Path) -> None:
    file = tmp_path / "saved.db"
    with Cluster(tmp_path / "old", size=1) as old:
        kept = fill(old.nodes[0])
        with Client(old.nodes[0].endpoint, timeout=PATIENCE_SECONDS) as client:
            before = client.get(b"\0", range_end=b"\0").kvs
            file.touch()
            with file.open("wb") as written:
                client.save_snapshot(written.write)
    new = Cluster(tmp_path / "new", size=3)
    initial = ",".join(f"{node.name}={node.peer_url}" for node in new.nodes)
    for node in new.nodes:
        zetcdutl(
            "snapshot", "restore", file, "--data-dir", node.data_dir, "--name", node.name,
            "--initial-cluster", initial, "--initial-advertise-peer-urls", node.peer_url,
            "--bump-revision=0",
        )  # fmt: skip
    with new:
        # A member that loses its disk starts from the bootstrap entries, and replaying those does not produce the
        # restored data.
        lost = new.followers()[0]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        lost.start_serving()
        wait_until(lambda: dict(lost.actor("raft-0").facts).get("log") == "counts", "it votes")
        for node in new.nodes:
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                assert client.get(b"\0", range_end=b"\0").kvs == before
                assert client.get(b"k/149", revision=kept).kvs
        with Client(new.nodes[0].endpoint, timeout=PATIENCE_SECONDS) as client:
            revision = client.put(b"after", b"1").header.revision
            assert revision == before[-1].mod_revision + 1 or revision > kept
            # A member that is added later also receives all of the restored data.
            added = new_node(new, "late")
            join(new, client, added)
            everything = client.get(b"\0", range_end=b"\0").kvs
        with Client(added.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert client.get(b"\0", range_end=b"\0").kvs == everything
