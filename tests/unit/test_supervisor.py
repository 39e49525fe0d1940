"""Tests for the supervisor with real processes: restarts, giving up, shutdown order and orphan prevention."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.environment import build_variables
from tests.logs import json_lines
from tests.ports import free_ports
from tests.unit.processes import is_gone
from tests.waiting import wait_until
from tests.wording import mentions
from zetcd.config import Config, load_config
from zetcd.errors import ExitCode
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import query_status

#: The first start under `python -O` compiles every module, possibly on a busy machine.
PATIENCE_SECONDS = 60.0
ROOT = Path(__file__).parents[2]


class SmallNode:
    """Runs a supervisor process with stub actors and captures its output."""

    def __init__(self, directory: Path, settings: str = "") -> None:
        self.file = directory / "config.toml"
        self.data_dir = directory / "data"
        self.log_file = directory / "log"
        peer, native, etcd = free_ports(3)
        self.native_url = f"tcp://127.0.0.1:{native}"
        self.file.write_text(
            f"""
name = "small"
data-dir = "{self.data_dir}"
listen-peer-urls = ["tcp://127.0.0.1:{peer}"]
listen-native-client-urls = ["{self.native_url}"]
listen-client-urls = ["http://127.0.0.1:{etcd}"]
[supervisor]
{settings}
"""
        )
        self.config: Config = load_config(self.file)
        self.process: subprocess.Popen[bytes] | None = None

    def order(self, actor: str, order: str) -> None:
        self.data_dir.mkdir(mode=0o700, exist_ok=True)
        (self.data_dir / "orders").mkdir(exist_ok=True)
        (self.data_dir / "orders" / actor).write_text(order)

    def start(self, **environment: str) -> None:
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, str(ROOT / "tests/unit/small_node.py"), str(self.file)],
                env={**os.environ, **build_variables(), **environment},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def start_ready(self) -> NodeStatus:
        self.start()
        wait_until(lambda: self.state() == "ready", "the node is ready")
        return self.status()

    def status(self) -> NodeStatus:
        status = query_status(self.config).status
        assert status is not None
        return status

    def state(self) -> str:
        assert self.process is not None
        assert self.process.poll() is None, self.log_file.read_text()
        status = query_status(self.config, 0.5).status
        return "" if status is None else status.state

    def actor(self, name: str) -> ActorStatus:
        return next(each for each in self.status().actors if each.actor == name)

    def pids(self) -> list[int]:
        return [each.pid for each in self.status().actors]

    def wait(self) -> int:
        assert self.process is not None
        return self.process.wait(PATIENCE_SECONDS)

    def signal(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def events(self) -> list[dict[str, object]]:
        return json_lines(self.log_file)

    def stopped(self) -> list[str]:
        return (self.data_dir / "stopped").read_text().split()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[SmallNode]:
    node = SmallNode(tmp_path)
    yield node
    if node.process is not None and node.process.poll() is None:
        node.process.kill()
        node.process.wait()


def restarted(node: SmallNode, *names: str) -> Callable[[], bool]:
    return lambda: node.state() == "ready" and all(node.actor(n).restarts == 1 for n in names)


@pytest.mark.slow
def test_starts_every_actor_and_reports_ready_once_with_metrics(node: SmallNode) -> None:
    status = node.start_ready()
    assert (status.role, status.term, status.leader) == ("leader", 7, f"{1:016x}")
    names = ["supervisor", "spawner", "raft", "wal", "apply", "watch", "snapshot"]
    names += ["gateway", "etcd-gateway", "password"]
    assert [each.actor for each in status.actors] == [f"{name}-0" for name in names]
    assert {each.state for each in status.actors} == {"ready"}
    incarnations = [each.incarnation for each in status.actors if each.actor != "spawner-0"]
    assert sorted(incarnations) == list(range(1, 10))
    wait_until(lambda: all(each.rss_bytes for each in node.status().actors), "metrics are there")
    (ready,) = [event for event in node.events() if event["event"] == "ready"]
    assert ready["leader"] == f"{1:016x}"
    assert ready["member_id"] == f"{node.config.member_id():016x}"
    assert ready["term"] == 7


@pytest.mark.slow
@pytest.mark.parametrize("name", ["apply-0", "watch-0", "gateway-0"])
def test_a_dead_actor_is_restarted_alone_and_the_others_are_told(
    node: SmallNode, name: str
) -> None:
    before = node.start_ready()
    dead = node.actor(name)
    os.kill(dead.pid, signal.SIGKILL)
    wait_until(restarted(node, name), f"{name} is restarted")
    for each in before.actors:
        assert (node.actor(each.actor).pid == each.pid) is (each.actor != name)
    assert node.actor(name).incarnation > max(each.incarnation for each in before.actors)
    told = f"{name}/{dead.incarnation}"
    wait_until(lambda: node.actor("raft-0").facts["gone"] == told, "raft is told")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["raft-0", "wal-0"])
def test_raft_and_wal_are_restarted_together(node: SmallNode, name: str) -> None:
    before = {each.actor: each.pid for each in node.start_ready().actors}
    os.kill(before[name], signal.SIGKILL)
    wait_until(restarted(node, "raft-0", "wal-0"), "both are restarted")
    after = {each.actor: each.pid for each in node.status().actors}
    changed = sorted(each for each in after if after[each] != before[each])
    assert changed == ["raft-0", "wal-0"]


@pytest.mark.slow
def test_a_stopped_actor_is_killed_and_replaced(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "silent-seconds-max = 1.0")
    node.start_ready()
    os.kill(node.actor("watch-0").pid, signal.SIGSTOP)
    wait_until(restarted(node, "watch-0"), "watch is replaced")
    reason = next(e["reason"] for e in node.events() if e.get("killed") == "watch-0")
    assert reason.startswith("was suspended by a signal")
    node.signal(signal.SIGTERM)
    assert node.wait() == ExitCode.OK


@pytest.mark.slow
def test_an_actor_that_computes_outlives_one_that_is_stopped(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "silent-seconds-max = 1.0")
    node.order("apply-0", "busy")
    node.start_ready()
    busy = node.actor("apply-0").pid
    os.kill(busy, signal.SIGUSR1)
    for _ in range(2):
        stopped = node.actor("watch-0").pid
        os.kill(stopped, signal.SIGSTOP)
        wait_until(lambda pid=stopped: node.actor("watch-0").pid not in (0, pid), "replaced")
        wait_until(lambda: node.state() == "ready", "the node is ready")
    assert node.actor("apply-0").pid == busy
    (node.data_dir / "enough").touch()
    node.signal(signal.SIGTERM)
    assert node.wait() == ExitCode.OK


@pytest.mark.slow
def test_gives_up_with_a_reason_when_an_actor_dies_again_and_again(node: SmallNode) -> None:
    node.order("watch-0", "exit 1")
    node.start()
    assert node.wait() == ExitCode.GIVE_UP
    reason = next(e["reason"] for e in node.events() if e["event"] == "stopping the member")
    assert mentions(reason, "watch-0", "1", "watch-0", "5", "30 s")


@pytest.mark.slow
def test_a_planned_restart_is_no_warning(node: SmallNode) -> None:
    """After a checkpoint is fetched, the apply actor exits deliberately and restarts from that checkpoint."""
    node.order("apply-0", f"exit {int(ExitCode.RESTORE)}")
    node.start()

    def said() -> list[dict[str, object]]:
        return [e for e in node.events() if e.get("restarted") == "apply-0"]

    wait_until(said, "apply begins anew")
    assert said()[0]["level"] == "info"
    assert not [e for e in node.events() if e["event"] == "actor died"]
    node.signal(signal.SIGTERM)
    node.wait()


@pytest.mark.slow
@pytest.mark.parametrize("code", [ExitCode.CORRUPTION, ExitCode.DISK, ExitCode.DATA_DIR])
def test_a_fatal_exit_code_becomes_the_members(node: SmallNode, code: ExitCode) -> None:
    node.order("wal-0", f"exit {int(code)}")
    node.start()
    assert node.wait() == code
    assert [e for e in node.events() if e["event"] == "actor died"]


@pytest.mark.slow
def test_an_actor_that_never_reports_stops_the_member(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "start-seconds-max = 2.0")
    node.order("apply-0", "silent")
    node.start()
    assert node.wait() == ExitCode.FAILED
    assert "apply-0 did not start within" in node.log_file.read_text()


@pytest.mark.slow
def test_an_actor_that_opens_a_large_store_is_not_taken_for_a_stuck_one(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "silent-seconds-max = 1.0")
    node.order("apply-0", "slow")
    node.start_ready()
    assert node.actor("apply-0").restarts == 0
    node.signal(signal.SIGTERM)
    assert node.wait() == ExitCode.OK


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_the_actors_in_order(node: SmallNode, number: signal.Signals) -> None:
    node.start_ready()
    pids = node.pids()
    node.signal(number)
    assert node.wait() == ExitCode.OK
    stopped = node.stopped()
    assert sorted(stopped[:2]) == ["etcd-gateway-0", "gateway-0"]
    assert stopped[2] == "raft-0"
    assert sorted(stopped[3:6]) == ["apply-0", "snapshot-0", "watch-0"]
    assert stopped[6:] == ["wal-0", "password-0"]
    for pid in pids:
        wait_until(lambda pid=pid: is_gone(pid), f"{pid} is gone")  # type: ignore[misc]


@pytest.mark.slow
def test_an_actor_that_does_not_stop_is_killed(tmp_path: Path) -> None:
    """No other actor is killed, because those that are stopped later still have most of the drain time."""
    node = SmallNode(tmp_path, "drain-seconds = 5.0")
    node.order("gateway-0", "stubborn")
    pids = (node.start_ready(), node.pids())[1]
    node.signal(signal.SIGTERM)
    assert node.wait() == ExitCode.OK
    assert "wal-0" in node.stopped()
    event = "killing an actor that did not stop"
    assert [each["killed"] for each in node.events() if each["event"] == event] == ["gateway-0"]
    for pid in pids:
        wait_until(lambda pid=pid: is_gone(pid), f"{pid} is gone")  # type: ignore[misc]


@pytest.mark.slow
def test_an_actor_that_connects_after_the_signal_is_asked_to_stop(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "drain-seconds = 50.0")
    node.order("gateway-0", "late")
    node.start()
    wait_until(lambda: node.state() and node.actor("etcd-gateway-0").state == "ready", "one runs")
    node.signal(signal.SIGTERM)
    assert node.wait() == ExitCode.OK
    assert sorted(node.stopped()[:2]) == ["etcd-gateway-0", "gateway-0"]


@pytest.mark.slow
def test_a_second_signal_stops_at_once(tmp_path: Path) -> None:
    node = SmallNode(tmp_path, "drain-seconds = 600.0")
    node.order("gateway-0", "stubborn")
    node.start_ready()
    node.signal(signal.SIGTERM)
    wait_until((node.data_dir / "stopped").exists, "the stop has begun")

    def has_ended() -> bool:
        # Signals that arrive together count as one, so keep sending until one counts as a second signal.
        node.signal(signal.SIGTERM)
        return node.process is not None and node.process.poll() is not None

    wait_until(has_ended, "it stops at once")
    assert node.wait() == ExitCode.OK


@pytest.mark.slow
def test_two_signals_at_the_same_moment_are_one(node: SmallNode) -> None:
    node.start_ready()
    node.signal(signal.SIGTERM)
    node.signal(signal.SIGINT)
    assert node.wait() == ExitCode.OK
    assert node.stopped()[-2:] == ["wal-0", "password-0"]


@pytest.mark.slow
def test_sigkill_leaves_no_orphan_and_the_node_starts_again_at_once(node: SmallNode) -> None:
    incarnation = node.start_ready().actors[0].incarnation
    pids = node.pids()
    node.signal(signal.SIGKILL)
    node.wait()
    assert node.start_ready().actors[0].incarnation > incarnation
    for pid in pids:
        assert is_gone(pid)


@pytest.mark.slow
def test_the_death_of_the_spawner_ends_the_member(node: SmallNode) -> None:
    node.start_ready()
    pids = node.pids()
    os.kill(node.actor("spawner-0").pid, signal.SIGKILL)
    assert node.wait() == ExitCode.FAILED
    for pid in pids:
        wait_until(lambda pid=pid: is_gone(pid), f"{pid} is gone")  # type: ignore[misc]


@pytest.mark.slow
def test_a_second_supervisor_is_refused(node: SmallNode) -> None:
    status = node.start_ready()
    first, node.process = node.process, None
    node.start()
    assert node.wait() == ExitCode.DATA_DIR
    assert f"with pid {status.pid}" in node.log_file.read_text()
    node.process = first
    assert node.status().pid == status.pid


@pytest.mark.slow
def test_a_port_in_use_is_named(node: SmallNode) -> None:
    with socket.create_server(("127.0.0.1", int(node.native_url.rpartition(":")[2]))):
        node.start()
        assert node.wait() == ExitCode.PORT_IN_USE
    assert f"listen-native-client-urls {node.native_url}" in node.log_file.read_text()


@pytest.mark.slow
def test_a_data_directory_as_people_make_it_is_used(node: SmallNode) -> None:
    """The data directory is a symlink to a directory that other users can access, so it is made private."""
    disk = node.data_dir.with_name("disk")
    disk.mkdir()
    disk.chmod(0o2775)
    node.data_dir.symlink_to(disk)
    assert node.start_ready().state == "ready"
    assert disk.stat().st_mode & 0o777 == 0o700
    assert "removed other users' access to a directory" in node.log_file.read_text()


@pytest.mark.slow
def test_the_data_of_an_etcd_is_refused(node: SmallNode) -> None:
    (node.data_dir / "member" / "snap").mkdir(parents=True)
    (node.data_dir / "member" / "snap" / "db").touch()
    node.start()
    assert node.wait() == ExitCode.DATA_DIR
    assert f"zetcdutl import {node.data_dir} --data-dir" in node.log_file.read_text()
    assert [each.name for each in node.data_dir.iterdir()] == ["member"]


@pytest.mark.slow
def test_refuses_to_run_without_assertions(node: SmallNode) -> None:
    node.start(PYTHONOPTIMIZE="1")
    assert node.wait() == ExitCode.USAGE
    assert not node.data_dir.exists()
