"""Tests the health verdict and ``member replace`` on real members, using an administrator's commands."""

from __future__ import annotations

import json
import shutil
import signal
import subprocess
import sys

import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from tests.integration.monitoring import eventually, get, web
from tests.integration.zetcdctl import Control
from tests.ports import free_ports
from tests.wording import mentions
from zetcd import __version__
from zetcd.client import Client
from zetcd.commands.status import query_default_nodes
from zetcd.messages.cluster import HealthRequest, HealthResponse

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("sigint_is_heard")]


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path) as running:
        yield running


def zetcd_status(node, *flags):
    command = [sys.executable, "-m", "zetcd", "status", str(node.config_path), *flags]
    return subprocess.run(command, capture_output=True, check=False, text=True, timeout=60)


def utl(*arguments):
    program = "from zetcd.commands.zetcdutl.program import main; main()"
    done = subprocess.run(
        [sys.executable, "-c", program, *map(str, arguments)], capture_output=True, check=False
    )
    assert done.returncode == 0, done


def states(node):
    return {each.name: each.state for each in node.status().verdict.members}


def wait_all_ok(node, count=3):
    wait_until(lambda: list(states(node).values()) == ["ok"] * count, "all members are ok")


def test_the_verdict_follows_failures_down_to_a_lost_quorum_with_users_on(
    cluster, tmp_path, monkeypatch
):
    first, second, third = cluster.nodes
    native, etcd = Control([first.endpoint]), Control([web(first)])
    with client_of(cluster, 30) as client:
        client.user_add("root", "secret")
        client.user_grant_role("root", "root")
        client.auth_enable()
    whole = eventually(
        lambda: native.json("status"),
        lambda seen: seen["failures_tolerated"] == 1 and all(m["version"] for m in seen["members"]),
    )
    assert [each["version"] for each in whole["members"]] == [__version__] * 3
    monkeypatch.chdir(tmp_path)
    found = query_default_nodes(tmp_path / "no-config.toml")
    assert first.process.pid in [each.status.pid for each in found if each.status]
    assert [each.name for each in query_default_nodes(second.config_path)] == ["node1"]

    third.kill()
    done = eventually(lambda: etcd.run("status", "--check"), lambda done: done.returncode == 21)
    assert "One more failure" in done.stdout
    done = eventually(lambda: zetcd_status(first), lambda done: "replace node2" in done.stdout)
    assert done.returncode == 0
    at_risk = 'zetcd_cluster_status{status="at-risk"} 1'
    wait_until(lambda: at_risk in get(first, "/metrics")[1], "the metric")

    second.kill()
    wait_until(lambda: not first.status().leader and states(first)["node1"] == "missing", "alone")
    summary = "Writes through node0 are stopped. It can reach 1 of 3 voting members; 2 are needed."
    for control in (native, etcd):
        # Logging in is impossible without a quorum.
        done = control.run("status", "--user=root:secret", "--command-timeout=30s")
        assert (done.returncode, done.stdout.splitlines()[0]) == (0, summary)
        assert "zetcdctl member" not in done.stdout
        done = eventually(
            lambda control=control: control.run(
                "get", "a", "--user=root:secret", "--command-timeout=2s"
            ),
            lambda done: "the log-in did not complete" in done.stderr,
        )
        assert (done.returncode, "quorum" in done.stderr) == (2, True)
    assert zetcd_status(first, "--check").returncode == 22
    assert json.loads(zetcd_status(first, "-w", "json").stdout)[0]["verdict"]["summary"] == summary
    code, body = get(first, "/health/cluster")
    assert (code, json.loads(body)["writes"]) == (503, "stopped")
    assert Control([third.endpoint]).run("status", "--check").returncode == 23


def test_a_replacement_is_refused_interrupted_resumed_and_not_repeated(cluster):
    first, second, third = cluster.nodes
    control = Control([web(each) for each in reversed(cluster.nodes)])
    with client_of(cluster, 30) as client:
        client.put(b"kept", b"yes")
        old_id = third.config.member_id()
    third.kill()
    wait_until(lambda: states(first)["node2"] == "missing", "node2 is missed")
    refused = control.run("member", "replace", "node1", "--even-if-running")
    assert refused.returncode == 1
    assert "quorum" in refused.stderr
    assert "No changes were made." in refused.stderr

    with control.started("member", "replace", "node2") as running:
        lines = running.lines(1)
        while "Waiting for node2 to start" not in lines[-1]:
            lines += running.lines(1)
        assert running.interrupt() == 5
    settings = [each[2:] for each in lines if each.startswith("# ") and " = " in each]
    shutil.rmtree(third.data_dir)
    assert not [each for each in settings if each.startswith("listen-")]
    chosen = [each.strip() for each in settings if each.startswith("initial-cluster")]
    third.write_config(chosen[0].split('"')[1], chosen[1])
    third.start()
    resumed = control.run("member", "replace", "node2")
    assert resumed.returncode == 0, resumed
    assert "node2 has been replaced" in resumed.stderr
    assert f"etcd API: {','.join(map(web, cluster.nodes))}\n" in resumed.stderr

    wait_all_ok(first)
    with client_of(cluster, 30) as client:
        members = client.member_list().members
        removed = client.call(HealthRequest(), HealthResponse).removed
    assert sorted(each.name for each in members if not each.is_learner) == [
        "node0",
        "node1",
        "node2",
    ]
    assert [each.id for each in removed] == [old_id]
    again = control.run(f"--endpoints={web(first)}", "member", "replace", "node2")
    assert (again.returncode, again.stderr[:13]) == (0, "Nothing to do")
    assert f"zetcdctl --endpoints={web(first)} member replace node2 --even" in again.stderr
    with Client(third.endpoint, timeout=30) as client:
        assert client.get(b"kept").kvs[0].value == b"yes"
        assert client.member_list().members == members

    assert control.run("member", "remove", "node7").returncode == 128
    assert "updated" in control("member", "update", "node1", f"--peer-urls={second.peer_url}")
    eventually(lambda: control.run("move-leader", "node1"), lambda done: done.returncode == 0)
    removal = Control([first.endpoint]).run("member", "remove", "node2")
    (line,) = removal.stdout.splitlines()
    assert "removed" in line
    assert f"etcd API: {web(first)},{web(second)}\n" in removal.stderr
    assert f"native: {first.endpoint},{second.endpoint}\n" in removal.stderr


def test_members_that_came_back_empty_pass_no_probe_and_are_not_counted(cluster):
    leader = cluster.leader()
    followers = cluster.followers()
    for node in followers:
        node.kill()
    for node in followers:
        shutil.rmtree(node.data_dir)
        node.start()
    wanted = {leader.name: "ok"} | {node.name: "recovering" for node in followers}
    wait_until(lambda: states(leader) == wanted, "both are known to have no vote")
    verdict = leader.status().verdict
    assert (verdict.writes, verdict.failures_tolerated) == ("stopped", 0)
    assert f"Do not delete the data on {leader.name}" in zetcd_status(leader).stdout
    done = Control([web(followers[0])]).run("endpoint", "health", "--command-timeout=1s")
    assert done.returncode == 1


def test_a_member_of_another_history_is_named_and_not_counted(cluster):
    first, second, third = cluster.nodes
    wait_until(lambda: all(each.status().verdict.history for each in cluster.nodes), "a history id")
    for node in cluster.nodes:
        node.stop()
    # Restore all three members, and then bring the third one back with its old data.
    backup = third.directory / "backup.db"
    utl("export", backup, "--data-dir", third.data_dir)
    members = ",".join(f"{each.name}={each.peer_url}" for each in cluster.nodes)
    third.data_dir.rename(third.directory / "former")
    for node in cluster.nodes:
        shutil.rmtree(node.data_dir, ignore_errors=True)
        utl("snapshot", "restore", backup, "--data-dir", node.data_dir, "--name", node.name,
            "--initial-cluster", members, "--initial-advertise-peer-urls", node.peer_url)  # fmt: skip
        node.start()
    cluster.wait_serving()
    wait_until(lambda: all(each.status().verdict.history for each in cluster.nodes), "a new id")
    third.stop()
    shutil.rmtree(third.data_dir)
    (third.directory / "former").rename(third.data_dir)
    third.start()

    wanted = {"node0": "ok", "node1": "ok", "node2": "foreign"}
    wait_until(lambda: states(first) == states(second) == wanted, "node2 is known as foreign")
    done = eventually(lambda: zetcd_status(first, "--check"), lambda done: done.returncode == 21)
    assert "node2 runs on a different cluster history" in done.stdout
    wanted = {"node0": "foreign", "node1": "foreign", "node2": "ok"}
    wait_until(lambda: states(third) == wanted, "node2 knows the others as foreign")
    everybody = Control(cluster.endpoints)
    eventually(lambda: everybody.run("status"), lambda done: "different histories" in done.stdout)


def test_a_member_that_is_unstarted_paused_or_killed_is_described_as_such(tmp_path):
    with Cluster(tmp_path, size=1) as cluster:
        node = cluster.nodes[0]
        control, url = Control([node.endpoint]), f"tcp://localhost:{free_ports(1)[0]}"
        control("member", "add", "new", "--learner", f"--peer-urls={url}")
        refused = control.run("member", "remove", "new")
        assert refused.returncode == 128
        assert "have no name" in refused.stderr
        assert url in refused.stderr
        assert "removed" in control.run("member", "remove", "localhost").stdout
        control("member", "add", "new", "--learner", f"--peer-urls={url}")
        as_json = control.run("member", "remove", "localhost", "-w", "json")
        assert (as_json.returncode, as_json.stderr) == (0, "")
        node.process.send_signal(signal.SIGSTOP)
        assert mentions(zetcd_status(node).stderr, "signal", f"process {node.process.pid}")
        node.kill()
        assert "not running" in zetcd_status(node).stderr
