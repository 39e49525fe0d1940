"""`zetcd bench` measures temporary members, touches nothing else, and leaves nothing behind."""

import json
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from bench.peers.build import BuildUnavailable, build_program
from bench.systems.slow_disk import SlowDisk
from tests.environment import build_variables
from tests.unit.processes import is_gone
from tests.waiting import wait_until
from tests.wording import mentions
from zetcd.commands.bench.members import etcd_member
from zetcd.commands.bench.neighbours import members_on_disk
from zetcd.runtime.lmdb.memory_directory import default_bases, memory_directories
from zetcd.testing import Cluster

pytestmark = pytest.mark.integration

#: Other tests run members on the same disk.
QUICK = ("--beside-members", "--seconds", "0.2")
IMAGE_ETCD = Path(__file__).parents[2] / "deploy/image/etcd"


class Bench:
    """Runs the command on an empty directory, with only the test's own programs on the path."""

    def __init__(self, home):
        self.disk, self.programs = home / "disk", home / "bin"
        self.disk.mkdir()
        self.programs.mkdir()

    def start(self, *arguments, prefix=(), **variables):
        return subprocess.Popen(
            [*prefix, sys.executable, "-m", "zetcd", "bench", *arguments],
            env=os.environ | build_variables() | {"PATH": str(self.programs)} | variables,
            cwd=self.disk,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def run(self, *arguments, **variables):
        with self.start(*arguments, **variables) as process:
            output, errors = process.communicate()
        self.assert_clean()
        return process.returncode, output, errors

    def assert_clean(self):
        assert list(self.disk.iterdir()) == []
        owners = [owner for _, owner in memory_directories(default_bases())]
        assert not [each for each in owners if each.is_relative_to(self.disk)]


@pytest.fixture
def bench(tmp_path):
    return Bench(tmp_path)


@pytest.fixture
def etcd():
    try:
        return str(build_program("etcd"))
    except BuildUnavailable as error:
        pytest.skip(str(error))


def test_both_systems_get_the_same_loads_whatever_the_variables_say(bench, etcd, tmp_path):
    (bench.programs / "etcd").symlink_to(etcd)
    with socket.create_server(("127.0.0.1", 0)) as other:
        url = f"http://127.0.0.1:{other.getsockname()[1]}"
        variables = dict.fromkeys(("ETCDCTL_ENDPOINTS", "ZETCD_ENDPOINTS"), url)
        variables |= dict.fromkeys(
            ("ETCD_WAL_DIR", "ETCD_CONFIG_FILE", "ZETCD_ENCRYPTION_KEY_FILE"), str(tmp_path / "own")
        )
        code, output, errors = bench.run(".", *QUICK, "--delays", "50", "--json", **variables)
        assert select.select([other], [], [], 0)[0] == []
    assert code == 0, errors
    assert not (tmp_path / "own").exists()
    report = json.loads(output)
    rows = report["rows"]
    assert [(row["system"], row["delay_ms"], row["clients"]) for row in rows] == [
        (system, delay, clients)
        for system, delay in (("zetcd", 0), ("etcd", 0), ("zetcd", 50))
        for clients in (1, 100)
    ]
    assert all(row["puts_per_second"] > 0 and not row["failed"] for row in rows)
    assert all(row["median_ms"] >= row["delay_ms"] for row in rows)
    assert report["ratio_to_etcd"] > 0
    assert mentions(errors, "[1/10]", "[10/10]")


@pytest.mark.parametrize(("system", "seconds_min"), [("zetcd", 1.1), ("etcd", 1.024)])
def test_a_stall_during_either_systems_load_is_named(bench, etcd, tmp_path, system, seconds_min):
    disk = SlowDisk(tmp_path / "delay")
    flags = ("--json", *(("--etcd", etcd) if system == "etcd" else ()))
    with bench.start(
        ".", "--beside-members", "--seconds", "1", *flags, prefix=disk.command()
    ) as process:
        assert any(f"] {system}, 1 client" in line for line in process.stderr)
        disk.delay(1100)
        assert any(f"] {system}, 100 clients" in line for line in process.stderr)
        disk.delay(0)
        output, errors = process.communicate()
    assert process.returncode == 0, errors
    report = json.loads(output)
    assert report["longest_fsync_ms"] >= 1000 * seconds_min > report["fsync_ms"]
    assert report["verdict"].startswith("Choose zetcd")
    assert f"{report['longest_fsync_ms'] / 1000:.3g} s" in report["verdict"]


def test_an_etcd_that_is_zetcd_is_not_compared(bench):
    shutil.copy(IMAGE_ETCD, bench.programs)
    (bench.programs / "etcd").chmod(0o755)
    code, output, errors = bench.run(".", *QUICK)
    assert code == 0, errors
    assert mentions(output, "fsync", "PUTS/S", "is zetcd, not etcd")
    assert " etcd" not in output.splitlines()[-1]
    code, _, errors = bench.run(".", *QUICK, "--etcd", "etcd")
    assert (code, "is zetcd, not etcd" in errors) == (2, True)


def test_a_script_is_never_run_because_it_could_add_a_real_members_settings(bench, tmp_path):
    program = bench.programs / "etcd"
    program.write_text(f'#!/bin/sh\necho "etcd Version: 3.6.0"; : > {tmp_path}/ran\n')
    program.chmod(0o755)
    code, _, errors = bench.run(".", *QUICK, "--etcd", "etcd")
    assert code == 2
    assert mentions(errors, "is a script", "executable")
    assert not (tmp_path / "ran").exists()


def test_an_etcd_that_exits_is_reported_with_its_log(bench, etcd):
    with bench.start(
        ".", "--beside-members", "--seconds", "2", "--json", "--etcd", etcd
    ) as process:
        assert any("] etcd, 1 client" in line for line in process.stderr)
        (child,) = psutil.Process(process.pid).children()
        child.kill()
        errors, output = process.stderr.read(), process.stdout.read()
    bench.assert_clean()
    assert process.returncode == 1
    assert mentions(errors, "code -9", '"level"')
    assert {row["system"] for row in json.loads(output)["rows"]} == {"zetcd"}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_the_member_and_removes_its_files(bench, number):
    with bench.start(".", "--beside-members") as process:
        assert any("1 client" in line for line in process.stderr)
        children = psutil.Process(process.pid).children(recursive=True)
        assert children
        assert list(bench.disk.iterdir())
        os.killpg(process.pid, number)
        assert process.communicate() == ("", "")
    assert process.returncode == 128 + number
    wait_until(lambda: all(is_gone(each.pid) for each in children))
    bench.assert_clean()


def test_a_disk_with_a_running_member_is_refused(bench, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with Cluster():
        pids = [each.pid for each in psutil.Process().children(recursive=True)]
        code, _, errors = bench.run(".")
    assert code == 1
    assert "--beside-members" in errors
    assert any(f"zetcd (process {pid})" in errors for pid in pids)


def test_a_path_that_is_not_utf8_is_refused(bench, tmp_path):
    directory = tmp_path / os.fsdecode(b"\xff")
    directory.mkdir()
    code, _, errors = bench.run(str(directory), *QUICK)
    assert (code, "not valid UTF-8" in errors) == (1, True)


def test_a_running_etcd_is_found_on_its_disk(etcd, tmp_path):
    def started():
        return [
            each.pid
            for each in psutil.Process().children()
            if each.cmdline()[:1] == [etcd] and str(tmp_path) in " ".join(each.cmdline())
        ]

    with etcd_member(tmp_path, Path(etcd)):
        # Popen can return before the kernel shows the new command line.
        wait_until(started)
        (pid,) = started()
        wait_until(lambda: f"etcd (process {pid})" in members_on_disk(tmp_path))


@pytest.mark.parametrize(
    ("arguments", "parts"),
    [
        (["missing"], ["missing", "does not exist"]),
        ([".", "--delays", "10,x"], ["--delays", "'x'", "1000"]),
        ([".", "--delays", "1001"], ["--delays", "'1001'", "1000"]),
        ([".", "--seconds", "nan"], ["--seconds", "nan", "60"]),
        ([".", "--etcd", "missing"], ["--etcd", "missing"]),
    ],
)
def test_bad_arguments_are_refused(bench, arguments, parts):
    code, output, errors = bench.run(*arguments)
    assert (code, output) == (2, "")
    assert mentions(errors, *parts)
