"""Checks that the store is kept in memory while it fits, moves to disk otherwise, and is saved on shutdown."""

from __future__ import annotations

import contextlib
import os
import random
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from tests.integration.checkpointing import fact, frequent
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from tests.integration.devices import DeviceCluster, require_devices
from tests.integration.memory_limits import place, under_limit
from tests.integration.slow_watchers import KEY, GrpcWatcher, JsonWatcher, NativeWatcher, read_all
from tests.integration.stores import store_home
from tests.moving_store import moving_store
from tests.rig.cgroups import Cgroup
from tests.rig.node import member_device
from tests.robustness.faults.mounts import Tmpfs, mount_missing
from zetcd.actors.apply.store_return import WAIT_SECONDS_MIN
from zetcd.client import Client, put, version
from zetcd.commands.zetcdutl.main import run
from zetcd.config.sections import MIB
from zetcd.errors import ZetcdError
from zetcd.runtime.lmdb.memory_directory import default_bases
from zetcd.runtime.memory_budget import reserve_bytes
from zetcd.setup.install import print_memory_budget

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def client_of(node: Node) -> Client:
    return Client(node.endpoint, timeout=PATIENCE_SECONDS)


def value(number: int) -> bytes:
    return random.Random(number).randbytes(MIB)


def fill(client: Client, numbers: range) -> None:
    for number in numbers:
        client.put(b"%04d" % number, value(number))


def assert_filled(client: Client, count: int) -> None:
    for number in range(count):
        assert client.get(b"%04d" % number).kvs[0].value == value(number)


def findings(node: Node) -> list[str]:
    status = node.status()
    return [each.code for each in status.verdict.findings] if status else []


@pytest.fixture
def limited(tmp_path: Path) -> Iterator[tuple[Node, Cgroup]]:
    """Yield a member whose memory limit leaves about 60 MiB for the store."""
    small = f"[raft]\nlog-tail-bytes-max = {MIB}\ninflight-bytes-max = {8 * MIB}\nunstable-bytes-max = {8 * MIB}\n"
    cluster = Cluster(tmp_path, 1, f"{small}[gateway]\nread-memory-bytes-max = {16 * MIB}")
    with under_limit(cluster, reserve_bytes(cluster.nodes[0].config) + 320 * MIB) as running:
        yield running


@pytest.fixture
def container(tmp_path: Path, request) -> Iterator[dict[str, str]]:
    """Yield the environment of a member that has its own tmpfs. The optional parameter is the size in MiB."""
    if missing := mount_missing():
        pytest.skip(missing)
    with contextlib.closing(Tmpfs(tmp_path / "memory", getattr(request, "param", 64) * MIB)):
        yield {"RUNTIME_DIRECTORY": str(tmp_path / "memory")}


@pytest.mark.parametrize(
    ("container", "user", "name", "is_preferred"),
    [
        pytest.param(8, 999, "zetcd", False, id="a small run"),
        pytest.param(1 << 24, 999, "zetcd", True, id="a large run"),
        pytest.param(0, 999, "zetcd", True, id="an unlimited run"),
        pytest.param(8, 1000, "zetcd", True, id="a user who can log out"),
        pytest.param(8, 999, "", True, id="a tmpfs of its own"),
    ],
    indirect=["container"],
)
def test_a_system_user_gets_the_larger_tmpfs(container, monkeypatch, user, name, is_preferred):
    runtime, shared = Path(container["RUNTIME_DIRECTORY"], name), Path("/dev/shm")
    runtime.mkdir(exist_ok=True)
    with monkeypatch.context() as patch:
        patch.setenv("RUNTIME_DIRECTORY", str(runtime))
        patch.setattr(os, "geteuid", lambda: user)
        assert default_bases() == ([runtime, shared] if is_preferred else [shared, runtime])


@pytest.mark.parametrize("container", [8], indirect=True)
def test_only_the_files_of_others_count_against_a_tmpfs(tmp_path, container, monkeypatch):
    runtime, shared = Path(container["RUNTIME_DIRECTORY"], "zetcd"), tmp_path / "shm"
    runtime.mkdir()
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(runtime))
    monkeypatch.setattr("zetcd.runtime.lmdb.memory_directory._SHARED_MEMORY", shared)
    with contextlib.closing(Tmpfs(shared, 12 * MIB)):
        (store := shared / "zetcd-store-left/db").mkdir(parents=True)
        store.with_name("owner").symlink_to(tmp_path)
        (store / "data.mdb").write_bytes(bytes(6 * MIB))
        assert default_bases() == [shared, runtime]
        (store / "data.mdb").rename(shared / "other")
        assert default_bases() == [runtime, shared]


@pytest.mark.parametrize("container", [8], indirect=True)
@pytest.mark.parametrize(("expected", "count"), [("memory", 10_000), ("disk", 19_000)])
def test_deleting_many_small_keys_does_not_fill_the_tmpfs(
    tmp_path: Path, container, expected, count
) -> None:
    cluster = Cluster(tmp_path, 1)
    (node,) = cluster.nodes
    node.environment = container
    with cluster, client_of(node) as client:
        node.wait_settled()
        keys = [b"/services/some/application/name/%08d" % each for each in range(count)]
        for first in range(0, count, 125):
            client.txn().then(*(put(key, b"x") for key in keys[first : first + 125])).commit()
        wait_until(lambda: place(node) == expected, "the store is in its place")
        assert client.delete_prefix(b"/").deleted == count


@pytest.mark.parametrize("container", [8], indirect=True)
def test_a_store_is_in_memory_after_a_snapshot_that_did_not_fit_beside_it(
    tmp_path: Path, container
) -> None:
    cluster = Cluster(tmp_path, extra=frequent())
    follower, *others = cluster.nodes
    follower.environment = container
    with cluster:
        with client_of(follower) as client:
            for number in range(210):
                client.put(b"%d" % number, os.urandom(15_000))
        assert follower.stop() == 0
        cluster.wait_serving()
        last = max(fact(each, "wal-0", "last_index") for each in others)

        def has_released(node: Node) -> bool:
            with client_of(node) as client:
                for _ in range(10):
                    # The comparison fails, so the log grows but the store does not.
                    client.txn().when(version("0") == 0).then(put("0", bytes(15_000))).commit()
            return fact(node, "wal-0", "first_index") > last + 1

        wait_until(lambda: all(map(has_released, others)), "the log is released")
        follower.start_serving()
        assert "restarting from a snapshot" in follower.log()
        wait_until(lambda: place(follower) == "memory", "the store is in memory")


def test_a_store_outgrows_a_small_tmpfs_without_failing_a_call(
    tmp_path: Path, container, capsys
) -> None:
    cluster = Cluster(tmp_path, 1)
    (node,) = cluster.nodes
    node.environment = container
    with cluster, client_of(node) as client, ThreadPoolExecutor(8) as pool:
        node.wait_settled()
        before = node.actors()
        print_memory_budget(node.config)
        assert 28 < float(re.search(r"([\d.]+) MiB", capsys.readouterr().out)[1]) <= 32
        fill(client, range(28))
        assert place(node) == "memory"

        # There is no room for two copies, so the new file is written to disk and then returns.
        client.defragment()
        wait_until(lambda: "has moved into memory" in node.log(), "the store returns")

        list(pool.map(lambda first: fill(client, range(first, 80, 8)), range(28, 36)))
        assert_filled(client, 80)
        wait_until(lambda: "shm_size" in str(node.status()), "the verdict names the setting")
        assert place(node) == "disk"
        assert node.actors() == before


@pytest.mark.parametrize(("limit", "store", "backlog"), [(256, 6, 12), (512, 28, 80)])
def test_a_small_store_leaves_room_for_lists_and_a_backlog(
    tmp_path: Path, container, limit, store, backlog
) -> None:
    """All sizes are in MiB. A full backlog does not fit in 256 MiB, wherever the store is."""
    cluster = DeviceCluster(tmp_path, 1)
    cluster.nodes[0].environment = container
    with (
        under_limit(cluster, limit * MIB) as (node, group),
        client_of(node) as client,
        ThreadPoolExecutor(backlog) as pool,
    ):
        fill(client, range(store))
        assert place(node) == "memory"
        assert set(pool.map(lambda _: len(client.get_prefix(b"0").kvs), range(3))) == {store}
        node.device.freeze()
        try:
            # Each put waits until it times out, or is refused because the backlog is full.
            wait([pool.submit(client.put, b"backlog", value(0)) for _ in range(backlog)])
        finally:
            node.device.heal()
        wait_until(node.is_serving, "it has caught up")
        assert_filled(client, store)
        assert not group.kills()


@pytest.fixture
def device(tmp_path: Path):
    require_devices()
    with member_device(tmp_path, "ext4") as mounted:
        yield mounted


def test_a_follower_with_the_minimum_of_memory_survives_three_stalls(tmp_path, device) -> None:
    cluster = Cluster(tmp_path, 3, "election-timeout = 5000")
    (device.path / "data").mkdir(mode=0o700)
    cluster.nodes[0].data_dir.symlink_to(device.path / "data")
    leader, content = cluster.nodes[1], value(0)
    with under_limit(cluster, 512 * MIB) as (node, group), client_of(leader) as client:
        cluster.wait_serving()
        cluster.move_leader(leader)
        fill(client, range(24))
        for _ in range(3):
            device.freeze()
            try:
                # This is more than the leader sends to a follower that acknowledges nothing.
                for _ in range(45):
                    puts = [client.put(b"backlog", content) for _ in range(3)]
                    client.compact(puts[-1].header.revision)
            finally:
                device.heal()
            last = fact(leader, "wal-0", "last_index")
            wait_until(
                lambda last=last: node.is_serving() and fact(node, "wal-0", "last_index") >= last,
                "the follower has written its backlog",
            )
            assert not group.kills()


def test_a_store_that_outgrows_a_memory_limit_moves_to_the_disk(limited) -> None:
    node, group = limited
    before = node.actors()
    with client_of(node) as client:
        fill(client, range(130))
        assert_filled(client, 130)
        wait_until(lambda: place(node) == "disk", "the store has moved")
        wait_until(lambda: "store-on-disk" in findings(node), "the verdict says so")

        client.compact(client.delete_prefix(b"0").header.revision)
        fill(client, range(2))
        client.defragment()
        wait_until(lambda: place(node) == "memory", "a small store returns")
        assert_filled(client, 2)
    assert node.actors() == before
    assert not group.kills()


def test_the_minimum_of_memory_holds_while_watchers_do_not_read(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, 1, '[gateway]\nping-interval = "60s"')
    with under_limit(cluster, 512 * MIB) as (node, group), contextlib.ExitStack() as stack:
        before, url = node.actors(), f"http://{node.host}:{node.client_port}"
        with client_of(node) as client:
            revisions = [client.put(KEY, bytes(50_000)).header.revision for _ in range(50)]
        kinds = [(GrpcWatcher, url), (JsonWatcher, url), (NativeWatcher, node.endpoint)]
        watchers = [kind(address, revisions[0]) for kind, address in kinds * 150]
        for each in watchers:
            stack.enter_context(each.socket)
        # The last watchers pass all the others. Those in the middle have waited, and have lost nothing.
        read_all(watchers[-3:], revisions)
        read_all(watchers[:-3:50], revisions)
        assert node.actors() == before
        assert not group.kills()


@pytest.mark.parametrize("kind", [GrpcWatcher, NativeWatcher])
def test_stalled_watchers_give_way_and_resume_without_a_gap(tmp_path: Path, kind) -> None:
    cluster = Cluster(tmp_path, 1, '[gateway]\nping-interval = "60s"')
    with under_limit(cluster, 512 * MIB) as (node, group), contextlib.ExitStack() as stack:
        before = node.actors()
        url = node.endpoint if kind is NativeWatcher else f"http://{node.host}:{node.client_port}"
        client = stack.enter_context(client_of(node))
        revisions = [client.put(KEY, b"").header.revision]
        # With a range each, they also take the reserve, and so are dropped after the shortest pause.
        watchers = [kind(url, revisions[0], KEY, KEY + b"%d" % at) for at in range(500)]
        for each in watchers:
            stack.enter_context(each.socket)
        read_all(watchers, revisions)
        wait_until(lambda: int(node.actor("watch-0").facts["streams"]) == 500, "all are reported")
        # A copy for each watcher would exceed the limit, so dropping a client must really free its memory.
        revisions.append(client.put(KEY, bytes(MIB)).header.revision)
        wait_until(lambda: int(node.actor("watch-0").facts["streams"]) < 100, "most are dropped")
        with pytest.raises(ConnectionResetError):
            read_all(watchers[:1], revisions)
        revisions.append(client.put(KEY, b"").header.revision)
        for each in watchers:
            each.socket.close()
        resumed = kind(url, watchers[0].revisions[-1] + 1)
        with resumed.socket:
            read_all([resumed], revisions[1:])
        assert node.actors() == before
        assert not group.kills()


def test_an_idle_store_gives_way_to_a_process_that_needs_the_memory(limited) -> None:
    node, group = limited
    before = node.actors()
    program = f"input(); held = b'x' * {140 * MIB}; import sys; sys.stdin.read()"
    with client_of(node) as client:
        fill(client, range(35))
        assert place(node) == "memory"
        with subprocess.Popen(
            [sys.executable, "-c", program], stdin=subprocess.PIPE, bufsize=0
        ) as other:
            group.add(other.pid)
            other.stdin.write(b"\n")
            wait_until(lambda: place(node) == "disk", "the store has moved")
        fill(client, range(35, 37))
        assert_filled(client, 37)
    assert node.actors() == before
    assert not group.kills()


def test_a_store_does_not_start_to_return_while_the_disk_is_stalled(tmp_path: Path) -> None:
    require_devices()
    with member_device(tmp_path, "ext4") as device, moving_store(device.path, tmp_path) as member:
        member.set_free(1)
        assert member.stays_on_disk(1)
        member.set_free(8000)
        device.freeze()
        try:
            assert member.stays_on_disk(2 * WAIT_SECONDS_MIN)
        finally:
            device.heal()
        member.await_return()


def test_a_full_tmpfs_is_neither_damage_nor_an_alarm(tmp_path: Path) -> None:
    if missing := mount_missing():
        pytest.skip(missing)
    setting = f'[apply]\nstore-location = "{tmp_path}/memory"'
    with (
        contextlib.closing(Tmpfs(tmp_path / "memory", 16 * MIB)),
        Cluster(tmp_path, 1, setting) as cluster,
    ):
        (node,) = cluster.nodes
        with client_of(node) as client:
            fill(client, range(2))
            with pytest.raises(OSError, match="No space"):
                (tmp_path / "memory/filler").write_bytes(bytes(16 * MIB))
            # This write has an unknown outcome if the apply actor hits the full tmpfs before it has read its memory
            # budget.
            with contextlib.suppress(ZetcdError):
                fill(client, range(2, 3))
            wait_until(lambda: place(node) == "disk", "the store has moved")
            fill(client, range(3, 4))
            assert_filled(client, 4)
        assert "damage found" not in node.log()


def test_tools_find_the_store_after_a_kill_and_a_stop_leaves_nothing_in_memory(
    tmp_path: Path, capsys
) -> None:
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        with client_of(node) as client:
            fill(client, range(1))
        node.kill()
        saved, directory = node.data_dir / "db/data.mdb", ("--data-dir", str(node.data_dir))
        assert run(["export", str(tmp_path / "kept.db"), *directory]) == 0
        assert "rebuilding" not in "".join(capsys.readouterr())
        assert not saved.exists()

        shutil.copytree(node.data_dir, tmp_path / "copy", ignore=shutil.ignore_patterns("run"))
        assert run(["export", str(tmp_path / "copy.db"), "--data-dir", str(tmp_path / "copy")]) == 0
        assert "rebuilding" in "".join(capsys.readouterr())

        assert run(["defrag", *directory]) == 0
        assert saved.exists()
        node.start_serving()
        in_memory = store_home(node.config)
        assert node.stop() == 0
        assert not in_memory.parent.exists()

        with saved.open("r+b") as file:
            file.seek(-100, os.SEEK_END)
            file.write(b"damage")
        node.start_serving()
        assert "does not match the checksum" in node.log()
        with client_of(node) as client:
            assert_filled(client, 1)


def test_a_defragmentation_needs_no_disk(tmp_path: Path) -> None:
    with DeviceCluster(tmp_path, 1) as cluster, client_of(cluster.nodes[0]) as client:
        cluster.nodes[0].wait_settled()
        fill(client, range(3))
        cluster.nodes[0].device.freeze()
        try:
            client.defragment()
            assert_filled(client, 3)
        finally:
            cluster.nodes[0].device.heal()
