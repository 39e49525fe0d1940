"""Causes slow calls on real members, and checks that the verdict names each cause until it is gone."""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress

import psutil
import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from tests.rig.background import Background
from tests.rig.cgroups import cpu_cgroup
from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.health import overview
from zetcd.health.verdict import Severity, codes
from zetcd.messages.browse import OverviewRequest, OverviewResponse
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


class Callers(Background):
    """Repeats a call in each thread."""

    def __init__(self, node, call, threads=1, pause_seconds=0.0):
        super().__init__(threads)
        self._node, self._call, self._pause_seconds = node, call, pause_seconds

    def work(self, _number):
        with Client(self._node.endpoint, timeout=30.0) as client:
            while self.continues(self._pause_seconds):
                with suppress(ZetcdError):
                    self._call(client)


def findings(node):
    status = node.status()
    return {each.code: each for each in status.verdict.findings} if status else None


def assert_named(cluster, cause, code, is_excused=bool):
    """Assert that the note appears while a client writes during ``cause``, and that it goes afterwards."""
    node = cluster.nodes[0]
    with Callers(node, lambda client: client.put(b"k", b"v"), pause_seconds=0.02) as writer:

        def pause():
            writer.continues(1.0)

        def is_gone(found):
            # A machine that is busy with other tests may really be short of cores.
            return found is not None and (code not in found or is_excused())

        with cause:
            found = wait_until(lambda: (findings(node) or {}).get(code), code, pause=pause)
        assert found.severity is Severity.NOTE
        wait_until(lambda: is_gone(findings(node)), "the note goes", pause=pause)
    return found


def is_machine_busy():
    return psutil.cpu_percent(1.0) > 95


def puts(prefix, count):
    return TxnRequest(success=tuple(PutRequest(b"%s/%d" % (prefix, n), b"v") for n in range(count)))


@pytest.fixture
def group():
    with ExitStack() as stack:
        try:
            made = stack.enter_context(cpu_cgroup())
        except OSError:
            pytest.skip("this system delegates no CPU cgroup")
        yield made


def move(cluster, group):
    for node in cluster.nodes:
        for process in node.processes():
            group.add(process.pid)


def test_the_verdict_names_slow_disks_on_a_majority(tmp_path):
    delay = tmp_path / "delay"

    @contextmanager
    def cause():
        delay.write_text("400")
        yield
        delay.unlink()

    slow = f'[wal]\ntest-fdatasync-delay-file = "{delay}"\n'
    with Cluster(tmp_path, extra_of={1: slow, 2: slow}) as cluster:
        found = assert_named(cluster, cause(), codes.CALLS_SLOW_DISK)
        assert set(found.members) == {f"{each.member_id():x}" for each in cluster.nodes[1:]}


def test_the_verdict_names_a_slow_link(tmp_path):
    proxies = Proxies()

    @contextmanager
    def cause():
        for link in proxies.around("node0"):
            link.delay = 0.08
        yield
        proxies.mend()

    with launched(tmp_path, [proxies]) as cluster:
        node = cluster.nodes[0]
        # The members must have seen the link at its best.
        with Client(node.endpoint) as client:
            wait_until(lambda: overview_of(client).points, "a period has ended")
        found = assert_named(cluster, cause(), codes.CALLS_SLOW_NETWORK)
        assert f"{node.member_id():x}" in found.members


def test_the_verdict_names_busy_neighbors(group, tmp_path):
    @contextmanager
    def cause():
        # In one cgroup, the neighbors take their time from the members rather than from other tests.
        spin = "import time\nend = time.monotonic() + 90\nwhile time.monotonic() < end: pass"
        with ExitStack() as stack:
            for _ in range(30):
                spinner = stack.enter_context(subprocess.Popen([sys.executable, "-Sc", spin]))
                stack.callback(spinner.kill)
                group.add(spinner.pid)
            yield

    with Cluster(tmp_path) as cluster:
        move(cluster, group)
        assert_named(cluster, cause(), codes.CALLS_SLOW_CORES, is_machine_busy)


def test_the_verdict_names_a_cpu_quota(group, tmp_path):
    @contextmanager
    def cause():
        group.limit_cpu(0.03)
        try:
            yield
        finally:
            group.limit_cpu(None)

    with Cluster(tmp_path, size=1) as cluster:
        move(cluster, group)
        assert_named(cluster, cause(), codes.CALLS_SLOW_THROTTLED)


def test_the_verdict_names_a_flood_of_writes(tmp_path):
    request = puts(b"flood", 128)
    with Cluster(tmp_path) as cluster:
        flood = Callers(cluster.nodes[1], lambda client: client.call(request, TxnResponse), 64)
        assert_named(cluster, flood, codes.CALLS_SLOW_WRITES)


def test_the_verdict_names_a_client_that_lists_everything(tmp_path):
    with Cluster(tmp_path, size=1) as cluster:
        with client_of(cluster) as client:
            for number in range(400):
                client.call(puts(b"%d" % number, 128), TxnResponse)
        lists = Callers(cluster.nodes[0], lambda client: client.get_prefix(b""))
        assert_named(cluster, lists, codes.CALLS_SLOW_READS)


def overview_of(client):
    return overview.from_json(client.call(OverviewRequest(), OverviewResponse).overview)


def test_the_overview_times_calls_and_the_verdict_compares_settings(tmp_path):
    slow = "[wal]\ntest-fdatasync-delay-ms = 100\n"
    limits = {0: f'quota-backend-bytes = "1GiB"\n{slow}', 1: slow}
    with Cluster(tmp_path, size=2, extra_of=limits) as cluster:
        first, second = cluster.nodes
        second.config_path.write_text("max-txn-ops = 64\n" + second.config_path.read_text())
        with Client(first.endpoint, timeout=30.0) as client:

            def measured():
                client.put(b"k", b"v")
                client.get(b"k")
                latency = overview_of(client).details[0].latency
                return latency and latency.write_p99_ms and latency.read_p99_ms and latency

            latency = wait_until(measured, "the calls are timed")
        assert latency.write_p99_ms >= 90
        assert latency.disk_ms >= 100
        differ = wait_until(lambda: findings(second).get(codes.SETTINGS_DIFFER), "the difference")
        assert '"1GiB" on node0' in differ.text
        changed = wait_until(lambda: findings(first).get(codes.CONFIGURATION_CHANGED), "the change")
        assert changed.members == (f"{second.member_id():x}",)
