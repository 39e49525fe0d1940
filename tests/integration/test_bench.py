"""Tests the benchmark tool with a one-second workload on both systems, and checks cleanup after Ctrl-C."""

from __future__ import annotations

import signal
import socket
import ssl
import subprocess
import sys
import time
import timeit
from contextlib import ExitStack, closing
from http.client import HTTPSConnection
from pathlib import Path

import psutil
import pytest

from bench import tls
from bench.__main__ import parser
from bench.accounting import role_of
from bench.curve import measure_point
from bench.drivers import ask_members, run_go
from bench.fsync import WORKLOADS
from bench.guard import Directory, leftovers
from bench.histogram import bucket_of
from bench.peers.build import BuildUnavailable, build_program
from bench.results import CurvePoint, Session, from_json
from bench.session import NATIVE, Options, run_rounds, start_cluster
from bench.systems import ClusterFailed, etcd_cluster
from bench.systems.member import dead_actors
from bench.systems.standby import Standby
from bench.workloads import BY_NAME
from tests.integration.cluster import wait_until
from tests.integration.devices import require_devices
from tests.ports import free_base_port, free_ports
from zetcd.client import Client

pytestmark = pytest.mark.integration
#: The first member uses ports P, P+1 and P+2, the next one starts at P+10, and so on.
_PORTS_OF_A_CLUSTER = 23


def program(name: str) -> Path:
    """Return the path of a Go program, or skip the test if it cannot be built."""
    try:
        return build_program(name)
    except BuildUnavailable as error:
        pytest.skip(str(error))


def command(tmp_path: Path, *arguments: str) -> list[str]:
    return [
        *(
            sys.executable,
            "-m",
            "bench",
            "run",
            *arguments,
            "--base-port",
            str(free_base_port(_PORTS_OF_A_CLUSTER)),
        ),
        *("--repeats", "0"),
        *("--dir", str(tmp_path), "--output", str(tmp_path / "report")),
    ]


@pytest.mark.timeout(2000)
def test_one_workload_runs_on_both_systems(tmp_path: Path) -> None:
    program("etcd")
    program("loadgen")
    done = subprocess.run(
        command(tmp_path, "put-10", "--rounds", "1", "--seconds", "1", "--warmup", "0.2"),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    session = from_json((tmp_path / "report" / "results.json").read_bytes())
    assert (session.notes, session.is_tls) == ([], True)
    assert {each.system for each in session.measurements} == {"etcd", "zetcd", "zetcd-native"}
    for each in session.measurements:
        assert each.report.measured > 0, each.system
        assert each.report.errors == {}
        assert each.usage.cpu_seconds
    assert "put-10" in (tmp_path / "report" / "report.html").read_text()
    assert leftovers(tmp_path) == []


@pytest.mark.timeout(2000)
@pytest.mark.parametrize("system", ["etcd", "zetcd"])
def test_a_delay_of_5_ms_is_part_of_each_put_of_a_curve(system: str, tmp_path: Path) -> None:
    program("etcd")
    program("loadgen")
    port = free_base_port(_PORTS_OF_A_CLUSTER)
    options = Options(seconds=1.0, warmup_seconds=0.0, base_port=port, runs_dir=tmp_path)
    with start_cluster(system, options, members=1).with_slow_disks() as cluster:
        cluster.delay_syncs(5, [0])
        (endpoint,) = cluster.endpoints
        with Client(endpoint, options=tls.client_options(endpoint)) as client:
            assert min(timeit.repeat(lambda: client.put(b"k", b"v"), number=1, repeat=50)) >= 0.005
        point = measure_point(cluster, CurvePoint(system, "one", 0, "put", 300), options)
    assert (point.failed, point.p99_ms >= point.p50_ms >= 5) == (0, True)


@pytest.mark.timeout(2000)
def test_a_paged_list_and_a_watch_read_every_loaded_key(tmp_path: Path) -> None:
    program("etcd")
    program("loadgen")
    options = Options(base_port=free_base_port(_PORTS_OF_A_CLUSTER), runs_dir=tmp_path)
    with start_cluster("etcd", options, members=1) as cluster:
        spec = BY_NAME["put-1"].spec(cluster.endpoints, seconds=0.3, warmup=0)
        spec |= {"preload": 25, "limit": 10}
        for kind in ("list-pages", "catch-up"):
            report = run_go(spec | {"kind": kind})
            assert (report.operations > 0, report.errors) == (True, {})


@pytest.mark.timeout(2000)
def test_the_sweep_slows_the_devices_under_the_members(tmp_path: Path) -> None:
    require_devices()
    program("etcd")
    program("loadgen")
    (tmp_path / "dir").mkdir()
    arguments = ["sweep", "all:20ms:1@etcd", "--keys=100", "--rate=50", "--clients=3"]
    arguments += [f"--{name}={tmp_path / name}" for name in ("dir", "stores", "output")]
    arguments.append(f"--base-port={free_base_port(_PORTS_OF_A_CLUSTER)}")
    subprocess.run([sys.executable, "-m", "bench", *arguments], check=True)
    (point,) = from_json((tmp_path / "output/results.json").read_bytes()).sweep
    assert point.calls.latency_ms["put p50"] >= 20
    assert point.sent_calls >= point.calls.count > 0
    assert leftovers(tmp_path / "dir") == []


@pytest.mark.timeout(2000)
@pytest.mark.parametrize("system", ["etcd", "zetcd"])
def test_a_benchmarked_member_serves_only_clients_with_a_certificate(system, tmp_path):
    program("etcd")
    program("loadgen")
    options = Options(base_port=free_base_port(_PORTS_OF_A_CLUSTER), runs_dir=tmp_path)
    with start_cluster(system, options, members=1) as cluster:
        (endpoint,) = cluster.endpoints
        with Client(endpoint, options=tls.client_options(endpoint)) as client:
            assert all(map(tls.is_secure, client.member_list().members[0].peer_urls))
        context = ssl.create_default_context(cafile=tls.certificates().ca_file)
        with (
            closing(HTTPSConnection(tls.address_of(endpoint), context=context)) as stranger,
            pytest.raises((ssl.SSLError, ConnectionError)),
        ):
            stranger.request("GET", "/version") or stranger.getresponse()


@pytest.mark.timeout(2000)
def test_each_kind_of_list_returns_all_keys(tmp_path):
    program("loadgen")
    options = Options(base_port=free_base_port(_PORTS_OF_A_CLUSTER), runs_dir=tmp_path)
    with start_cluster("zetcd", options, members=1) as cluster:
        spec = {"endpoints": cluster.endpoints, "preload": 50, "seconds": 0.3, "warmup_seconds": 0}
        for kind in ("list", "list-stream", "list-keys"):
            assert run_go(spec | {"kind": kind, "timeout_seconds": 60}).errors == {}


@pytest.mark.timeout(2000)
def test_the_go_client_counts_in_the_same_buckets() -> None:
    values = [0, 1, 255, 256, 257, 511, 512, 70_000, 1_000_000, 2**40 + 12_345]
    done = subprocess.run(
        [program("loadgen"), "buckets", *map(str, values)],
        capture_output=True,
        text=True,
        check=True,
    )
    assert [int(line) for line in done.stdout.split()] == [bucket_of(value) for value in values]


@pytest.mark.timeout(2000)
def test_a_member_that_is_not_there_has_an_error_instead_of_figures() -> None:
    program("loadgen")
    (view,) = ask_members([f"127.0.0.1:{free_ports(1)[0]}"])
    assert view.error
    assert view.member_id == ""


def test_syncs_are_delayed_when_only_the_native_driver_runs(tmp_path: Path) -> None:
    session, port = Session("", ""), free_base_port(_PORTS_OF_A_CLUSTER)
    options = Options(1, 2.0, 0.0, base_port=port, runs_dir=tmp_path, systems=(NATIVE,))
    run_rounds(session, [WORKLOADS[100]], options)
    (measured,) = session.measurements
    # The delay allows each of the 100 clients at most 20 puts, and one that ends after the run.
    assert 0 < measured.report.operations <= 2100


def test_ctrl_c_leaves_nothing_and_reports_what_there_is(tmp_path: Path) -> None:
    arguments = ("put-1", "--systems", "zetcd-native", "--rounds", "1", "--seconds", "60")
    earlier = tmp_path / "report/results.json"
    earlier.parent.mkdir()
    earlier.write_text("earlier")
    with subprocess.Popen(
        command(tmp_path, *arguments), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        wait_until(lambda: any(each.pids for each in leftovers(tmp_path)), "members run")
        pids = [pid for each in leftovers(tmp_path) for pid in each.pids]
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=100)
    assert process.returncode == 130, output
    assert leftovers(tmp_path) == []
    deadline = time.monotonic() + 20
    while any(psutil.pid_exists(pid) for pid in pids):
        assert time.monotonic() < deadline, "a member outlived the benchmark"
    assert "interrupted" in (tmp_path / "report/interrupted/report.html").read_text()
    assert earlier.read_text() == "earlier"


def test_a_cluster_that_cannot_start_fails_the_benchmark(tmp_path):
    arguments = command(tmp_path, "put-1", "--systems", "zetcd-native", "--rounds", "1")
    port = int(arguments[arguments.index("--base-port") + 1])
    with ExitStack() as stack:
        for taken in range(port, port + 3):
            stack.enter_context(socket.create_server(("127.0.0.1", taken)))
        done = subprocess.run(arguments, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "node0" in done.stderr
    assert from_json((tmp_path / "report/results.json").read_bytes()).failures


def test_only_an_unplanned_exit_fails_a_cluster_even_if_the_member_returns(tmp_path):
    options = Options(base_port=free_base_port(_PORTS_OF_A_CLUSTER), runs_dir=tmp_path)
    with ExitStack() as stack:
        (member,) = stack.enter_context(start_cluster("zetcd", options, members=1)).members
        member.kill()
        assert member.unplanned_exits == []
        member.start()
        psutil.Process(member.pid).kill()
        wait_until(member.has_ended, "the member ends")
        member.stop()
        member.start()
        with pytest.raises(ClusterFailed, match="-9"):
            stack.close()


def test_a_dead_actor_fails_a_cluster_although_it_is_restarted(tmp_path):
    options = Options(base_port=free_base_port(_PORTS_OF_A_CLUSTER), runs_dir=tmp_path)
    with ExitStack() as stack:
        (member,) = stack.enter_context(start_cluster("zetcd", options, members=1)).members
        actors = psutil.Process(member.pid).children(recursive=True)
        next(each for each in actors if role_of(" ".join(each.cmdline())) == "raft").kill()
        wait_until(lambda: dead_actors(member.log), "the supervisor notices")
        with pytest.raises(ClusterFailed, match="raft-0"):
            stack.close()


def test_the_command_line_knows_its_parts() -> None:
    for part in (
        ["fsync"],
        ["check", "fsync"],
        ["curve"],
        ["short"],
        ["run", "put-1"],
        ["sweep"],
        ["scenarios"],
        ["list"],
        ["clean"],
    ):
        assert callable(parser().parse_args(part).run)


@pytest.mark.timeout(2000)
def test_the_benchmarks_standby_becomes_ready_for_a_cutover(tmp_path: Path) -> None:
    program("etcdctl")
    program("loadgen")
    own, theirs = (free_base_port(_PORTS_OF_A_CLUSTER) for _ in range(2))
    with etcd_cluster(program("etcd"), Directory("etcd", tmp_path), theirs, own) as etcd:
        standby = Standby(etcd, Directory("zetcd", tmp_path), own)
        standby.seed()
        with standby.cluster, standby.replicators():
            standby.wait_ready()
