"""Members whose digests differ are found within a check interval."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, client_of, wait_until
from zetcd.apply.running_digest import RunningDigest
from zetcd.client import Client
from zetcd.errors import Corrupt
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.mvcc.state import load_state
from zetcd.runtime.lmdb.backend import LmdbBackend

pytestmark = pytest.mark.integration


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path, extra='corrupt-check-time = "1s"') as cluster:
        with client_of(cluster) as client:
            for number in range(50):
                client.put(b"key%d" % number, b"value%d" % number)
        yield cluster


def checks(node: Node, what: str) -> int:
    """Return how many comparisons a node has led that ended in a way."""
    return int(node.actor("snapshot-0").facts.get(f"checks_{what}", "0"))


def wait_passed(cluster: Cluster) -> None:
    """Return once whoever leads has seen another comparison of all members pass."""
    before = {node.name: checks(node, "passed") for node in cluster.nodes}
    wait_until(
        lambda: any(checks(node, "passed") > before[node.name] for node in cluster.nodes),
        "a comparison passes",
    )


def zetcdctl(node: Node, *arguments: str) -> str:
    command = [sys.executable, "-m", "zetcd.ctl.main", f"--endpoints={node.endpoint}", *arguments]
    done = subprocess.run(command, capture_output=True, check=True, timeout=60, text=True)
    return done.stdout


def alarms(node: Node) -> tuple[AlarmMember, ...]:
    with Client(node.endpoint, timeout=10.0) as client:
        return client.alarm_list().alarms


def assert_refuses_writes(node: Node) -> None:
    """Assert that writes are refused with etcd's text, and reads are not."""
    with Client(node.endpoint, timeout=10.0) as client:
        with pytest.raises(Corrupt, match="etcdserver: corrupt cluster"):
            client.put(b"a", b"1")
        assert client.get(b"key1").kvs[0].value == b"value1"


def start_with_other_digests(nodes: list[Node]) -> None:
    """Restart members as if each had executed the log in another way."""
    for node in nodes:
        assert node.stop() == 0
    for number, node in enumerate(nodes, start=1):
        backend = LmdbBackend(Path(node.config.store_dir()), map_bytes=node.config.map_bytes())
        with closing(backend), backend.write() as transaction:
            state = load_state(transaction)
            digest = RunningDigest(transaction, state.consistent_index)
            digest.effects.total = number
            digest.end_entry(state.consistent_index, state.current_revision)
            digest.save(transaction)
    for node in nodes:
        node.start()


def test_without_a_majority_the_alarm_stops_writes(cluster: Cluster) -> None:
    wait_passed(cluster)
    start_with_other_digests(cluster.followers())
    alarm = AlarmMember(0, AlarmType.CORRUPT)
    text = "alarm:CORRUPT "
    wait_until(lambda: alarm in alarms(cluster.leader()), "the alarm is on")
    for node in cluster.nodes:
        assert alarms(node) == (alarm,)
        assert_refuses_writes(node)
        with Client(node.endpoint, timeout=10.0) as client:
            assert client.status().errors == (text,)
    assert zetcdctl(cluster.leader(), "alarm", "list") == text + "\n"
    # The stores are equal, as the digest shows that begins now.
    assert zetcdctl(cluster.leader(), "alarm", "disarm") == text + "\n"
    with client_of(cluster) as client:
        client.put(b"a", b"2")
        wait_passed(cluster)
        wait_until(lambda: client.health().compared_at, "the verdict says when")
    assert alarms(cluster.leader()) == ()


def test_a_comparison_without_a_member_is_not_passed(cluster: Cluster) -> None:
    away = cluster.followers()[0]
    away.kill()
    leader = cluster.leader()
    failed = checks(leader, "failed")
    wait_until(lambda: checks(leader, "failed") > failed, "a comparison fails", seconds=60)
    facts = leader.actor("snapshot-0").facts
    assert f"{away.config.member_id():016x}: it did not answer" in facts["checks_last"]
    assert alarms(leader) == ()
    away.start_serving()
    wait_passed(cluster)


def test_a_member_that_differs_is_repaired_while_the_others_write(cluster: Cluster) -> None:
    wait_passed(cluster)
    leader = cluster.leader()
    start_with_other_digests(cluster.followers()[:1])
    wait_until(lambda: checks(leader, "different"), "the difference is found")
    with Client(leader.endpoint, timeout=10.0) as client:
        client.put(b"a", b"1")
    wait_passed(cluster)
    assert alarms(leader) == ()
