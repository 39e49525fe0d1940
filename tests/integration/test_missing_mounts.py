"""Starts a member with and without the bind mount that holds its data, in mount namespaces of its own."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

from tests.integration.cluster import Cluster, wait_until
from tests.integration.lost_disks import keys, put
from zetcd.errors import ExitCode
from zetcd.runtime.files.served import record_path

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.getuid() != 0, reason="mounts need root"),
]


@pytest.fixture
def node(tmp_path):
    (only,) = Cluster(tmp_path / "nodes", size=1).nodes
    yield only
    only.close()


def mount(node, volume):
    """Let the next starts find ``volume``, which is on the configuration's disk, at the data directory."""
    for each in (volume, node.data_dir):
        each.mkdir(exist_ok=True)
    script = 'mount --bind "$0" "$1" && shift && exec "$@"'
    node.prefix = ["unshare", "--mount", "sh", "-c", script, str(volume), str(node.data_dir)]


def serve(node, key):
    """Run the member until it has recorded its place, and return its keys after a put."""
    record = record_path(node.config_path)
    point = f'"mount_point": "{node.data_dir}"'
    node.start_serving()
    put(node, key)
    wait_until(
        lambda: record.exists() and (point in record.read_text()) == bool(node.prefix),
        "the place is recorded",
    )
    found = keys(node)
    node.stop()
    return found


def refusal(node):
    command = [*node.prefix, *node.system.command(node.config_path)]
    done = subprocess.run(command, capture_output=True, check=False, timeout=60, text=True)
    assert done.returncode == ExitCode.JOIN, done.stderr
    return done.stdout + done.stderr


def follow_advice(said):
    subprocess.run(shlex.split(re.search("run: (.+?) ;", said)[1]), check=True)


def test_a_forgotten_bind_mount_gives_no_empty_store(node, tmp_path):
    mount(node, tmp_path / "volume")
    serve(node, b"a")
    node.prefix = ()
    said = refusal(node)
    assert "Mount it" in said
    assert not any(node.data_dir.iterdir())
    follow_advice(said)
    assert serve(node, b"b") == {b"b"}


@pytest.mark.parametrize("state", ["new", "existing"])
def test_old_data_below_the_mount_point_is_served_only_on_purpose(node, tmp_path, state):
    serve(node, b"old")
    node.config_path.write_text(f'initial-cluster-state = "{state}"{node.config_path.read_text()}')
    shutil.copytree(node.data_dir, tmp_path / "volume")
    mount(node, tmp_path / "volume")
    assert serve(node, b"new") == {b"old", b"new"}
    node.prefix = ()
    follow_advice(refusal(node))
    assert serve(node, b"last") == {b"old", b"last"}


def test_a_replaced_disk_starts_with_a_copy_and_blank_only_on_purpose(node, tmp_path):
    mount(node, tmp_path / "first")
    serve(node, b"a")
    shutil.copytree(tmp_path / "first", tmp_path / "copy")
    mount(node, tmp_path / "copy")
    assert serve(node, b"b") == {b"a", b"b"}
    mount(node, tmp_path / "blank")
    said = refusal(node)
    assert "mount it" not in said.lower()
    follow_advice(said)
    assert serve(node, b"c") == {b"c"}
