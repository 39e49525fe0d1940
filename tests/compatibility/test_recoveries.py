"""Checks what clients see after each kind of recovery, also if members then run the previous release."""

from __future__ import annotations

import time
from contextlib import closing
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.compatibility.restarts import restart
from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from tests.integration.kubeadm_backup import copy_over, roll_back
from tests.integration.standby.scene import Standby, Zetcd
from zetcd.client import Client
from zetcd.commands.zetcdutl.main import run
from zetcd.common.revisions import DEFAULT_BUMP, clock_floor
from zetcd.errors import Compacted, LeaseNotFound
from zetcd.standby.promotion import promote

pytestmark = pytest.mark.integration
LEASE = 7


def save(client: Client, file: Path) -> Path:
    with file.open("wb") as written:
        client.save_snapshot(written.write)
    return file


def restore(cluster: Cluster, file: Path, *flags: str) -> None:
    """Restore each member an hour after the one before, and start them."""
    cluster.kill_all()
    now = time.time()
    for hours, node in enumerate(cluster.nodes):
        node.wipe()
        own = [f"--data-dir={node.data_dir}", f"--name={node.name}"]
        own += [f"--initial-cluster={cluster.initial_cluster}"]
        own += [f"--initial-advertise-peer-urls={node.peer_url}"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("time.time", lambda hours=hours: now + 3_600 * hours)
            assert run(["snapshot", "restore", str(file), *own, *flags]) == 0
    cluster.start_missing()
    cluster.wait_serving()


def assert_told(node: Node, seen: int) -> int:
    """Check that a client that has seen revision ``seen`` learns of a recovery, and return the next revision."""
    with Client(node.endpoint) as client:
        assert client.get(b"lock").kvs, "nobody else gets the lock before the lease has expired"
        with pytest.raises(LeaseNotFound):
            client.keep_alive_once(LEASE)
        with (
            pytest.raises(Compacted),
            closing(client.watch(b"k", start_revision=seen + 1)) as watch,
        ):
            next(iter(watch))
        revision = client.put(b"k", b"later").header.revision
    assert seen < revision < 2**53
    return revision


def term_of(node: Node) -> int:
    with Client(node.endpoint) as client:
        return client.get(b"k").header.raft_term


def term_after_elections(cluster: Cluster) -> int:
    cluster.kill_all()
    cluster.start_missing()
    cluster.wait_serving()
    return term_of(cluster.nodes[0])


def take_lock(client: Client) -> int:
    client.lease_grant(600, LEASE)
    return client.put(b"lock", b"", lease=LEASE).header.revision


def previous_release() -> dict[str, str]:
    if not released.is_in_history():
        pytest.skip(f"{PREVIOUS_RELEASE} is not in this clone's history")
    return released.environment_of(PREVIOUS_RELEASE)


@pytest.mark.timeout(300)
def test_a_copy_then_a_later_one_then_the_first_again(tmp_path: Path) -> None:
    with Cluster(tmp_path, 2) as cluster:
        one, other = cluster.nodes
        with client_of(cluster) as client:
            take_lock(client)
            first = save(client, tmp_path / "first.db")
            seen = client.put(b"k", b"lost").header.revision
        terms = [term_after_elections(cluster)]
        restore(cluster, first)
        assert_told(one, seen)
        terms.append(term_of(one))
        with client_of(cluster) as client:
            later = save(client, tmp_path / "later.db")
            seen = client.put(b"k", b"lost").header.revision
        for file in (later, first):
            restore(cluster, file)
            seen = assert_told(other, seen)
            terms.append(term_of(other))
        assert terms == sorted(set(terms))
        assert_same_history(cluster)
        for node in cluster.nodes:
            restart(node, previous_release())
        assert assert_told(one, 1) == seen + 1, "only the first leader raises the revision"
        assert_same_history(cluster)


@pytest.mark.timeout(300)
def test_a_move_keeps_everything_and_the_previous_release_starts_a_recovery(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client:
            seen = take_lock(client)
            file = save(client, tmp_path / "saved.db")
        term = term_after_elections(cluster)
        restore(cluster, file, "--bump-revision=0")
        assert term_of(node) > term
        with client_of(cluster) as client:
            assert client.keep_alive_once(LEASE).ttl == 600
            found = client.get(b"lock", revision=seen - 1)
            assert (found.header.revision, found.kvs) == (seen, ())
        node.environment = previous_release()
        restore(cluster, file)
        assert assert_told(node, seen + 100) > DEFAULT_BUMP


@pytest.mark.timeout(300)
def test_a_forced_cluster_ends_leases_also_for_a_member_of_the_previous_release(
    tmp_path: Path,
) -> None:
    with Cluster(tmp_path, 2) as cluster:
        survivor, lost = cluster.nodes
        with client_of(cluster) as client:
            seen = take_lock(client)
        term = term_of(survivor)
        cluster.kill_all()
        assert run(["force-new-cluster", f"--data-dir={survivor.data_dir}"]) == 0
        survivor.start_serving()
        assert_told(survivor, seen + 100)
        assert term_of(survivor) > term + 100, "the others may have held elections without it"
        with Client(survivor.endpoint) as client:
            added = client.member_add([lost.peer_url]).member.id
        lost.wipe()
        lost.write_config(cluster.initial_cluster, 'initial-cluster-state = "existing"\n')
        lost.environment = previous_release()
        lost.start_serving()

        def leads() -> bool:
            # A request that times out can still move the leadership, and later ones are then refused.
            survivor.attempt(lambda client: client.move_leader(added))
            return (known := lost.leadership()) is not None and known[1] == added

        wait_until(leads, "it leads")
        assert_told(lost, seen + 100)
        restart(survivor, previous_release())
        assert_told(survivor, seen + 100)
        assert_same_history(cluster)


@pytest.mark.timeout(300)
def test_members_of_both_releases_agree_on_a_forced_promotion(tmp_path: Path) -> None:
    with Cluster(tmp_path / "east", 1) as east, Standby(tmp_path / "west", Zetcd(east), 2) as west:
        current, previous = west.nodes
        with client_of(east) as client:
            west.wait_caught_up(take_lock(client))
        east.kill_all()
        previous.stop()
        previous.environment = previous_release()
        previous.start()
        wait_until(lambda: west.revision_of(previous), "the previous release has started")
        west.leader()
        floor = clock_floor(time.time())
        promote(current.config, print, loses_writes=True, is_rehearsal=True)
        seen = assert_told(previous, floor)
        assert_same_history(west)
        restart(current, previous_release())
        assert assert_told(current, floor) == seen + 1 <= clock_floor(time.time())
        assert_same_history(west)


@pytest.mark.timeout(300)
def test_a_lone_member_that_is_put_back_is_recovered_and_can_be_rolled_back(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client:
            take_lock(client)
            copy_over(node.data_dir, tmp_path / "backup")
            seen = client.put(b"k", b"lost").header.revision
        for _ in range(2):
            term = term_after_elections(cluster)
            node.stop()
            roll_back(node, tmp_path / "backup")
            node.start_serving()
            seen = assert_told(node, seen)
            assert term_of(node) > term
        restart(node, {})
        restart(node, previous_release())
        assert assert_told(node, 1) == seen + 1, "only the first start raises the revision"
