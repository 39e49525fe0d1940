"""Runs the example services of Python, Go and TypeScript together, through the failures of a real cluster."""

import contextlib
import signal
import subprocess
import sys
import time

import pytest

from protocol.conformance.matrix import CLIENTS
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of, wait_until
from tests.integration.replacement import HOST, PAUSE_SECONDS, Scene
from tests.integration.snapshot_files import zetcdutl
from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from zetcd.client import Client
from zetcd.errors import ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]
#: Longer than the TTL and an attempt to resign.
OUTAGE_SECONDS = 22
SOURCES = {
    "python": CLIENTS.parent / "examples/service.py",
    "go": CLIENTS / "go/examples/service/main.go",
    "typescript": CLIENTS / "typescript/examples/service.ts",
}


@pytest.fixture(scope="module")
def programs(build, tmp_path_factory):
    build("go")
    build("typescript")
    built = tmp_path_factory.mktemp("go") / "service"
    subprocess.run(["go", "build", "-o", built, SOURCES["go"]], cwd=CLIENTS / "go", check=True)
    return {
        "python": [sys.executable, SOURCES["python"]],
        "go": [built],
        "typescript": ["node", SOURCES["typescript"]],
    }


class Services(contextlib.ExitStack):
    """The three services. They append to one file, which therefore orders their steps."""

    def __init__(self, programs, endpoints, directory, connect=None):
        super().__init__()
        self._programs, self.endpoints, self._path = programs, endpoints, directory / "output"
        self._output = self.enter_context(self._path.open("a", buffering=1))
        self._connect = connect or (lambda: Client(endpoints.values()))
        self.processes = {}
        for name in programs:
            self.start(name)

    def start(self, name):
        command = [*self._programs[name], self.endpoints[name], name]
        self.processes[name] = self.enter_context(subprocess.Popen(command, stdout=self._output))
        self.callback(self.processes[name].kill)

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()
        print(name, "stopped leading", file=self._output)

    def terms(self):
        """Return the leaders and their tokens so far, and whether the last one still runs. None may overlap."""
        terms, leader = [], None
        for line in self._path.read_text().split("\n")[:-1]:
            name, verb, *rest = line.split()
            assert leader == (None if verb == "leads" else name), f"{leader} runs during {line!r}"
            if verb == "leads":
                assert all(token < int(rest[-1]) for _, token in terms)
                terms.append((name, int(rest[-1])))
            leader = None if verb == "stopped" else name
        return terms, leader

    def attempt(self, call):
        with contextlib.suppress(ZetcdError), self._connect() as client:
            return call(client)
        return None

    def settle(self, greeting):
        """Wait until all are registered and candidates, and one of them works with a new setting. Return its name."""

        def settled():
            assert all(each.poll() is None for each in self.processes.values())
            for prefix in ("services/", "scheduler/"):
                found = self.attempt(lambda client, prefix=prefix: client.get_prefix(prefix).kvs)
                if sorted(each.value.decode() for each in found or ()) != sorted(self.processes):
                    return None
            leader = self.terms()[1]
            return self._path.read_text().endswith(f"{leader} says {greeting}\n") and leader

        wait_until(lambda: self.attempt(lambda x: x.put("settings/greeting", greeting)), "a write")
        return wait_until(settled, f"the services settle at {greeting}")

    def await_successor(self, name):
        wait_until(lambda: self.terms()[1] not in (None, name), f"another leads after {name}")


def assert_no_candidate_queues_behind_itself(cluster, since):
    with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
        for revision in range(since, client.get("any").header.revision + 1):
            names = [each.value for each in client.get_prefix("scheduler/", revision=revision).kvs]
            assert len(names) == len(set(names))


def restore(cluster, file):
    # The members serve until their successors are ready, so the leader's lease outlasts the outage.
    for node in cluster.nodes:
        zetcdutl(
            "snapshot", "restore", file, "--name", node.name,
            "--data-dir", node.directory / "restored",
            "--initial-cluster", cluster.initial_cluster,
            "--initial-advertise-peer-urls", node.advertised_url,
        )  # fmt: skip
    cluster.kill_all()
    for node in cluster.nodes:
        node.wipe()
        (node.directory / "restored").rename(node.data_dir)
    cluster.start_missing()


@pytest.mark.parametrize("name", SOURCES)
def test_a_service_is_short(name):
    assert len(SOURCES[name].read_text().splitlines()) <= 60


def test_each_service_leads_in_turn_and_leaves_nothing_behind(programs, cluster, tmp_path):
    with Services(programs, dict.fromkeys(programs, *cluster.endpoints), tmp_path) as services:
        while services.processes:
            leader = services.processes.pop(services.settle(f"hello-{len(services.processes)}"))
            leader.send_signal(signal.SIGTERM)
            assert leader.wait(PATIENCE_SECONDS) == 0
        assert services.attempt(lambda client: len(client.leases().leases)) == 0
        assert services.terms()[1] is None


def test_the_services_outlast_kills_a_partition_and_a_restore(programs, tmp_path):
    proxies = Proxies()
    with launched(tmp_path, [proxies]) as cluster, contextlib.ExitStack() as stack:
        # Each service has one member, so that it cannot escape the partition.
        nodes = dict(zip(programs, cluster.nodes, strict=True))
        endpoints = {name: node.endpoint for name, node in nodes.items()}
        services = stack.enter_context(Services(programs, endpoints, tmp_path))
        for turn in range(3):
            leader = services.settle(f"kill-{turn}")
            services.kill(leader)
            nodes[leader].kill()
            nodes[leader].start_serving()
            services.await_successor(leader)
            services.start(leader)

        for turn in range(3):
            leader = services.settle(f"partition-{turn}")
            proxies.isolate(nodes[leader].name)
            services.await_successor(leader)
            proxies.mend()

        services.settle("outage")
        since = services.attempt(lambda client: client.get("any").header.revision)
        cluster.kill_all()
        time.sleep(OUTAGE_SECONDS)
        cluster.start_missing()
        services.settle("after-the-outage")
        assert_no_candidate_queues_behind_itself(cluster, since)

        for turn in range(3):
            services.settle(f"restore-{turn}")
            with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
                with (tmp_path / "copy.db").open("wb") as file:
                    client.save_snapshot(file.write)
                client.put("settings/greeting", "lost")
            restore(cluster, tmp_path / "copy.db")
            cluster.wait_serving()
        services.settle("the-end")
        assert {name for name, _ in services.terms()[0]} == set(programs)


def test_the_services_outlast_a_replacement_of_all_members_and_a_restore(programs, tmp_path):
    with contextlib.ExitStack() as stack:
        scene = Scene(stack, tmp_path, is_encrypted=True)
        cluster, founders = scene.cluster, list(scene.cluster.nodes)
        # The files of `zetcd grant`, from whose URLs clients derive the native ones.
        urls = ",".join(f"https://{HOST}:{each.native_port - 3}" for each in founders)
        (tmp_path / "client.env").write_text(f"ETCDCTL_ENDPOINTS={urls}\n")
        (tmp_path / "members.pub").write_text((tmp_path / "member.pub").read_text())
        (tmp_path / "owner").write_text("root\n")
        (tmp_path / "password").write_text("secret")
        arguments = dict.fromkeys(programs, tmp_path)
        services = stack.enter_context(Services(programs, arguments, tmp_path, scene.client))

        def state():
            keys = scene.insist(lambda x: x.range("scheduler/", "services0")).kvs
            return keys, services.terms()

        services.settle("founders")
        before = state()
        for old in founders:
            scene.add()
            if old is founders[-1]:
                time.sleep(PAUSE_SECONDS)
            scene.remove(old)
        time.sleep(OUTAGE_SECONDS)
        services.settle("replaced")
        assert state() == before, "no lease was lost"

        with scene.client() as client, (tmp_path / "copy.db").open("wb") as file:
            client.save_snapshot(file.write)
            old_id = client._members.cluster_id
        for node in cluster.nodes:
            node.write_config(cluster.initial_cluster)
        restore(cluster, tmp_path / "copy.db")
        services.settle("restored")
        assert scene.insist(lambda x: x.get("any") and x._members.cluster_id) != old_id


def test_the_services_start_while_a_restore_hides_keys(programs, tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        with client_of(cluster) as client, (tmp_path / "copy.db").open("wb") as file:
            lease = client.lease_grant(OUTAGE_SECONDS).id
            for key in ("settings/leased", f"scheduler/{lease:x}", "services/python"):
                client.put(key, "former", lease=lease)
            client.save_snapshot(file.write)
        restore(cluster, tmp_path / "copy.db")
        cluster.wait_serving()
        with Services(programs, dict.fromkeys(programs, *cluster.endpoints), tmp_path) as services:
            services.settle("started")
