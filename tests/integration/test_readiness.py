"""Checks that a joining member reports readiness only when it can serve every kind of client request."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.joining import new_node, write_joining_config
from tests.integration.monitoring import metrics
from tests.integration.zetcdctl import Control
from zetcd.client import Client
from zetcd.errors import NotSupportedForLearner

pytestmark = pytest.mark.integration

#: Well below the timeout for a write that no member has accepted.
_AT_ONCE_SECONDS = 3.0


@pytest.fixture
def one(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path, 1) as cluster:
        yield cluster


def start_joining(cluster: Cluster, node: Node, *, is_learner: bool) -> int:
    """Add and start ``node``, and return its id as soon as it reports that it is ready."""
    with Client(cluster.nodes[0].endpoint, timeout=10.0) as client:
        added = client.member_add((node.peer_url,), is_learner=is_learner)
    write_joining_config(node, added.members)
    cluster.nodes.append(node)
    node.start()
    wait_until(lambda: '"event": "ready"' in node.log(), f"{node.name} says that it is ready")
    return added.member.id


def test_a_learner_that_is_ready_knows_its_place_and_can_be_promoted(one: Cluster) -> None:
    founder, learner = one.nodes[0], new_node(one, "node1")
    with Client(founder.endpoint, timeout=10.0) as client:
        for number in range(50):
            client.put(b"k%d" % number, b"v")
        member_id = start_joining(one, learner, is_learner=True)
        client.member_promote(member_id)
    promoted = "\netcd_server_learner_promote_successes 1\n"
    wait_until(lambda: promoted in metrics(founder), "metrics say so")
    log = learner.log()
    assert log.index("published local member") < log.index('"event": "ready"')


def test_a_learner_that_is_ready_refuses_what_only_voters_do(one: Cluster) -> None:
    learner = new_node(one, "node1")
    start_joining(one, learner, is_learner=True)
    with Client(learner.endpoint, timeout=_AT_ONCE_SECONDS) as client:
        with pytest.raises(NotSupportedForLearner):
            client.put(b"k", b"v")
        with pytest.raises(NotSupportedForLearner):
            client.get(b"k")
    wait_until(lambda: "\netcd_server_is_learner 1\n" in metrics(learner), "metrics say so", 3.0)


def test_clients_leave_a_learner_that_is_their_first_endpoint(one: Cluster) -> None:
    start_joining(one, new_node(one, "node1"), is_learner=True)
    native = [each.endpoint for each in reversed(one.nodes)]
    web = [f"http://127.0.0.1:{each.client_port}" for each in reversed(one.nodes)]
    with Client(web, timeout=10.0) as client:
        client.put(b"k", b"v")
    for endpoints in (native, web):
        with Client(endpoints, timeout=10.0) as client:
            assert next(client.watch(b"k", start_revision=1).events()).kv.value == b"v"
    with Client(native, timeout=10.0) as client:
        client.user_add("root", "secret")
        client.user_grant_role("root", "root")
        client.auth_enable()
    assert "transferred" in Control(native)("--user=root:secret", "move-leader", "node0")


def test_a_voter_that_is_ready_takes_writes(one: Cluster) -> None:
    voter = new_node(one, "node1")
    start_joining(one, voter, is_learner=False)
    with Client(voter.endpoint, timeout=_AT_ONCE_SECONDS) as client:
        client.put(b"k", b"v")
        assert client.get(b"k").kvs[0].value == b"v"


def test_a_node_that_knows_only_one_member_joins(one: Cluster) -> None:
    founder, node = one.nodes[0], new_node(one, "node1")
    with Client(founder.endpoint, timeout=10.0) as client:
        client.put(b"k", b"v")
        client.member_add((node.peer_url,))
    node.write_config(extra=f'join = ["{founder.peer_url}"]')
    one.nodes.append(node)
    node.start_serving()
    with Client(node.endpoint, timeout=10.0) as client:
        assert client.get(b"k").kvs[0].value == b"v"
