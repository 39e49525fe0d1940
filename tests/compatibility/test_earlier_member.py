"""Tests that a member running an earlier release is never sent log entries that it cannot apply."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import RELEASES, REVISION
from tests.compatibility.restarts import restart, upgrade
from tests.integration.cluster import Cluster, Node, assert_same_history, wait_until
from tests.integration.stores import store_to_open
from zetcd.client import Client
from zetcd.core.apply.tables import Capabilities, load_capabilities
from zetcd.errors import NotCapable
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse
from zetcd.runtime.lmdb.backend import LmdbBackend


def stored_version(node: Node, other: Node) -> int:
    """Return the log version that ``node`` has recorded in its store for ``other``."""
    store = LmdbBackend(
        store_to_open(node.config), map_bytes=node.config.map_bytes(), readonly=True
    )
    with closing(store), store.read() as transaction:
        return (
            load_capabilities(transaction).get(other.config.member_id(), Capabilities()).log_version
        )


def refusal_of(client: Client) -> str:
    """Attempt a put with a TTL, and return the error message, or an empty string if it is accepted."""
    try:
        client.put(b"brief", b"1", ttl=60)
    except NotCapable as error:
        return str(error)
    return ""


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_time_to_live_is_refused_until_the_last_member_is_upgraded(tmp_path: Path) -> None:
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    cluster = Cluster(tmp_path)
    environment = released.environment_of("0.1.0")
    for node in cluster.nodes:
        node.environment = environment
    earlier, *upgraded = cluster.nodes
    with cluster:
        for today in upgraded:
            upgrade(today)
        with Client(earlier.endpoint) as client:
            with pytest.raises(NotCapable, match="a version that does not support this request"):
                client.put(b"brief", b"1", ttl=60)
            client.put(b"ordinary", b"1")
        with Client(today.endpoint) as client:

            def refusal() -> str:
                with pytest.raises(NotCapable) as caught:
                    client.put(b"brief", b"1", ttl=60)
                return str(caught.value)

            # Upgraded members announce their new version shortly after they start serving.
            wait_until(lambda: f"upgrade {earlier.name} first;" in refusal(), "one is left")
            assert client.leases().leases == ()
            assert_same_history(cluster)

            upgrade(earlier)

            def is_taken() -> bool:
                try:
                    client.put(b"brief", b"1", ttl=60)
                except NotCapable:
                    return False
                return True

            wait_until(is_taken, "the upgraded member is known as such")
            assert client.get(b"brief").kvs[0].lease in client.leases().leases
        assert_same_history(cluster)


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_time_to_live_is_refused_again_after_a_roll_back(tmp_path: Path) -> None:
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    cluster = Cluster(tmp_path)
    environment = released.environment_of("0.1.0")
    back, today, last = cluster.nodes
    back.environment = today.environment = last.environment = environment
    with cluster:
        upgrade(today)
        upgrade(back)
        wait_until(lambda: stored_version(today, back) > 0, "the upgrade is published")
        assert last.stop() == 0
        restart(back, environment)
        # This write needs the rolled-back member for a quorum, which ensures that a message from it has been received.
        with Client(today.endpoint, timeout=30.0) as client:
            client.put(b"ordinary", b"1")
            assert back.name in refusal_of(client)
        wait_until(lambda: stored_version(today, back) == 0, "the version outlives a restart")
        assert_same_history(cluster)


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_what_0_2_can_do_works_beside_it(tmp_path: Path) -> None:
    if not released.is_in_history(RELEASES["0.2.0"]):
        pytest.skip("0.2.0 is not in this clone's history")
    cluster = Cluster(tmp_path, 2)
    earlier, today = cluster.nodes
    earlier.environment = released.environment_of("0.2.0")
    with cluster:
        for node in (today, earlier):
            with Client(node.endpoint, timeout=30.0) as client:
                wait_until(lambda: not refusal_of(client), "both members have published")
                client.user_add(node.name, "password")
                limit = Limit(node.name, keys=1, write_rate=1_000)
                client.call(LimitSetRequest(limit), LimitSetResponse)
        assert_same_history(cluster)
