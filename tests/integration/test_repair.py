"""Checks that members repair damaged files automatically. Most tests share one cluster."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.environment import build_variables
from tests.integration.checkpointing import (
    content,
    events,
    fact,
    frequent,
    grow_until_released,
    pretend_reboot,
    put_many,
    settled_content,
)
from tests.integration.cluster import Cluster, Node, assert_refuses_reads, wait_until
from tests.integration.stores import store_home
from tests.logs import json_lines
from tests.rig.damage import flip_bit, overwrite
from zetcd.client import Client
from zetcd.errors import ExitCode
from zetcd.health import Status
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_file
from zetcd.runtime.files.log_scan import BatchFound, LogScan
from zetcd.supervision.repair_files import RepairFiles

pytestmark = pytest.mark.integration

SETTINGS = 'corrupt-check-time = "2s"' + frequent()


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path_factory.mktemp("repair"), extra=SETTINGS)
    for node in cluster.nodes:
        links = tmp_path_factory.mktemp("bad")
        injector = Path(__file__).with_name("bad_sectors")
        node.environment = {**build_variables(injector), "BAD_SECTORS": str(links)}
    with cluster:
        for node in cluster.nodes:
            grow_until_released(node, cluster.leader().endpoint)
        yield cluster


@pytest.fixture
def cluster(shared: Cluster) -> Cluster:
    """Return the shared cluster, with its members' repair history cleared."""
    for node in shared.nodes:
        for parent in (node.data_dir, node.config.wal_dir):
            shutil.rmtree(Path(parent, "damaged"), ignore_errors=True)
    return shared


def repairs(node: Node, part: str) -> int:
    lines = json_lines(node.log_path)
    return sum(each["event"] == "damage repaired" and each["part"] == part for each in lines)


def stored_repairs(node: Node) -> int:
    """Return the number of completed repairs of accidental damage in the repair ledger.

    The ledger is not saved until after the repair has been logged.
    """
    ledger = RepairFiles(node.config, OSFileSystem()).read_ledger()
    return sum(each.counts and each.is_done for each in ledger.repairs)


def log_id(node: Node) -> int:
    return read_history_file(OSFileSystem(), node.config.wal_dir)[0]


def segments(node: Node) -> list[Path]:
    return sorted(Path(node.config.wal_dir).glob("*.wal"))


def zero_last_batch(node: Node) -> None:
    scan = LogScan(OSFileSystem(), node.config.wal_dir).events()
    last = [each for each in scan if type(each) is BatchFound][-1].batch.header
    overwrite(segments(node)[-1], last.offset, bytes(last.length))


def make_unreadable(node: Node, path: Path) -> Path:
    """Make reads of a file fail, and return a link that can be deleted to stop the errors."""
    link = Path(node.environment["BAD_SECTORS"], str(path.stat().st_ino))
    link.hardlink_to(path)
    return link


def has_unusable_log(node: Node) -> bool:
    node.assert_running()
    status = node.status()
    wal = None if status is None else status.states.wal
    return wal is not None and wal.damage is not None and not wal.damage.is_usable


def findings(node: Node) -> dict[str, tuple[str, ...]]:
    status = node.status()
    verdict = None if status is None else status.verdict
    return {} if verdict is None else {each.code: each.members for each in verdict.findings}


def assert_repairs(cluster: Cluster, node: Node, part: str, damage: Callable[[], object]) -> None:
    """Damage a node and assert that it repairs itself while the other members accept writes.

    Afterward, all members must have the same data and the verdict must be healthy.
    """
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
        # Suspend the snapshot actor so that it cannot create another checkpoint. The repair will replace the actor.
        os.kill(node.actor("snapshot-0").pid, signal.SIGSTOP)
        for path in Path(node.config.snapshot_dir()).glob("*.checkpoint"):
            overwrite(path, 100, b"damaged")
        (store_home(node.config) / "data.mdb").unlink()

    assert_repairs(cluster, node, "store", damage)
    assert log_id(node) == before
    assert cluster.leader() is not node
    assert list(node.data_dir.glob("damaged/checkpoint-*/*.checkpoint"))


def test_a_single_member_repairs_its_log_while_it_serves(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=1, extra=SETTINGS) as cluster:
        (node,) = cluster.nodes
        node.wait_settled()
        put_many(node.endpoint, 5)
        damaged, processes = segments(node)[0], node.actors()
        flip_bit(damaged, 2_000)
        wait_until(lambda: repairs(node, "log"), "it has repaired its log")
        put_many(node.endpoint, 7)
        before = settled_content(node)
        assert (damaged.exists(), node.actors()) == (False, processes)
        node.kill()
        pretend_reboot(node)
        node.start_serving()
        assert settled_content(node) == before


def test_both_logs_of_a_bare_majority_are_damaged_and_keep_their_votes(cluster: Cluster) -> None:
    leader, (follower, away) = cluster.leader(), cluster.followers()
    away.kill()
    put_many(leader.endpoint, 3)
    before = {each: (log_id(each), repairs(each, "log") + 1) for each in (leader, follower)}
    flip_bit(segments(follower)[-1], 600)
    for each in segments(leader):
        each.unlink(missing_ok=True)
    wait_until(
        lambda: {each: (log_id(each), repairs(each, "log")) for each in before} == before,
        "both have repaired the logs that they had",
    )
    put_many(follower.endpoint, 3)
    away.start_serving()
    assert settled_content(away) == settled_content(leader)


def test_read_errors_at_all_members_pass_and_cost_nothing(cluster: Cluster) -> None:
    before = [log_id(each) for each in cluster.nodes]
    for node in cluster.nodes:
        node.kill()
    links = [make_unreadable(each, segments(each)[-1]) for each in cluster.nodes]
    for node in cluster.nodes:
        node.start()
    wait_until(lambda: all(map(has_unusable_log, cluster.nodes)), "all wait for their disks")
    for link in links:
        link.unlink()
    cluster.wait_serving()
    assert [log_id(each) for each in cluster.nodes] == before


def test_bad_sectors_that_a_start_meets_are_repaired(cluster: Cluster) -> None:
    node = cluster.followers()[0]
    # Write more data than fits in one segment.
    with Client(node.endpoint) as client:
        for _ in range(8):
            client.put(b"large", os.urandom(12_000))
        client.put(b"last", b"")
        index = client.status().raft_index
    # A write can be committed before it reaches this member's disk.
    wait_until(lambda: fact(node, "wal-0", "last_index") >= index, "its log has the writes")
    before = log_id(node)
    node.kill()
    bad = segments(node)[-2]
    make_unreadable(node, Path(node.config.wal_dir, "history"))
    assert_repairs(cluster, node, "log", lambda: make_unreadable(node, bad))
    assert str(bad) in events(node, "damage found")[-1]["reason"]
    assert (log_id(node), bad.exists()) == (before, False)


# Building etcd's client for the first time takes minutes.
@pytest.mark.timeout(2400)
def test_clientv3_sees_no_more_failures_during_a_repair_than_beside_a_dead_member(
    cluster: Cluster,
) -> None:
    try:
        stories = build_program("stories")
    except BuildUnavailable as error:
        pytest.skip(f"no clientv3: {error}")
    urls = [f"http://127.0.0.1:{each.client_port}" for each in cluster.nodes]
    node, other = cluster.followers()

    def await_writes() -> None:
        goal = content(other)[0] + 40
        wait_until(lambda: content(other)[0] >= goal, "clientv3 writes")

    def failures_during(action: Callable[[], object]) -> Counter[str]:
        with Client(other.endpoint) as client:
            client.delete_prefix(b"/restart/")
        command = [stories, "rolling-restart", "2", *urls]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as driver:
            try:
                assert driver.stdout.readline() == b"restart\n"
                await_writes()
                action()
                await_writes()
                return Counter(json.loads(driver.communicate(b"\n", timeout=120)[0])["errors"])
            finally:
                driver.kill()

    def repair_twice() -> None:
        count = repairs(node, "log")
        node.start()
        wait_until(lambda: repairs(node, "log") > count, "it has a new log and a new store")
        segments(node)[-1].unlink()
        wait_until(lambda: repairs(node, "log") > count + 1, "it has repaired that log in place")

    assert node.stop() == ExitCode.OK
    zero_last_batch(node)
    Path(node.config.disk_store_dir(), "data.mdb").write_bytes(b"no store" * 4096)
    while_dead = failures_during(lambda: None)
    while_repairing = failures_during(repair_twice)
    assert while_repairing.total() <= while_dead.total(), while_repairing
    cluster.wait_serving()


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
    for count in range(3):
        node.kill()
        if count == 0:
            # While it was running, the member may have saved the repair history from earlier tests again.
            shutil.rmtree(node.data_dir / "damaged", ignore_errors=True)
        (store_home(node.config) / "data.mdb").write_bytes(b"no store" * 4096)
        node.start()
        wait_until(lambda count=count: stored_repairs(node) > count, "it is repaired")
    wait_until(
        lambda: all(each.counts for each in node.status().verdict.members),
        "it knows that the others can spare it",
    )
    wait_until(lambda: other.status().verdict.status is Status.WARNING, "the others are warned")
    processes = node.processes()
    (store_home(node.config) / "data.mdb").unlink()
    assert node.wait_exit(processes) == ExitCode.CORRUPTION
    wait_until(lambda: "member-gave-up" in findings(other), "the verdict says so")
    code, said = node.run_refused()
    assert code == ExitCode.CORRUPTION
    assert "disk or memory" in said
    shutil.rmtree(node.data_dir / "damaged")
    node.start_serving()


def test_a_log_that_lost_its_end_stays_until_a_leader_can_replace_it(cluster: Cluster) -> None:
    leader, (node, away) = cluster.leader(), cluster.followers()
    put_many(node.endpoint, 3)
    away.kill()
    assert node.stop() == ExitCode.OK
    before, kept = log_id(node), segments(node)
    zero_last_batch(node)
    for path in node.data_dir.rglob("*"):
        os.chown(path, os.getuid(), os.getgid())
    node.start()
    wait_until(lambda: has_unusable_log(node), "it notices the loss, although its owner was set")
    wait_until(lambda: "member-repairing" in findings(leader), "the verdict names the member")
    with Client(node.endpoint) as client:
        assert_refuses_reads(client, "repair", serializable=True)
    assert (log_id(node), segments(node)) == (before, kept)
    assert_repairs(cluster, node, "log", away.start)
    assert log_id(node) != before
    assert list(Path(node.config.wal_dir).glob(f"damaged/*/{kept[-1].name}"))
