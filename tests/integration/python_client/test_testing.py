"""Checks that `zetcd.testing` works in an application's tests and cleans up after itself."""

import psutil
import pytest

from tests.integration.cluster import has_ended, wait_until
from tests.integration.python_client.programs import running
from zetcd.errors import InvalidArgument
from zetcd.runtime.lmdb.memory_directory import default_bases, memory_directories
from zetcd.testing import Cluster, ClusterError

pytestmark = pytest.mark.integration

KILLED_TEST = """
import signal
from zetcd.testing import Cluster

with Cluster() as cluster:
    cluster.pause(cluster.leader())
    print("ready", flush=True)
    signal.pause()
"""

APPLICATION_TESTS = """
import pytest

def test_one_member(zetcd_client):
    assert zetcd_client.put("k").header.revision == 2

@pytest.mark.parametrize("zetcd_cluster", [3], indirect=True)
def test_failover(zetcd_cluster, zetcd_client):
    killed = zetcd_cluster.kill_leader()
    assert zetcd_cluster.leader() != killed
    assert zetcd_client.get("k").count == 0
"""


def test_a_killed_test_process_leaves_nothing_behind(tmp_path_factory):
    directory = tmp_path_factory.mktemp("t")
    with running("-c", KILLED_TEST, TMPDIR=str(directory)) as test:
        assert test.stdout.readline() == "ready\n"
        processes = psutil.Process(test.pid).children(recursive=True)
        stores = [
            memory
            for memory, disk in memory_directories(default_bases())
            if disk.is_relative_to(directory)
        ]
        assert any(directory.iterdir())
    wait_until(lambda: all(map(has_ended, processes)), "all processes have ended")
    assert not list(directory.iterdir())
    assert not any(each.exists() for each in stores)


def test_the_fixtures_work_under_xdist(tmp_path):
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["zetcd.testing.fixtures"]\n')
    (tmp_path / "pytest.ini").write_text("[pytest]\nfilterwarnings = error\n")
    (tmp_path / "test_application.py").write_text(APPLICATION_TESTS)
    with running(
        "-m", "pytest", "-n2", f"--basetemp={tmp_path}/temporary", tmp_path, PYTEST_ADDOPTS=""
    ) as tests:
        assert "2 passed" in tests.communicate()[0]
        assert tests.returncode == 0


def test_mistakes_are_refused_at_once(zetcd_cluster):
    with pytest.raises(InvalidArgument, match="members is 2"):
        Cluster(2)
    with pytest.raises(ClusterError, match="not running"):
        Cluster().client()
    with pytest.raises(InvalidArgument, match="member is 0"):
        zetcd_cluster.kill(0)
    zetcd_cluster.kill_leader()
    with pytest.raises(ClusterError, match="no leader"):
        zetcd_cluster.leader()
