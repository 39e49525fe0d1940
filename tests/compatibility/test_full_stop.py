"""Tests the upgrade from an old release: its members are refused, and a full stop keeps all data."""

import pytest

from tests.compatibility import released
from tests.compatibility.directories import SETTINGS, contents_of, write_changes, write_sizes
from tests.integration.cluster import (
    PATIENCE_SECONDS,
    Cluster,
    assert_same_history,
    client_of,
    wait_until,
)
from tests.integration.joining import new_node, write_joining_config
from tests.unit.backup.archives import archive_of
from zetcd.backup import catalog
from zetcd.client import Client
from zetcd.errors import ExitCode, NotCapable

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(not released.is_in_history(), reason="the clone lacks the released commits"),
]
ADVICE = "stop all members, install"


def cluster_of(release, directory, size):
    cluster = Cluster(directory, size, SETTINGS)
    for node in cluster.nodes:
        node.environment = released.environment_of(release)
    return cluster


def finding_codes(node):
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        return {each.code for each in client.health().findings}


def refuses(node, peer):
    return any(f"member {peer.name} (" in e and ADVICE in e for e in node.log().splitlines())


@pytest.mark.parametrize("release", ["0.1.0", "0.3.0", "0.12.0"])
def test_a_rolling_upgrade_is_refused_and_a_full_stop_keeps_all_data(release, tmp_path):
    with cluster_of(release, tmp_path, 3) as cluster:
        first, *others = cluster.nodes
        with client_of(cluster) as client:
            write_sizes(client)
            write_changes(client, 7_000)

        assert first.stop() == 0
        first.environment = {}
        first.start()
        wait_until(lambda: any(refuses(first, each) for each in others), "an old peer is named")
        wait_until(lambda: "member-too-old" in finding_codes(first), "the verdict names the peers")
        with Client([each.endpoint for each in others], timeout=PATIENCE_SECONDS) as client:
            write_changes(client, 8_000)
            expected = contents_of(client)

        for node in cluster.nodes:
            assert node.stop() == 0
            node.environment = {}
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            wait_until(
                lambda node=node: "cluster agreed on its data formats" in node.log(),
                "the current formats are used",
            )
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                assert contents_of(client) == expected
        with client_of(cluster) as client:
            client.put(b"brief", b"", ttl=600)
            client.user_add("ann", "password")
        assert_same_history(cluster)


def test_a_new_member_does_not_join_old_ones(tmp_path):
    with cluster_of("0.12.0", tmp_path, 1) as cluster:
        joining = new_node(cluster, "joining")
        with client_of(cluster) as client:
            added = client.member_add([joining.peer_url], is_learner=True)
        write_joining_config(joining, added.members)
        cluster.nodes.append(joining)
        joining.start()
        assert joining.wait_exit(()) == ExitCode.JOIN
        assert refuses(joining, cluster.nodes[0])


def test_an_old_member_that_is_added_gets_no_entry_and_stops_when_it_is_removed(tmp_path):
    with Cluster(tmp_path, 1) as cluster, client_of(cluster) as client:
        joining = new_node(cluster, "joining")
        joining.environment = released.environment_of("0.12.0")
        added = client.member_add([joining.peer_url], is_learner=True)
        write_joining_config(joining, added.members)
        cluster.nodes.append(joining)
        joining.start()
        wait_until(lambda: ADVICE in cluster.nodes[0].log(), "it is kept out")
        assert f"({added.member.id:016x})" in cluster.nodes[0].log()
        assert dict(joining.actor("apply-0").facts).get("applied", "0") == "0"
        client.member_remove(added.member.id)
        assert joining.wait_exit(()) == ExitCode.REMOVED
        client.put(b"k", b"v")


def test_no_archive_is_guessed_for_a_member_that_does_not_tell_its_history(tmp_path):
    store = archive_of(tmp_path / "archive").store
    cluster = cluster_of("0.1.0", tmp_path, 1)
    with cluster, client_of(cluster) as client, pytest.raises(NotCapable):
        catalog.archive_of(client, store, "archive", None)
