"""A member of three repairs damaged files by itself, while the others write. The tests share one cluster."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.stores import store_home
from tests.integration.test_restart_paths import (
    frequent,
    grow_until_released,
    pretend_reboot,
    put_many,
    settled_content,
)
from tests.logs import json_lines
from zetcd.client import Client
from zetcd.errors import ExitCode, Unhealthy
from zetcd.health import Status
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_file
from zetcd.runtime.files.log_scan import BatchFound, LogScan

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("repair"), extra=frequent()) as cluster:
        for node in cluster.nodes:
            grow_until_released(node, cluster.leader().endpoint)
        yield cluster


@pytest.fixture
def cluster(shared: Cluster) -> Cluster:
    """Its members remember no repair."""
    for node in shared.nodes:
        for parent in (node.data_dir, node.config.wal_dir):
            shutil.rmtree(Path(parent, "damaged"), ignore_errors=True)
    return shared


def repairs(node: Node, part: str) -> int:
    lines = json_lines(node.log_path)
    return sum(each["event"] == "damage repaired" and each["part"] == part for each in lines)


def log_id(node: Node) -> int:
    return read_history_file(OSFileSystem(), node.config.wal_dir)[0]


def segments(node: Node) -> list[Path]:
    return sorted(Path(node.config.wal_dir).glob("*.wal"))


def overwrite(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def findings(node: Node) -> dict[str, tuple[str, ...]]:
    status = node.status()
    verdict = None if status is None else status.verdict
    return {} if verdict is None else {each.code: each.members for each in verdict.findings}


def assert_repairs(cluster: Cluster, node: Node, part: str, damage: Callable[[], object]) -> None:
    """The others write meanwhile; in the end all have the same, and the verdict is healthy."""
    other = next(each for each in cluster.nodes if each is not node)
    before = repairs(node, part)
    damage()
    if not node.is_running:
        node.start()

    def is_repaired() -> bool:
        node.assert_running()
        return repairs(node, part) > before

    wait_until(is_repaired, f"{node.name} has repaired its {part}")
    cluster.wait_serving()
    put_many(other.endpoint, 3)
    assert settled_content(node) == settled_content(other)

    def is_healthy() -> bool:
        status = other.status()
        is_told = "member-repaired" in findings(other)
        return is_told and status is not None and status.verdict.status is Status.HEALTHY

    wait_until(is_healthy, "the verdict is healthy, and notes the repair")


def test_a_leader_without_store_and_checkpoints_gets_a_snapshot_and_keeps_its_log(
    cluster: Cluster,
) -> None:
    node = cluster.leader()
    before = log_id(node)

    def damage() -> None:
        # It would make another checkpoint. The repair replaces it.
        os.kill(node.actor("snapshot-0").pid, signal.SIGSTOP)
        for path in Path(node.config.snapshot_dir()).glob("*.checkpoint"):
            overwrite(path, 100, b"damaged")
        (store_home(node.config) / "data.mdb").unlink()

    assert_repairs(cluster, node, "store", damage)
    assert log_id(node) == before
    assert cluster.leader() is not node
    assert list(node.data_dir.glob("damaged/checkpoint-*/*.checkpoint"))


def test_a_log_with_a_flipped_bit_is_kept_aside_and_replaced(cluster: Cluster) -> None:
    node = cluster.followers()[0]
    before = log_id(node)
    node.kill()
    first = segments(node)[0]
    flipped = bytes([first.read_bytes()[600] ^ 1])
    assert_repairs(cluster, node, "log", lambda: overwrite(first, 600, flipped))
    assert log_id(node) != before
    (kept,) = Path(node.config.wal_dir).glob(f"damaged/*/{first.name}")
    assert kept.read_bytes()[600:601] == flipped


def test_an_acknowledged_batch_that_is_zeroed_does_not_pass_for_a_torn_write(
    cluster: Cluster,
) -> None:
    node = cluster.followers()[0]
    put_many(node.endpoint, 3)
    assert node.stop() == ExitCode.OK
    events = LogScan(OSFileSystem(), node.config.wal_dir).events()
    last = [each for each in events if type(each) is BatchFound][-1].batch.header
    zeros = bytes(last.length)
    assert_repairs(cluster, node, "log", lambda: overwrite(segments(node)[-1], last.offset, zeros))


def test_a_log_that_is_removed_under_the_leader_is_replaced(cluster: Cluster) -> None:
    node = cluster.leader()
    assert_repairs(cluster, node, "log", lambda: [each.unlink() for each in segments(node)])


def test_damage_to_the_small_files_costs_nothing(cluster: Cluster) -> None:
    node = cluster.followers()[0]
    before = log_id(node)
    node.kill()
    pretend_reboot(node)
    (node.data_dir / "member" / "stamp").unlink()
    for name in ("wal/history", "wal/synced", "db/trust", "incarnation"):
        overwrite(node.data_dir / name, 2, b"\xff\xff")
    node.start_serving()
    assert log_id(node) == before
    assert settled_content(node) == settled_content(cluster.leader())


def test_a_member_gives_up_at_the_fourth_damage(cluster: Cluster) -> None:
    node, other = cluster.followers()
    for count in range(repairs(node, "store"), repairs(node, "store") + 3):
        node.kill()
        (store_home(node.config) / "data.mdb").write_bytes(b"no store" * 4096)
        node.start()
        wait_until(lambda count=count: repairs(node, "store") > count, "it is repaired")
    wait_until(lambda: other.status().verdict.status is Status.WARNING, "the others are warned")
    processes = node.processes()
    (store_home(node.config) / "data.mdb").unlink()
    assert node.wait_exit(processes) == ExitCode.CORRUPTION
    wait_until(lambda: "member-gave-up" in findings(other), "the verdict says so")
    code, said = node.run_refused()
    assert code == ExitCode.CORRUPTION
    assert "its disk or its memory is bad" in said
    shutil.rmtree(node.data_dir / "damaged")
    node.start_serving()


def test_without_a_quorum_of_others_a_damaged_log_waits_and_sends_clients_away(
    cluster: Cluster,
) -> None:
    node, away = cluster.followers()
    away.kill()
    count = repairs(node, "log")
    segments(node)[-1].unlink()
    wait_until(lambda: "member-repairing" in findings(node), "the verdict names the member")
    with Client(node.endpoint, timeout=1.0) as client, pytest.raises(Unhealthy, match="repairs"):
        client.get(b"k", serializable=True)
    assert repairs(node, "log") == count
    assert_repairs(cluster, node, "log", away.start)
