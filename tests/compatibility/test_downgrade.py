"""Tests that the previous release takes current data, and that releases with older formats refuse it."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import OLDER_FORMATS, PREVIOUS_RELEASE
from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from zetcd.client import Client
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, decode_segment_header
from zetcd.errors import ExitCode

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not released.is_in_history(), reason="the clone lacks the released commits"),
]
#: Use small segments so that the files can be compared quickly.
SETTINGS = """
max-request-bytes = 131072
[wal]
segment-bytes = 1048576
batch-bytes-max = 262144
[gateway]
batch-bytes-max = 65536
[raft]
append-bytes-max = 65536
"""
LOG_REFUSED = "log format version 3 is not supported"


def run(program: str, *arguments: str | Path, release: str = "") -> tuple[int, str]:
    """Run a program from ``release`` (by default, the current version), and return its exit code and output."""
    # Use -m, because the installed ``zetcd`` script imports a module that does not exist in 0.1.0.
    command = ["-m", program] if program == "zetcd" else [Path(sys.executable).with_name(program)]
    done = subprocess.run(
        [sys.executable, *command, *arguments],
        env={**os.environ, **(released.environment_of(release) if release else {})},
        capture_output=True,
        check=False,
        text=True,
        timeout=200,
    )
    return done.returncode, done.stdout + done.stderr


def downgrade(node: Node, *arguments: str) -> tuple[int, str]:
    return run("zetcdctl", "--endpoints", node.endpoint, "downgrade", *arguments)


def wait_upgraded(node: Node) -> None:
    """Wait until the member's log has been upgraded to the cluster's version."""

    def is_upgraded() -> bool:
        path = max(node.data_dir.glob("wal/*.wal"))
        with path.open("rb") as file:
            return decode_segment_header(file.read(SEGMENT_HEADER_BYTES), path.name).is_upgraded

    wait_until(is_upgraded, f"the log of {node.name} has the cluster's version")


def assert_refused(node: Node, release: str) -> None:
    """Assert that ``release`` refuses to start the member and does not modify its log or checkpoints."""

    def digests() -> dict[Path, bytes]:
        paths = [*node.data_dir.glob("wal/*.wal"), *node.data_dir.glob("member/snap/*.checkpoint")]
        return {each: hashlib.sha256(each.read_bytes()).digest() for each in paths}

    before = digests()
    code, said = run("zetcd", "supervise", node.config_path, release=release)
    assert code in (ExitCode.CORRUPTION, ExitCode.DATA_DIR), said
    assert LOG_REFUSED in said, said
    assert digests() == before


def restart(node: Node, release: str = "", *, loses_store: bool = False) -> None:
    if node.is_running:
        assert node.stop() == 0
    if loses_store:
        shutil.rmtree(node.data_dir / "db")
    node.environment = released.environment_of(release) if release else {}
    node.start_serving()


def archive_once(node: Node, archive: Path) -> None:
    archive.mkdir(exist_ok=True)
    command = ("backup", "run", node.config_path, "--to", archive, "--once")
    code, said = run("zetcd", *command)
    assert code == 0, said


def keys_of(node: Node) -> set[bytes]:
    with Client(node.endpoint, timeout=30.0) as client:
        return {each.key for each in client.get_prefix(b"", keys_only=True).kvs}


def test_the_previous_release_takes_data_and_archive_without_preparation(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    with Cluster(tmp_path, 1, SETTINGS) as cluster:
        (node,) = cluster.nodes
        wait_upgraded(node)
        code, said = downgrade(node, "enable", PREVIOUS_RELEASE)
        assert (code, said.partition(":")[0]) == (0, "Nothing to prepare")
        written = set()
        # Each release must detect the writes that the other release made in the meantime.
        for end in (node.stop, node.kill):
            for release in (PREVIOUS_RELEASE, ""):
                key = b"key/%d" % len(written)
                with client_of(cluster) as client:
                    client.put(key, b"")
                written.add(key)
                end()
                restart(node, release)
                assert keys_of(node) == written
        archive_once(node, archive)
        assert node.stop() == 0
    for command in (("check", node.config_path), ("backup", "verify", archive)):
        code, said = run("zetcd", *command, release=PREVIOUS_RELEASE)
        assert code == 0, said


def test_releases_with_older_formats_refuse_the_data_and_are_no_target(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, SETTINGS) as cluster:
        (node,) = cluster.nodes
        wait_upgraded(node)
        for target in ("0.3", "0.12", "0.13"):
            code, said = downgrade(node, "enable", target)
            assert (code, "restore a snapshot" in said) == (1, True)
        assert node.stop() == 0
        for release in OLDER_FORMATS:
            # Remove the store, as after a power loss, so that only the log format can cause the rejection.
            shutil.rmtree(node.data_dir / "db", ignore_errors=True)
            assert_refused(node, release)


def test_a_downgrade_that_0_12_0_began_loses_nothing_and_ends_by_itself(tmp_path: Path) -> None:
    """0.12.0 is the last release that accepts the target 0.3. Both members convert their stores."""
    cluster = Cluster(tmp_path, 2, SETTINGS)
    earlier, today = cluster.nodes
    earlier.environment = today.environment = released.environment_of("0.12.0")
    with cluster:
        wait_upgraded(earlier)
        with client_of(cluster) as client:
            # These values are compressed and split into parts, and too large to convert in one transaction.
            for _ in range(12):
                large = os.urandom(30_000).hex().encode()
                client.put(b"kept", large)
        enable = ("--endpoints", earlier.endpoint, "downgrade", "enable", "0.3")
        code, said = run("zetcdctl", *enable, release="0.12.0")
        assert (code, "are ready for the downgrade" in said) == (0, True), said
        for node in cluster.nodes:
            assert node.stop() == 0
            node.environment = {}
        for node in cluster.nodes:
            node.start()
        wait_until(lambda: earlier.is_serving() and today.is_serving(), "both serve")
        restart(today, loses_store=True)
        for node in cluster.nodes:
            wait_upgraded(node)
            wait_until(
                lambda node=node: node.actor("apply-0").facts.get("checksums") == "true",
                "it is converted",
            )
            with Client(node.endpoint, timeout=30.0) as client:
                assert client.get(b"kept").kvs[0].value == large
        assert_same_history(cluster)
