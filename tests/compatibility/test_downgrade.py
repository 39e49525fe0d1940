"""Tests that rolling back to an earlier release with current data either works or is safely rejected."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.features import write_fenced
from tests.compatibility.record import DOWNGRADE_TARGET, OLDER_FORMATS, PREVIOUS_RELEASE
from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from tests.integration.joining import new_node, write_joining_config
from zetcd.client import Client
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, decode_segment_header
from zetcd.errors import ExitCode, ZetcdError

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
STORE_REFUSED = "store has schema version"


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


def downgrade(node: Node, *arguments: str, endpoint: str = "") -> tuple[int, str]:
    return run("zetcdctl", "--endpoints", endpoint or node.endpoint, "downgrade", *arguments)


def prepare(node: Node, endpoint: str = "") -> None:
    code, said = downgrade(node, "enable", DOWNGRADE_TARGET, endpoint=endpoint)
    assert code == 0, said
    assert "are ready for the downgrade" in said


def wait_upgraded(node: Node) -> None:
    """Wait until the member's log has been upgraded to the cluster's version."""

    def is_upgraded() -> bool:
        path = max(node.data_dir.glob("wal/*.wal"))
        with path.open("rb") as file:
            return decode_segment_header(file.read(SEGMENT_HEADER_BYTES), path.name).is_upgraded

    wait_until(is_upgraded, f"the log of {node.name} has the cluster's version")


def assert_refused(node: Node, release: str, *reasons: str) -> None:
    """Assert that ``release`` refuses to start the member and does not modify its log or checkpoints."""

    def digests() -> dict[Path, bytes]:
        paths = [*node.data_dir.glob("wal/*.wal"), *node.data_dir.glob("member/snap/*.checkpoint")]
        return {each: hashlib.sha256(each.read_bytes()).digest() for each in paths}

    before = digests()
    code, said = run("zetcd", "supervise", node.config_path, release=release)
    assert code in (ExitCode.CORRUPTION, ExitCode.DATA_DIR), said
    assert any(each in said for each in reasons), said
    if LOG_REFUSED in reasons:
        assert digests() == before


def restart(node: Node, release: str = "", *, loses_store: bool = False) -> None:
    if node.is_running:
        assert node.stop() == 0
    if loses_store:
        shutil.rmtree(node.data_dir / "db")
    node.environment = released.environment_of(release) if release else {}
    node.start_serving()


def restore(archive: Path, directory: Path, release: str) -> tuple[Cluster, int, str]:
    cluster = Cluster(directory, 1)
    (node,) = cluster.nodes
    options: list[str | Path] = ["--from", archive, "--data-dir", node.data_dir]
    options += ["--name", node.name, "--initial-cluster", f"{node.name}={node.peer_url}"]
    options += ["--initial-advertise-peer-urls", node.peer_url]
    node.environment = released.environment_of(release)
    return cluster, *run("zetcd", "backup", "restore", *options, release=release)


def assert_not_restored(archive: Path, release: str, reason: str) -> None:
    cluster, code, said = restore(archive, archive.with_name("refused"), release)
    assert code != 0
    assert reason in said
    assert not any(cluster.nodes[0].data_dir.glob("wal/*.wal"))


def archive_once(node: Node, archive: Path, release: str = "") -> None:
    archive.mkdir(exist_ok=True)
    command = ("backup", "run", node.config_path, "--to", archive, "--once")
    code, said = run("zetcd", *command, release=release)
    assert code == 0, said


@contextmanager
def archiving(node: Node, archive: Path) -> Iterator[None]:
    archive.mkdir(exist_ok=True)
    command = [sys.executable, "-m", "zetcd", "backup", "run", str(node.config_path)]
    with subprocess.Popen([*command, "--to", str(archive), "--every", "1"]) as archiver:
        try:
            wait_until(lambda: any(archive.glob("*/log/*.zlog")), "the archive has begun")
            yield
        finally:
            archiver.terminate()
    assert archiver.returncode == 0


@contextmanager
def writing(cluster: Cluster) -> Iterator[list[bytes]]:
    """Write new keys continuously in the background, and yield a list of the acknowledged ones."""
    acknowledged: list[bytes] = []
    done = threading.Event()

    def write() -> None:
        with client_of(cluster) as client:
            number = 0
            while not done.wait(0.05):
                number += 1
                with suppress(ZetcdError):
                    client.put(b"key/%d" % number, b"")
                    acknowledged.append(b"key/%d" % number)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield acknowledged
    finally:
        done.set()
        thread.join()


def keys_of(node: Node) -> set[bytes]:
    with Client(node.endpoint, timeout=30.0) as client:
        return {each.key for each in client.get_prefix(b"", keys_only=True).kvs}


def test_a_prepared_cluster_goes_back_under_a_writer_and_forward_again(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    with Cluster(tmp_path, 3, SETTINGS) as cluster:
        first, second, third = cluster.nodes
        wait_upgraded(third)
        with writing(cluster) as acknowledged:
            with archiving(first, archive):
                assert third.stop() == 0
                assert_refused(third, DOWNGRADE_TARGET, LOG_REFUSED, STORE_REFUSED)
                code, said = downgrade(first, "enable", DOWNGRADE_TARGET, "--wait", "1s")
                assert code == 1
                assert f"{third.name} is not responding" in said
                restart(third)
                prepare(second)
            restart(first, DOWNGRADE_TARGET)
            code, said = downgrade(second, "cancel")
            assert code == 1
            assert f"upgrade {first.name} first" in said
            # Roll back one member without its store, as after a power loss, and another with no data, like a new
            # member.
            restart(second, DOWNGRADE_TARGET, loses_store=True)
            assert third.stop() == 0
            shutil.rmtree(third.data_dir)
            restart(third, DOWNGRADE_TARGET)
            archived = set(acknowledged)
            wait_until(lambda: len(acknowledged) > len(archived) + 1, "the previous release writes")
            archive_once(first, archive, DOWNGRADE_TARGET)
            for node in cluster.nodes:
                restart(node)
        for node in cluster.nodes:
            wait_upgraded(node)
            assert keys_of(node) >= set(acknowledged)
        assert_same_history(cluster)
    restored, code, said = restore(archive, tmp_path / "restored", DOWNGRADE_TARGET)
    assert code == 0, said
    with restored:
        assert keys_of(restored.nodes[0]) >= archived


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


def test_no_release_executes_a_fenced_write(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    with Cluster(tmp_path, 1, SETTINGS) as cluster:
        (node,) = cluster.nodes
        wait_upgraded(node)
        write_fenced(node)
        with client_of(cluster) as client:
            # Write values that are compressed and split into parts, and whose total size is too large to convert in one
            # transaction.
            for _ in range(12):
                large = os.urandom(30_000).hex().encode()
                client.put(b"kept", large)
        archive_once(node, archive)
        assert_not_restored(archive, "0.2.0", "cannot be decoded")
        assert_not_restored(archive, DOWNGRADE_TARGET, "needs zetcd 0.4.0 or later")

        joining = new_node(cluster, "joining")
        joining.environment = released.environment_of("0.2.0")
        with client_of(cluster) as client:
            added = client.member_add([joining.peer_url], is_learner=True)
            write_joining_config(joining, added.members)
            cluster.nodes.append(joining)
            joining.start()
            wait_until(
                lambda: "is running a version older than 0.3.0" in node.log(), "it is kept out"
            )
            assert dict(joining.actor("apply-0").facts).get("applied", "0") == "0"
            joining.kill()
            client.member_remove(added.member.id)

        assert node.stop() == 0
        for release in OLDER_FORMATS:
            # Remove the store, as after a power loss, so that only the log format can cause the rejection.
            shutil.rmtree(node.data_dir / "db", ignore_errors=True)
            assert_refused(node, release, LOG_REFUSED)
        restart(node)

        with archiving(node, archive):
            prepare(node, f"http://127.0.0.1:{node.client_port}")
        assert node.stop() == 0
        assert_not_restored(archive, "0.2.0", STORE_REFUSED)
        for release in ("0.1.0", "0.2.0"):
            assert_refused(node, release, STORE_REFUSED, "log format version 2 is not supported")
            shutil.rmtree(node.data_dir / "db", ignore_errors=True)
        restart(node, DOWNGRADE_TARGET)
        assert keys_of(node) == {b"kept"}
        with client_of(cluster) as client:
            assert client.get(b"kept").kvs[0].value == large
        archive_once(node, archive, DOWNGRADE_TARGET)
        assert node.stop() == 0
        code, said = run("zetcd", "check", node.config_path, release=DOWNGRADE_TARGET)
        assert code == 0, said
        restart(node)
        wait_upgraded(node)
        wait_until(
            lambda: node.actor("apply-0").facts.get("checksums") == "true", "it is converted"
        )
        with client_of(cluster) as client:
            assert client.get(b"kept").kvs[0].value == large


def test_a_downgrade_outlives_a_restart_until_it_is_cancelled(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, SETTINGS) as cluster:
        (node,) = cluster.nodes
        code, said = downgrade(node, "enable", "0.2")
        assert code == 1
        assert "must be 0.3" in said
        prepare(node)
        restart(node, loses_store=True)
        with client_of(cluster) as client:
            wait_until(
                lambda: "downgrade-ready" in [each.code for each in client.health().findings],
                "it is still prepared",
            )
        assert downgrade(node, "cancel")[0] == 0
        wait_upgraded(node)
        assert node.stop() == 0
        assert_refused(node, DOWNGRADE_TARGET, LOG_REFUSED, STORE_REFUSED)
