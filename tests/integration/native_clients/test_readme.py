"""Runs the README's launch command and configuration on free ports, and its client examples against that member."""

import os
import re
import signal
import sys
from pathlib import Path

import pytest

from bench.systems.member import MemberProcess
from tests.bounded import run_bounded
from tests.environment import build_variables
from tests.ports import free_ports
from tests.waiting import PATIENCE_SECONDS

ROOT = Path(__file__).parents[3]
README = (ROOT / "README.md").read_text()

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", README, re.MULTILINE | re.DOTALL)


def variables():
    return build_variables() | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}


def run(command, folder):
    code, output = run_bounded(command, folder, 2 * PATIENCE_SECONDS, variables())
    assert code == 0, output
    return output.splitlines()


@pytest.fixture
def ports(tmp_path):
    """Start the README's member, and return its ports for etcd's API and for ZeroMQ."""
    etcd, native, peer = free_ports(3)
    launch = re.findall(r"`(zetcd supervise \S+)`", README)[0].split()
    config = blocks("toml")[0].replace(':2379"', f':{etcd}"')
    config += f'listen-native-client-urls = ["tcp://127.0.0.1:{native}"]\n'
    (tmp_path / launch[-1]).write_text(f'{config}listen-peer-urls = ["tcp://127.0.0.1:{peer}"]\n')
    with MemberProcess(launch, directory=tmp_path, environment=os.environ | variables()) as member:
        try:
            for url in (f"tcp://127.0.0.1:{native}", f"http://127.0.0.1:{etcd}"):
                wait = f"zetcdctl --endpoints {url} status --wait {PATIENCE_SECONDS:g}s"
                # A busy disk may cause a warning, which has the exit code 20.
                run(["sh", "-c", f"{wait} || [ $? = 20 ]"], tmp_path)
            yield etcd, native
        finally:
            member.end(signal.SIGTERM, PATIENCE_SECONDS)


def test_the_shell_example_reads_what_it_wrote(ports, tmp_path):
    script = blocks("sh")[1].replace(".venv/bin/", "").replace(":2380", f":{ports[0]}")
    script = script.replace(" status", f" --endpoints 127.0.0.1:{ports[1]} status")
    assert run(["sh", "-ec", script], tmp_path)[:3] == ["OK", "greeting", "hello"]


@pytest.mark.parametrize("language", ["typescript"])
@pytest.mark.usefixtures("command")
def test_the_client_example_reads_what_it_wrote(language, ports, tmp_path):
    (tmp_path / "node_modules").mkdir()
    (tmp_path / "node_modules/zetcd").symlink_to(ROOT / "clients" / language)
    (tmp_path / "hello.mjs").write_text(blocks("ts")[0].replace(":2382", f":{ports[1]}"))
    assert "hello" in run(["node", "hello.mjs"], tmp_path)
