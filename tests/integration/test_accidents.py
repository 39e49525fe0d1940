"""Tests how an only member handles a full disk, copies of its running self, and a start during a check."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import time

import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from tests.integration.devices import require_devices
from zetcd.commands.recovery.steps import _move_line
from zetcd.commands.zetcdutl.main import run
from zetcd.common.revisions import clock_floor
from zetcd.errors import ExitCode
from zetcd.offline.check import CheckResult, MemberPaths, check_member
from zetcd.offline.check.member_lock import lock_directories

pytestmark = pytest.mark.integration

SMALL_LOG = "[wal]\nsegment-bytes = 8388608\n"
CHECKPOINTS = "snapshot-count = 5\n[snapshot]\nlog-bytes-min = 0\n"


@pytest.fixture
def small_disk(tmp_path):
    require_devices()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def fill(disk):
    with pytest.raises(OSError, match="No space"), (disk / "neighbour").open("ab") as file:
        file.write(bytes(shutil.disk_usage(disk).total))


def test_an_only_member_serves_and_restarts_on_a_full_disk(small_disk, tmp_path_factory):
    cluster = Cluster(small_disk, 1, SMALL_LOG + '[apply]\nstore-location = "/dev/shm"\n')
    (node,) = cluster.nodes
    node.log_path = tmp_path_factory.mktemp("output") / "log"
    with cluster:
        node.wait_settled()
        for version, end in enumerate((node.stop, node.kill), 1):
            fill(small_disk)
            end()
            fill(small_disk)
            node.start_serving()
            with client_of(cluster) as client:
                # The lease expires only after the leader has ticked and written again.
                client.put(b"leased", b"", lease=client.lease_grant(1).id)
                wait_until(lambda: not client.get(b"leased").kvs, "the lease expires")
                client.put(b"key", b"value")
                assert client.get(b"key").kvs[0].version == version


def test_the_printed_command_moves_a_data_directory_that_is_a_mount_point(small_disk):
    (small_disk / "wal").mkdir()
    subprocess.run(["sh", "-c", _move_line(small_disk, ".old")], check=True)
    assert not any(small_disk.iterdir())
    assert (small_disk.with_suffix(".old") / "wal").is_dir()


def follow_advice(cluster):
    """Check that the member refuses its files, run the command that it prints, and return the keys."""
    (node,) = cluster.nodes
    assert check_member(MemberPaths.of_config(node.config)).verdict is CheckResult.CORRUPT
    segments = {each: each.read_bytes() for each in node.data_dir.glob("wal/*.wal")}
    floor = clock_floor(time.time())
    code, said = node.run_refused()
    assert code == ExitCode.CORRUPTION, said
    assert all(each.read_bytes() == content for each, content in segments.items())
    assert run(shlex.split(re.search(r"`zetcdutl (.+?)`", said)[1])) == 0
    node.start_serving()
    with client_of(cluster) as client:
        assert client.put(b"new", b"").header.revision > floor
        return {each.key for each in client.get_prefix(b"").kvs}


def test_a_live_copy_that_is_restored_in_place_serves_after_the_printed_command(tmp_path):
    with Cluster(tmp_path, 1, SMALL_LOG) as cluster, client_of(cluster) as client:
        (node,) = cluster.nodes
        client.put(b"copied", b"")
        (segment,) = node.data_dir.glob("wal/*.wal")
        copied = segment.read_bytes()
        client.put(b"later", b"")
        node.stop()
        # rsync reads the segment before wal/synced, and does not replace the unchanged wal/lock.
        segment.write_bytes(copied)
        shutil.rmtree(node.data_dir / "db")
        assert follow_advice(cluster) == {b"copied", b"new"}


def test_a_copy_with_a_checkpoint_beyond_its_log_serves_after_the_printed_command(tmp_path):
    with Cluster(tmp_path, 1, CHECKPOINTS + SMALL_LOG) as cluster, client_of(cluster) as client:
        (node,) = cluster.nodes
        client.put(b"copied", b"")
        (segment,) = node.data_dir.glob("wal/*.wal")
        copied = segment.read_bytes()
        client.put(b"later", b"")
        index = client.status().raft_index

        def has_checkpoint():
            client.put(b"later", bytes(50_000))
            return int(node.actor("wal-0").facts["marked_index"]) > index

        wait_until(has_checkpoint, "a checkpoint has the later key")
        node.stop()
        segment.write_bytes(copied)
        shutil.rmtree(node.data_dir / "db")
        shutil.copytree(node.data_dir.rename(tmp_path / "original"), node.data_dir)
        assert follow_advice(cluster) == {b"copied", b"later", b"new"}


def test_a_member_waits_for_a_check_and_can_be_stopped_meanwhile(tmp_path):
    with Cluster(tmp_path, 1, SMALL_LOG) as cluster:
        (node,) = cluster.nodes
        node.stop()
        with lock_directories(MemberPaths.of_config(node.config)):
            node.start()
            wait_until(lambda: "waiting for a command" in node.log(), "the member waits")
            assert node.stop() == 0
            node.start()
            wait_until(lambda: node.log().count("waiting for a command") == 2, "it waits again")
        cluster.wait_serving()
