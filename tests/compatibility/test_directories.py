"""Tests that the current version can open data directories written by earlier releases without data loss."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.compatibility.directories import FixedCluster, contents_of, unpack
from tests.compatibility.record import recorded, releases_since
from tests.compatibility.restored import NAME as RESTORED
from tests.integration.cluster import PATIENCE_SECONDS, Node, client_of
from tests.integration.joining import join, new_node
from zetcd.client import Client
from zetcd.errors import ExitCode

pytestmark = pytest.mark.integration


def run(program: str, *arguments: str | Path, code: int = ExitCode.OK) -> str:
    """Run a zetcd program, check that it exits with ``code``, and return its output."""
    command = [str(Path(sys.executable).with_name(program)), *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, check=False, text=True, timeout=100)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


def check_offline(node: Node, expected: dict[str, Any], scratch: Path) -> None:
    """Read a stopped member's files with every offline tool."""
    # A store that was not closed cleanly is discarded at the next start, so it is not checked.
    has_store = (node.data_dir / "db/data.mdb").exists()
    command = ("check", "--json", "--from", "oldest", node.config_path)
    report = json.loads(run("zetcd", *command, code=ExitCode.OK if has_store else 1))
    bad = [each for each in report["parts"] if each["verdict"] != "ok"]
    assert [each["name"] for each in bad] == ([] if has_store else ["store"]), report
    dumped = [
        json.loads(line)
        for line in run("zetcd", "wal", "dump", "--json", node.data_dir).split("\n")
        if line
    ]
    assert sum(each["kind"] == "segment" for each in dumped) > 1, dumped
    if has_store:
        exported = scratch / f"{node.name}.db"
        run("zetcdutl", "export", "--data-dir", node.data_dir, exported)
        found = json.loads(run("zetcdutl", "snapshot", "status", "-w", "json", exported))
        assert found["revision"] == expected["revision"]
        run("zetcdutl", "hashkv", exported)


@pytest.mark.parametrize(
    ("release", "name", "size", "end"),
    [
        ("0.1.0", "one", 1, "stopped"),
        ("0.1.0", "three", 3, "killed"),
        ("0.2.0", "one", 1, "stopped"),
        ("0.2.0", "three", 3, "killed"),
        ("0.3.0", "one", 1, "killed"),
        ("0.3.0", "three", 3, "stopped"),
        ("0.4.0", "one", 1, "stopped"),
        ("0.4.0", "three", 3, "killed"),
        ("0.5.0", "one", 1, "stopped"),
        ("0.5.0", "three", 3, "killed"),
        ("0.6.0", "one", 1, "stopped"),
        ("0.6.0", "three", 3, "killed"),
        *[(each, "one", 1, "stopped") for each in releases_since("0.7.0")],
        *[(each, "three", 3, "killed") for each in releases_since("0.7.0")],
    ],
)
def test_members_of_a_released_version_open_whole(
    release: str, name: str, size: int, end: str, tmp_path: Path
) -> None:
    expected = unpack(recorded(release, "directories"), f"{name}-{end}", tmp_path)
    cluster = FixedCluster(tmp_path / f"{name}-{end}", size)
    check_offline(cluster.nodes[0], expected, tmp_path)
    with cluster:
        for node in cluster.nodes:
            with Client(node.endpoint, timeout=10.0) as client:
                assert json.loads(json.dumps(contents_of(client))) == expected
        with client_of(cluster) as client:
            assert client.put(b"next", b"").header.revision == expected["revision"] + 1
            for lease in expected["leases"]:
                left = client.time_to_live(int(lease))
                assert 0 < left.ttl <= left.granted_ttl
        assert cluster.nodes[0].stop() == ExitCode.OK


def test_a_member_added_to_a_restored_one_gets_what_was_restored(tmp_path: Path) -> None:
    expected = unpack(recorded("0.1.0", "restored"), RESTORED, tmp_path)
    cluster = FixedCluster(tmp_path / RESTORED, 1)
    run("zetcd", "check", "--from", "oldest", cluster.nodes[0].config_path)
    with cluster:
        added = new_node(cluster, "added")
        with client_of(cluster) as client:
            join(cluster, client, added)
        with Client(added.endpoint, timeout=PATIENCE_SECONDS) as client:
            found = {each.key.decode(): each.value.decode() for each in client.get_prefix(b"").kvs}
        assert found == expected
