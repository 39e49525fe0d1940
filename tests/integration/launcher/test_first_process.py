"""Runs the images' commands as a container does: as the first process, with a network of their own."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.environment import build_variables
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.launcher.members import READY, Member
from zetcd.commands.etcd_image import IMAGE_VARIABLE
from zetcd.runtime.files.stamps import MemberDirectories, stamp_new

ROOT = Path(__file__).parents[3]
_CONTAINER = [
    *("unshare", "--net", "--pid", "--kill-child", "--mount-proc"),
    *("sh", "-ec", 'PATH=$PATH:/usr/sbin; ip link set lo up; exec "$@"', "sh"),
]

pytestmark = pytest.mark.integration


@pytest.fixture(autouse=True)
def _require_namespaces():
    if subprocess.run([*_CONTAINER, "true"], capture_output=True, check=False).returncode:
        pytest.skip("the test needs root, unshare and ip")


def _start_etcd(directory, variables, prefix=()):
    """Start the command of the image's script ``etcd``, with ``prefix`` just before Python."""
    script = (ROOT / "deploy/image/etcd").read_text()
    ((launcher, module),) = re.findall(r"exec (.*)/opt/zetcd/bin/python -P -m (\S+)", script)
    # With a stamp, the directory counts as used, so this machine's mounts do not matter.
    data = directory / "data"
    (data / "wal").mkdir(parents=True)
    stamp_new(MemberDirectories(data, data / "wal"), "first started")
    command = [*_CONTAINER, *launcher.split(), *prefix]
    return Member(directory, ["--data-dir=data"], variables, command, [module])


#: A command prefix that sends SIGTERM before the command has started.
_TERMINATED = [
    sys.executable,
    "-c",
    "import os, sys; os.kill(os.getpid(), 15); os.execv(sys.argv[1], sys.argv[1:])",
]


def test_etcd_stops_for_a_sigterm_that_precedes_python(tmp_path):
    with _start_etcd(tmp_path, {}, _TERMINATED) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 0


@pytest.mark.parametrize("command", ["etcd", "supervise"])
def test_zetcd_stops_for_a_sigterm_that_precedes_python(tmp_path, command):
    entrypoint = re.search(r"ENTRYPOINT (.*)", (ROOT / "deploy/Containerfile").read_text())[1]
    *launcher, program = json.loads(entrypoint)
    prefix = [*_CONTAINER, *launcher, *_TERMINATED]
    with Member(tmp_path, [command], prefix=prefix, program=[program]) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 128 + signal.SIGTERM


def test_etcd_stops_for_a_sigterm_just_after_the_password_is_set(tmp_path):
    # Python runs this module as it starts. Only the second process lacks the password.
    (tmp_path / "sitecustomize.py").write_text(
        "import os\nif 'ETCD_ROOT_PASSWORD' not in os.environ: os.kill(os.getpid(), 15)"
    )
    with _start_etcd(
        tmp_path, {"ETCD_ROOT_PASSWORD": "word"} | build_variables(tmp_path)
    ) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 0
        assert "authentication is enabled" in member.messages()


def test_a_first_start_refuses_a_cluster_that_the_file_would_override(tmp_path):
    (tmp_path / "etcd.yaml").write_text("name: a\ndata-dir: data\n")
    variables = {
        "ALLOW_NONE_AUTHENTICATION": "yes",
        "ETCD_CONFIG_FILE": "etcd.yaml",
        "ETCD_INITIAL_CLUSTER": "a=http://localhost:2380,b=http://localhost:2390",
    }
    with _start_etcd(tmp_path, variables) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 1
        assert "ETCD_INITIAL_CLUSTER" in member.lines()[-1]["error"]


def test_the_troubleshooting_commands_find_the_member(tmp_path):
    section = (ROOT / "docs/compose.md").read_text().partition("## Troubleshooting")[2]
    first_steps = re.findall(r"(?m)^docker compose exec etcd (.*)", section)
    assert first_steps
    path = f"{Path(sys.executable).parent}:{os.defpath}"
    variables = build_variables() | {IMAGE_VARIABLE: "1", "PATH": path}
    with _start_etcd(tmp_path, variables) as member:
        member.wait_for(READY)
        first = member.processes()[1]
        inside = ["nsenter", f"--target={first.pid}", "--net", "--pid", "--mount"]

        def names_member(command, code):
            words = [*inside, *shlex.split(command)]
            done = subprocess.run(words, env=variables, stdout=subprocess.PIPE, check=False)
            return done.returncode == code and b"default" in done.stdout

        # A cluster that has a quorum needs no survivor.
        for command, code in (dict.fromkeys(first_steps, 0) | {"zetcd survivor": 1}).items():
            wait_until(partial(names_member, command, code), f"{command} names the member")
        first.terminate()
        assert member.process.wait(PATIENCE_SECONDS) == 0
