"""Checks that Debian's Patroni keeps PostgreSQL primary while the member that it uses stalls or is repaired."""

import contextlib
import subprocess

import pytest

from tests.integration.cluster import Cluster, assert_refuses_reads, wait_until
from tests.integration.etcd_api.patroni import LEADS, NEEDS_PATRONI, running_patroni
from tests.integration.signals import stopped
from tests.integration.stores import store_home
from zetcd.client import Client
from zetcd.errors import ZetcdError

pytestmark = [
    pytest.mark.integration,
    pytest.mark.clients,
    pytest.mark.built,
    pytest.mark.timeout(600),
]

_PATIENT = "[supervisor]\nsilent-seconds-max = 600.0\n"


def hosts_of(cluster):
    return [f"127.0.0.1:{each.client_port}" for each in cluster.nodes]


@contextlib.contextmanager
def stall(cluster, node):
    with stopped(node.actor("apply-0").pid), Client(cluster.endpoints_from(node)[1:]) as client:
        client.put(b"missed", b"")
        wait_until(lambda: "sending clients to other members" in node.log(), "it steps aside")
        yield


@contextlib.contextmanager
def unable_to_kill(pid):
    """Block a process when it sends a signal. SIGSTOP would not do, because the supervisor resumes its spawner."""
    command = ["strace", f"-p{pid}", "-etrace=kill", "-einject=kill:delay_enter=300s"]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as strace:
        try:
            assert b"attached" in strace.stderr.readline()
            yield
        finally:
            strace.kill()


def fails_to_read(client):
    try:
        client.get(b"k", timeout=2.0)
    except ZetcdError:
        return True
    return False


@contextlib.contextmanager
def repair(_cluster, node):
    """Remove the store. Holding up the process that restarts the actors prolongs the repair."""
    spawner = next(each for each in node.processes() if "spawner" in " ".join(each.cmdline()))
    with unable_to_kill(spawner.pid), Client(node.endpoint) as client:
        (store_home(node.config) / "data.mdb").unlink()
        # The supervisor logs the damage just before the gateways learn of it.
        wait_until(
            lambda: "damage found" in node.log() and fails_to_read(client), "it finds the damage"
        )
        assert_refuses_reads(client, "repair")
        yield


@NEEDS_PATRONI
@pytest.mark.parametrize("fault", [stall, repair])
def test_postgresql_stays_primary(tmp_path, fault):
    log = tmp_path / "patroni.log"
    with (
        Cluster(tmp_path, extra=_PATIENT) as cluster,
        running_patroni(hosts_of(cluster), log, {"loop_wait": 5}),
    ):
        url = log.read_text().rpartition("Selected new etcd server ")[2].split()[0]
        node = next(each for each in cluster.nodes if url.endswith(f":{each.client_port}"))
        if cluster.leader() is node:
            cluster.move_leader(cluster.followers()[0])
        with fault(cluster, node):
            # Eight cycles of five seconds outlast Patroni's lease.
            goal = log.read_text().count(LEADS) + 8
            wait_until(lambda: log.read_text().count(LEADS) >= goal, "Patroni keeps its lock", 120)
        assert "demot" not in log.read_text().lower()
        assert fault is stall or "Connection aborted" in log.read_text()
