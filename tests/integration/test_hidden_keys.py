"""Checks on a real member that the keys of short leases stay unread after a restore, and that the rest goes on."""

import logging
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of, wait_until
from tests.integration.snapshot_files import zetcdutl
from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from zetcd.client import Client, LeaseSession, Lock
from zetcd.errors import KeyHidden, LeaseNotFound, ZetcdError
from zetcd.health.verdict import Status, codes

pytestmark = pytest.mark.integration
LEADER, HOLDER = 7, 8


def restore(cluster: Cluster, file: Path, *flags: str) -> None:
    cluster.kill_all()
    for node in cluster.nodes:
        node.wipe()
        own = ("--data-dir", node.data_dir, "--name", node.name)
        peers = ("--initial-cluster", cluster.initial_cluster)
        url = ("--initial-advertise-peer-urls", node.advertised_url)
        zetcdutl("snapshot", "restore", file, *own, *peers, *url, *flags)
    cluster.start_missing()
    cluster.wait_serving()


def notes(client: Client) -> list[str]:
    return [each.text for each in client.health().findings if each.code == codes.KEYS_HIDDEN]


def test_a_restore_hides_keys_until_their_leases_end_and_a_move_does_not(tmp_path: Path) -> None:
    file = tmp_path / "copy.db"
    with Cluster(tmp_path, 1) as cluster:
        with client_of(cluster) as client, file.open("wb") as written:
            client.put(b"plain", b"kept")
            client.put(b"service/leader", b"former", lease=client.lease_grant(60, LEADER).id)
            client.put(b"job/8", b"", lease=client.lease_grant(8, HOLDER).id)
            client.save_snapshot(written.write)

        restore(cluster, file)
        with client_of(cluster, timeout=30) as client:
            assert client.get(b"plain").kvs[0].value == b"kept"
            assert b"service/leader" in [x.key for x in client.get_prefix(b"", keys_only=True).kvs]
            with pytest.raises(KeyHidden) as raised:
                client.delete(b"service/leader", prev_kv=True, timeout=1)
            with pytest.raises(KeyHidden):
                client.get_prefix(b"service/", serializable=True, timeout=1)
            wait_until(lambda: notes(client), "the verdict has the note")
            assert 0 < int(re.findall(r"(\d+) s\b", notes(client)[0])[0]) <= 62
            assert client.health().status is Status.HEALTHY

            with LeaseSession(client, ttl=10) as session, Lock(session, "job"):
                assert client.time_to_live(HOLDER).ttl == -1, "the old holder has had its TTL"
            with pytest.raises(LeaseNotFound):
                client.keep_alive_once(LEADER)

            client.lease_revoke(int(raised.value.detail.rpartition("revoke ")[2], 16))
            assert client.get_prefix(b"service/").kvs == ()
            wait_until(lambda: not notes(client), "the note is gone")

        restore(cluster, file, "--bump-revision=0")
        with client_of(cluster) as client:
            assert client.get(b"service/leader").kvs[0].value == b"former"


@pytest.mark.parametrize("url", ["endpoint", "client_url"])
def test_a_new_cache_waits_for_a_hidden_key_and_the_others_stay_connected(url, tmp_path, caplog):
    caplog.set_level(logging.WARNING, "zetcd.client")
    file = tmp_path / "copy.db"
    with ThreadPoolExecutor() as pool, Cluster(tmp_path, 1) as cluster:
        with client_of(cluster) as client, file.open("wb") as written:
            client.put(b"service/plain", b"kept")
            client.put(b"service/leader", b"former", lease=client.lease_grant(60, LEADER).id)
            client.save_snapshot(written.write)
        restore(cluster, file)
        endpoint = getattr(cluster.nodes[0], url)
        both = [endpoint, endpoint.replace("127.0.0.1", "localhost")]
        with Client(both, timeout=PATIENCE_SECONDS) as client, client.cache_prefix("settings/"):
            opening = pool.submit(client.cache_prefix, "service/", timeout=2)
            wait_until(lambda: f"{LEADER:016x}" in caplog.text, "the cache says why it waits")
            for _ in range(3):
                with pytest.raises(KeyHidden):
                    client.get(b"service/leader", timeout=2)
            client.lease_revoke(LEADER)
            with opening.result(PATIENCE_SECONDS) as cache:
                assert cache.copy() == {b"service/plain": b"kept"}
            assert len(caplog.records) == 1
            assert client._session.connections_count == 1


@pytest.mark.parametrize("url", ["endpoint", "client_url"])
def test_a_waiting_write_does_not_keep_its_client_at_a_member_that_is_cut_off(url, tmp_path):
    file, proxies = tmp_path / "copy.db", Proxies()
    with ThreadPoolExecutor() as pool, launched(tmp_path, [proxies]) as cluster:
        with client_of(cluster) as client, file.open("wb") as written:
            client.put(b"leader", b"former", lease=client.lease_grant(60, LEADER).id)
            client.save_snapshot(written.write)
        restore(cluster, file)
        nodes = [*cluster.followers(), cluster.leader()]
        with Client([getattr(each, url) for each in nodes], timeout=PATIENCE_SECONDS) as client:
            held = pool.submit(client.put, b"leader", b"next", prev_kv=True)
            with pytest.raises(KeyHidden):
                client.get(b"leader", timeout=2)
            proxies.isolate(nodes[0].name)

            def can_write():
                with suppress(ZetcdError):
                    return client.put(b"plain", timeout=2)

            wait_until(can_write, "the client has moved")
            assert not held.done()
            client.lease_revoke(LEADER)
            assert held.result(PATIENCE_SECONDS).prev_kv is None
