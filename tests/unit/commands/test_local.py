"""Tests for the local cluster's files, processes and views, and that it leaves no processes behind."""

from __future__ import annotations

import os
import pty
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest
from msgspec.structs import replace
from rich.console import Console

from tests.bounded import run_bounded
from tests.environment import build_variables
from tests.logs import whole_lines
from tests.ports import free_base_port
from tests.unit.processes import is_gone
from tests.waiting import wait_until
from tests.wording import mentions
from zetcd.commands.local import LocalOptions, prepare
from zetcd.commands.local_view import LiveView, PlainView, WriteRates, cluster_table
from zetcd.commands.status import local_configs, to_json
from zetcd.config import Config, load_config
from zetcd.errors import ConfigError, ExitCode
from zetcd.supervision.node_status import CONTROL_NAME, ActorStatus, NodeStatus
from zetcd.supervision.status_query import NodeReply, query_status

PATIENCE_SECONDS = 30.0
ROOT = Path(__file__).parents[3]


def test_files_of_a_new_cluster_follow_the_documented_ports(tmp_path: Path) -> None:
    nodes = prepare(LocalOptions(3, tmp_path, 5000), tmp_path)
    assert [node.config.name for node in nodes] == ["node0", "node1", "node2"]
    config = load_config(tmp_path / "node2" / "config.toml")
    assert config.data_dir == str(tmp_path / "node2" / "data")
    assert config.listen_client_urls == ("http://127.0.0.1:5020",)
    assert config.cors == ()
    assert config.listen_peer_urls == ("tcp://127.0.0.1:5021",)
    assert config.listen_native_client_urls == ("tcp://127.0.0.1:5022",)
    assert [member.name for member in config.initial_members()].count("node1") == 1
    assert len({node.config.cluster_id() for node in nodes}) == 1
    assert len({node.config.member_id() for node in nodes}) == 3


def test_files_of_an_earlier_run_are_kept(tmp_path: Path) -> None:
    prepare(LocalOptions(1, tmp_path, 5000), tmp_path)
    file = tmp_path / "node0" / "config.toml"
    file.write_text(file.read_text() + "\n[raft]\nnice = 0\n")
    (node,) = prepare(LocalOptions(1, tmp_path, 5000), tmp_path)
    assert node.config.raft.nice == 0


@pytest.mark.parametrize("carry", [shutil.copytree, shutil.move])
def test_a_copied_or_moved_cluster_uses_the_data_below_its_directory(tmp_path, carry) -> None:
    first, second = tmp_path / "first", tmp_path / ('a "long" \\1 name' * 10)
    for node in prepare(LocalOptions(2, first, 5000), first):
        node.file.write_text(f"{node.file.read_text()}# edited\n", newline="\r\n")
        node.file.with_name("data").mkdir()
    carry(first, second)
    for node in prepare(LocalOptions(2, second, 5000), second):
        assert node.config.wal_dir == f"{second}/{node.config.name}/data/wal"
        assert load_config(node.file) == node.config
        assert node.file.read_text().endswith("# edited\n")


@pytest.mark.parametrize("chosen", ["fast", "fast/node1/data"])
def test_a_link_to_the_directory_and_a_chosen_data_dir_change_no_file(tmp_path, chosen) -> None:
    nodes = prepare(LocalOptions(2, tmp_path, 5000), tmp_path)
    (tmp_path / chosen).mkdir(parents=True)
    nodes[1].file.write_text(nodes[1].file.read_text().replace("node1/data", chosen))
    before = [each.file.read_text() for each in nodes]
    (link := tmp_path / "link").symlink_to(".")
    prepare(LocalOptions(2, link, 5000), link)
    assert [each.file.read_text() for each in nodes] == before


@pytest.mark.parametrize(
    ("nodes", "port", "mend"),
    [(3, 5000, "use --nodes 2"), (2, 6000, "use the original --base-port")],
)
def test_another_cluster_in_the_directory_is_refused(
    tmp_path: Path, nodes: int, port: int, mend: str
) -> None:
    prepare(LocalOptions(2, tmp_path, 5000), tmp_path)
    with pytest.raises(ConfigError) as caught:
        prepare(LocalOptions(nodes, tmp_path, port), tmp_path)
    assert mend in str(caught.value)


class LocalProcess:
    """A process that runs a local cluster with lightweight test actors."""

    def __init__(self, directory: Path, nodes: int) -> None:
        self.directory = directory
        self.log_file = directory.with_suffix(".log")
        arguments = ["local", str(directory), str(nodes), str(free_base_port(10 * nodes))]
        self.command = [sys.executable, str(ROOT / "tests/unit/small_node.py"), *arguments]
        self.environment = {**os.environ, **build_variables()}
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, terminal: int | None = None) -> None:
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                self.command,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log if terminal is None else terminal,
                stderr=log if terminal is None else terminal,
            )

    def wait_healthy(self) -> None:
        wait_until(lambda: "cluster is healthy" in self.log(), "the cluster is healthy")

    def log(self) -> str:
        return whole_lines(self.log_file)

    def pids(self) -> list[int]:
        assert self.process is not None
        here = psutil.Process(self.process.pid)
        return [each.pid for each in here.children(recursive=True)]

    def end(self, number: signal.Signals) -> int:
        assert self.process is not None
        self.process.send_signal(number)
        return self.process.wait(PATIENCE_SECONDS)


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[LocalProcess]:
    cluster = LocalProcess(tmp_path / "cluster", 2)
    yield cluster
    if cluster.process is not None and cluster.process.poll() is None:
        cluster.process.kill()
        cluster.process.wait()


def assert_all_gone(pids: list[int]) -> None:
    for pid in pids:
        wait_until(lambda pid=pid: is_gone(pid), f"{pid} is gone")  # type: ignore[misc]


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_every_process(cluster: LocalProcess, number: signal.Signals) -> None:
    cluster.start()
    cluster.wait_healthy()
    pids = cluster.pids()
    assert len(pids) == 2 * 10
    assert cluster.end(number) == ExitCode.OK
    for pid in pids:
        assert is_gone(pid)
    assert cluster.log().count("stopped") >= 2


@pytest.mark.slow
def test_sigkill_leaves_nothing(cluster: LocalProcess) -> None:
    cluster.start()
    cluster.wait_healthy()
    pids = cluster.pids()
    assert cluster.end(signal.SIGKILL) == -signal.SIGKILL
    assert_all_gone(pids)


@pytest.mark.slow
def test_a_killed_node_is_shown_and_may_be_started_again_by_hand(cluster: LocalProcess) -> None:
    cluster.start()
    cluster.wait_healthy()
    config = local_configs(cluster.directory)[1]
    status = query_status(config).status
    assert status is not None
    os.kill(status.pid, signal.SIGKILL)
    file = cluster.directory / "node1" / "config.toml"
    hint = f"node1 exited with code -9; to restart it, run: zetcd supervise {file}"
    wait_until(lambda: hint in cluster.log(), "the command is shown")
    wait_until(lambda: "node1: down" in cluster.log(), "it is shown as down")
    with cluster.log_file.open("ab") as log:
        again = subprocess.Popen(
            [cluster.command[0], cluster.command[1], str(file)],
            env=cluster.environment,
            stdout=log,
            stderr=log,
        )
    wait_until(lambda: cluster.log().count("node1: ready") == 2, "it is shown as ready again")
    assert cluster.end(signal.SIGTERM) == ExitCode.OK
    assert again.wait(PATIENCE_SECONDS) == ExitCode.OK


@pytest.mark.slow
def test_a_node_that_cannot_start_ends_the_cluster_with_its_exit_code(
    cluster: LocalProcess,
) -> None:
    with socket.create_server(("127.0.0.1", int(cluster.command[-1]) + 12)):
        cluster.start()
        assert cluster.process is not None
        assert cluster.process.wait(PATIENCE_SECONDS) == ExitCode.PORT_IN_USE
    assert mentions(cluster.log(), "node1", f"exit code {int(ExitCode.PORT_IN_USE)}")
    assert "--base-port" in cluster.log()
    assert "listen-native-client-urls tcp://127.0.0.1:" in cluster.log()


@pytest.mark.slow
def test_on_a_terminal_the_nodes_log_to_files_and_a_table_is_shown(cluster: LocalProcess) -> None:
    terminal, far = pty.openpty()
    cluster.start(far)
    os.close(far)
    os.set_blocking(terminal, False)
    shown = bytearray()

    def has_shown(text: bytes) -> bool:
        try:
            shown.extend(os.read(terminal, 65_536))
        except OSError:
            return text in shown
        return text in shown

    wait_until(lambda: has_shown(b"cluster is healthy"), "the line is shown")
    wait_until(lambda: has_shown(b"node1") and has_shown(b"writes/s"), "the table is shown")
    named = f"logs {cluster.directory}/node*/log".encode()
    wait_until(lambda: has_shown(named), "the logs are named")
    log = cluster.directory / "node0" / "log"
    assert "ready" in log.read_text()
    assert cluster.process is not None
    cluster.process.send_signal(signal.SIGTERM)
    wait_until(lambda: has_shown(b"") and cluster.process.poll() is not None, "it ends")  # type: ignore[union-attr]
    assert cluster.process.returncode == ExitCode.OK
    os.close(terminal)


@pytest.mark.slow
@pytest.mark.integration
def test_the_demo_shows_the_state_and_commands_that_work_and_no_log(cluster: LocalProcess) -> None:
    """Check the output of `make run` when it is redirected to a pipe."""
    zetcd = str(Path(sys.executable).with_name("zetcd"))
    where = ["--dir", str(cluster.directory), "--base-port", cluster.command[-1]]
    cluster.command = [zetcd, "local", "--nodes", "2", *where, "--demo"]
    cluster.start()
    wait_until(lambda: "Ctrl-C" in cluster.log(), "the demonstration is over")
    shown = cluster.log()
    assert "cluster is healthy: 2 nodes" in shown
    assert f"logs {cluster.directory}/node*/log" in shown
    assert "actor=" not in shown
    assert "actor=" in (cluster.directory / "node1" / "log").read_text()
    commands = shown.partition("another terminal:\n")[2].partition("Press Ctrl-C")[0].splitlines()
    assert f"ETCDCTL_ENDPOINTS=http://127.0.0.1:{where[-1]},http://" in commands[0]
    script = "\n".join(each for each in commands if not each.endswith("watch key"))
    code, output = run_bounded(["bash", "-euc", script], ROOT, 2 * PATIENCE_SECONDS)
    assert code == 0, output
    assert output.startswith("OK\nkey\nvalue\n")
    assert cluster.end(signal.SIGINT) == ExitCode.OK


def status_of(name: str, *, state: str = "ready", term: int = 3, requests: int = 0) -> NodeStatus:
    apply = ActorStatus("apply-0", facts={"applied": "41", "requests": str(requests)})
    gateway = ActorStatus(
        "gateway-0",
        facts={"sessions": "5"},
        rss_bytes=30 << 20,
        memory_bytes=3 << 20,
        cpu_percent=7,
    )
    raft = ActorStatus(
        "raft-0", facts={"committed": "42"}, rss_bytes=30 << 20, memory_bytes=2 << 20, cpu_percent=2
    )
    return NodeStatus(
        name=name,
        member_id="1",
        cluster_id="2",
        version="0",
        pid=77,
        state=state,
        uptime_seconds=1.0,
        role="leader",
        leader="1",
        term=term,
        data_dir="/d",
        native_urls=("tcp://127.0.0.1:2382",),
        actors=(apply, gateway, raft),
    )


def test_the_rate_of_writes_is_that_between_two_looks() -> None:
    rates = WriteRates()
    assert rates.rate(status_of("a", requests=100), 10.0) == 0.0
    assert rates.rate(status_of("a", requests=300), 12.0) == 100.0
    assert rates.rate(status_of("b", requests=300), 12.0) == 0.0
    # The apply actor has restarted, which resets its request counter.
    assert rates.rate(status_of("a", requests=10), 13.0) == 0.0
    assert rates.rate(status_of("a", requests=20), 14.0) == 10.0


def test_the_table_has_a_row_for_every_node() -> None:
    console = Console(width=80)
    with console.capture() as capture:
        replies = [NodeReply("a", status_of("a")), NodeReply("b", None, "gone")]
        console.print(cluster_table(replies, WriteRates(), 1.0))
    _, *rows = [line.split() for line in capture.get().splitlines()]
    assert rows == [
        ["a", "ready", "leader", "3", "42", "41", "5", "0", "9", "5", "77"],
        ["b", "down", *["-"] * 9],
    ]


def test_the_table_shows_whole_numbers_in_80_columns() -> None:
    """Users need the pid to kill a node, so the last column must never be truncated."""
    apply = ActorStatus("apply-0", facts={"applied": "1234567", "requests": "1"})
    raft = ActorStatus("raft-0", facts={"committed": "1234567"})
    status = replace(
        status_of("node0", term=1234), role="follower", pid=4_194_304, actors=(apply, raft)
    )
    reply = NodeReply("node0", status)
    console = Console(width=80)
    with console.capture() as capture:
        console.print(cluster_table([reply], WriteRates(), 1.0))
    heading, row = capture.get().splitlines()
    assert "…" not in heading + row
    assert row.split()[4:6] == ["1234567", "1234567"]
    assert row.split()[-1] == "4194304"


def test_the_plain_view_shows_changes_only(capsys: pytest.CaptureFixture[str]) -> None:
    view = PlainView()
    silent = NodeReply("a", None, "not there yet")
    for reply in (silent, NodeReply("a", status_of("a", state="starting")), silent):
        view.show([reply], 0.0)
    view.show([NodeReply("a", status_of("a"))], 1.0)
    view.show([NodeReply("a", status_of("a"))], 2.0)
    view.show([NodeReply("a", status_of("a", term=4))], 3.0)
    view.show([silent], 4.0)
    assert capsys.readouterr().out.splitlines() == [
        "a: starting, leader, term 3",
        "a: ready, leader, term 3",
        "a: ready, leader, term 4",
        "a: down",
    ]


def test_the_memory_of_a_member_counts_shared_pages_once() -> None:
    console = Console(width=120)
    with console.capture() as capture:
        console.print(cluster_table([NodeReply("a", status_of("a"))], WriteRates(), 0.0, 120))
    assert capture.get().split()[-2:] == ["5", "77"]


def test_a_narrow_terminal_gets_fewer_columns_and_whole_pids() -> None:
    reply = NodeReply(
        "node0", NodeStatus("node0", "a", "b", "0", 1_234_567, "ready", 1, "leader", "a", 7, "/d")
    )
    for width, has_memory in ((80, True), (60, False), (40, False)):
        console = Console(width=width)
        with console.capture() as capture:
            console.print(cluster_table([reply], WriteRates(), 0.0, width))
        head, row = capture.get().splitlines()
        assert row.rstrip().endswith("1234567")
        assert ("mem MiB" in head) == has_memory


def test_a_resized_terminal_is_cleared_and_drawn_again(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    clear = "\x1b[2J"
    console = Console(force_terminal=True, width=120, height=40, _environ={"TERM": "xterm"})
    monkeypatch.setattr("rich._console", console)
    with LiveView() as view:
        view.print_line("a line above")
        view.show([NodeReply("node0", None)], 0.0)
        assert clear not in capsys.readouterr().out
        console.size = (60, 40)
        view.show([NodeReply("node0", None)], 1.0)
        drawn = capsys.readouterr().out.partition(clear)[2]
    assert drawn.index("a line above") < drawn.index("node0")


def test_the_command_that_restarts_a_node_quotes_its_path(tmp_path):
    directory = tmp_path / "Ada's cluster"
    (node,) = prepare(LocalOptions(1, directory, 5000), directory)
    assert shlex.split(node.start_command())[1:] == ["supervise", str(node.file)]


def test_a_node_is_down_only_if_nothing_listens(tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    config, view = Config(name="a", runtime_dir=str(tmp_path)), PlainView()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(CONTROL_NAME)
        listener.listen()
        busy = query_status(config, 0.01)
    for reply in (NodeReply("a", status_of("a")), busy, query_status(config, 0.01)):
        view.show([reply], 0.0)
    assert capsys.readouterr().out.splitlines()[1:] == ["a: no reply", "a: down"]
    assert list(cluster_table([busy], WriteRates(), 0.0).columns[1].cells) == ["no reply"]
    assert busy._replace(reason="in other words").is_silent
    assert busy.reason in to_json([busy])
