"""Checks that a founder that loses its disk either rejoins or stops, and never serves a separate cluster."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, assert_same_history, wait_until
from tests.integration.joining import new_node, write_joining_config
from tests.integration.lost_disks import is_recovering, keys, put
from tests.unit.core.etcd_snapshot.stores import exported, sample
from zetcd.client import Client
from zetcd.commands.zetcdutl.main import run
from zetcd.config.loading import contains_log
from zetcd.errors import ExitCode, ZetcdError
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history

pytestmark = pytest.mark.integration

#: The wait is long enough for an overloaded machine, and is cut short as soon as the cluster responds.
_PATIENT = "[raft]\nfounding-wait = 60.0\n"


def history_of(node: Node) -> int:
    return read_history(OSFileSystem(), node.config.wal_dir).id


def add(cluster: Cluster, name: str) -> Node:
    node = new_node(cluster, name)

    def is_added() -> bool:
        try:
            with Client(cluster.nodes[0].endpoint, timeout=20.0) as client:
                write_joining_config(node, client.member_add((node.peer_url,)).members)
        except ZetcdError:
            return False
        return True

    wait_until(is_added, f"{name} is added")
    cluster.nodes.append(node)
    node.start_serving()
    wait_until(lambda: not is_recovering(node), f"{name} has a vote")
    return node


def lose_disk(node: Node, extra: str = "") -> None:
    node.kill()
    shutil.rmtree(node.data_dir)
    node.config_path.write_text(node.config_path.read_text() + extra)


def test_members_come_back_empty_with_the_settings_of_their_first_start(tmp_path: Path) -> None:
    """Use kubeadm-style settings, in which each member lists only itself and the members added before it."""
    with Cluster(tmp_path, size=1) as cluster:
        first = cluster.nodes[0]
        put(first, b"a")
        history = history_of(first)
        second = add(cluster, "second")
        add(cluster, "third")
        for node, extra in ((first, _PATIENT), (second, "")):
            lose_disk(node, extra)
            node.start_serving()
            assert keys(node) == {b"a"}
            wait_until(lambda node=node: not is_recovering(node), f"{node.name} has a vote")
        assert history != 0
        assert [history_of(each) for each in cluster.nodes] == [history] * 3
        assert_same_history(cluster)


def test_a_restored_founder_without_its_disk_founds_nothing_and_is_told_how_to_rejoin(
    tmp_path: Path,
) -> None:
    file = tmp_path / "backup.db"
    file.write_bytes(exported(sample()))
    cluster = Cluster(tmp_path, size=1)
    (first,) = cluster.nodes
    options = [f"--data-dir={first.data_dir}", f"--name={first.name}", "--skip-hash-check"]
    options += [f"--initial-cluster={first.config.initial_cluster}", "--initial-cluster-token=new"]
    options += [f"--initial-advertise-peer-urls={first.peer_url}"]
    assert run(["snapshot", "restore", str(file), *options]) == 0
    with cluster:
        add(cluster, "second")
        put(first, b"a")
        lose_disk(first, _PATIENT)
        code, said = first.run_refused()
        assert (code, contains_log(first.config.wal_dir)) == (ExitCode.DATA_DIR, False)
        state, listed = re.search(
            r"initial-cluster-state=(\S+) initial-cluster=(\S+)", said
        ).groups()
        first.write_config(listed, f'initial-cluster-state = "{state}"')
        first.start_serving()
        with Client(first.endpoint, timeout=20.0) as client:
            assert client.get(b"a").count == 1


def test_a_second_founding_stops_at_the_first_contact_until_a_person_decides(
    tmp_path: Path,
) -> None:
    with Cluster(tmp_path, size=1) as cluster:
        first = cluster.nodes[0]
        survivor = add(cluster, "survivor")
        put(first, b"a")
        # Make sure that the survivor knows the write was committed. It cannot find out after the other disk is lost.
        assert keys(survivor) == {b"a"}
        survivor.stop()
        lose_disk(first)
        first.start_serving()
        put(first, b"b")
        older, newer, processes = history_of(survivor), history_of(first), first.processes()
        survivor.start()
        assert first.wait_exit(processes) == ExitCode.DATA_DIR
        assert re.search(f"history {newer:016x} .*older history {older:016x}", first.log())
        survivor.stop()

        code, said = first.run_refused()
        assert code == ExitCode.DATA_DIR, "it remembers, though nobody talks to it any more"
        command = re.search(r"zetcdutl (dismiss-history \w+ --data-dir [\w/.-]+)", said)
        assert run(command[1].split()) == 0
        survivor.start()
        first.start_serving()
        wait_until(
            lambda: "ignoring a member with a different cluster history" in first.log(),
            "they have met",
        )
        assert keys(first) == {b"b"}
        with Client(survivor.endpoint, timeout=20.0) as client:
            assert client.get(b"a", serializable=True).count == 1


def test_after_founding_until_a_member_without_a_log_founds_nothing(tmp_path: Path) -> None:
    past = '[raft]\nfounding-until = "2001-01-01T00:00:00Z"\n'
    with Cluster(tmp_path, size=1) as cluster:
        node = cluster.nodes[0]
        node.kill()
        node.config_path.write_text(node.config_path.read_text() + past)
        node.start_serving()
        lose_disk(node)
        code, said = node.run_refused()
        assert code == ExitCode.JOIN
        assert "founding-until has passed" in said


def test_a_member_restored_beside_empty_ones_is_not_told_to_give_up_its_data(
    tmp_path: Path,
) -> None:
    file = tmp_path / "backup.db"
    file.write_bytes(exported(sample()))
    cluster = Cluster(tmp_path, size=2)
    restored, empty = cluster.nodes
    config = restored.config
    options = (
        "--data-dir",
        config.data_dir,
        "--name",
        config.name,
        "--initial-cluster",
        config.initial_cluster,
    )
    urls = ("--initial-advertise-peer-urls", restored.peer_url)
    assert run(["snapshot", "restore", str(file), "--skip-hash-check", *options, *urls]) == 0
    advice = "not all restored from the same backup"
    try:
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            wait_until(lambda node=node: advice in node.log(), f"{node.name} explains")
            assert re.search(f"{advice}.*empty.{{1,5}}{empty.name}", node.log())
            assert "move this member's data directory aside" not in node.log()
    finally:
        cluster.kill_all()
