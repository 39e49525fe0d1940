"""Tests a file system on which fstat fails after an open file is renamed or removed, as in Docker for Windows."""

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.environment import build_variables
from tests.integration.cluster import Cluster, client_of, wait_until
from zetcd.runtime.files.durable import OSFileSystem

pytestmark = pytest.mark.integration

_SETTINGS = """snapshot-count = 5
snapshot-catchup-entries = 1
[snapshot]
log-bytes-min = 0
[wal]
segment-bytes = 3145728
[apply]
store-location = "disk"
"""
_STAT_RENAMED = """
import os, sys
file = open(sys.argv[1], "w")
os.rename(file.name, file.name + ".old")
os.fstat(file.fileno())
"""
_MEASURE_REPLACED_STORE = """
import pathlib, sys
from zetcd.runtime.lmdb.backend import LmdbBackend
directory = pathlib.Path(sys.argv[1])
store = LmdbBackend(directory, map_bytes=1 << 24)
before = store.size()
directory.rename(directory.with_suffix(".old"))
assert store.size() == before
"""


def run_python(program, path, variables):
    command, environment = [sys.executable, "-c", program, path], os.environ | build_variables()
    return subprocess.run(command, env=environment | variables, check=False).returncode


@pytest.fixture
def mount_variables(tmp_path):
    source, library = Path(__file__).with_name("windows_mount.c"), tmp_path / "mount.so"
    subprocess.run(["cc", "-std=gnu23", "-shared", "-fPIC", source, "-o", library], check=True)
    variables = {"LD_PRELOAD": str(library), "MOUNT_PATH": str(tmp_path)}
    if run_python(_STAT_RENAMED, tmp_path / "probe", variables) == 0:
        pytest.skip("this Python does not call the preloaded fstat")
    return variables


def test_a_member_serves_while_it_replaces_its_files(tmp_path, mount_variables):
    cluster = Cluster(tmp_path, 1, _SETTINGS)
    (node,) = cluster.nodes
    node.environment = node.environment | mount_variables
    with cluster, client_of(cluster) as client:
        node.wait_settled()
        actors, seen = node.actors(), set()

        def has_removed_files():
            client.put(b"key", os.urandom(200_000))
            seen.update(node.data_dir.glob("wal/*.wal"))
            seen.update(node.data_dir.glob("member/snap/*.checkpoint"))
            return {each.suffix for each in seen if not each.exists()} == {".wal", ".checkpoint"}

        wait_until(has_removed_files, "a segment and a checkpoint are removed")
        client.defragment()
        client.put(b"key", b"last")
        assert node.actors() == actors
        assert node.stop() == 0
        assert "No such file" not in node.log()


def test_a_replaced_store_still_reports_its_size(tmp_path, mount_variables):
    assert run_python(_MEASURE_REPLACED_STORE, tmp_path / "db", mount_variables) == 0


def test_the_error_of_an_open_file_names_its_path(tmp_path):
    path = tmp_path / "read-only"
    path.touch()
    with closing(OSFileSystem().open(str(path), is_read_only=True)) as file:
        with pytest.raises(OSError, match=path.name):
            file.pwrite(b"x", 0)
        with pytest.raises(OSError, match=path.name):
            file.preallocate(1)
