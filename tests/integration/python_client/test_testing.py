"""Checks that `zetcd.testing` works in an application's tests and cleans up after itself."""

import queue

import psutil
import pytest

from tests.integration.cluster import PATIENCE_SECONDS, has_ended, wait_until
from tests.integration.python_client.programs import running
from zetcd.client import Client, ClientOptions
from zetcd.errors import InvalidArgument, PermissionDenied, UserEmpty, ZetcdError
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

@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("zetcd_cluster", [{"logins": True}], indirect=True)
async def test_asyncio(zetcd_async_client, anyio_backend):
    assert (await zetcd_async_client.auth_status()).is_enabled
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
        assert "3 passed" in tests.communicate()[0]
        assert tests.returncode == 0


def test_a_grant_is_limited_to_its_prefix(secured):
    with Client.from_directory(secured.grant("shop", "/shop/"), timeout=PATIENCE_SECONDS) as shop:
        shop.put("/shop/open", "yes")
        with pytest.raises(PermissionDenied):
            shop.put("/shops", "no")
        with pytest.raises(PermissionDenied), shop.lock("nightly"):
            pytest.fail("a lock outside the prefix was acquired")
        curve = shop.options.curve
    directory = secured.grant("audit", "/shop/", read_only=True)
    members = secured.http_endpoints
    with Client.from_directory(directory, endpoints=members, timeout=PATIENCE_SECONDS) as audit:
        assert audit.get_value("/shop/open") == b"yes"
        with pytest.raises(PermissionDenied):
            audit.delete("/shop/open")
    with (
        Client(secured.endpoints, options=ClientOptions(curve=curve)) as stranger,
        pytest.raises(UserEmpty),
    ):
        stranger.get("/shop/open", timeout=PATIENCE_SECONDS)
    with pytest.raises(ClusterError, match="'a b'"):
        secured.grant("a b", "/shop/")


def test_a_grant_covers_every_prefix(secured):
    secured.grant("many", "a/")  # This is also what an interrupted grant leaves.
    for _ in range(2):
        directory = secured.grant("many", "a/", "b/", "c/")
    with pytest.raises(ClusterError, match="different permissions"):
        secured.grant("many", "a/", "d/")
    with Client.from_directory(directory, timeout=PATIENCE_SECONDS) as client:
        assert [client.get_value(each) for each in ("a/1", "b/1", "c/1")] == [None] * 3
        with pytest.raises(PermissionDenied):
            client.get("d/1")


@pytest.mark.parametrize("zetcd_cluster", [{"members": 3, "logins": True}], indirect=True)
def test_running_clients_see_a_restore(zetcd_cluster, tmp_path):
    told = queue.Queue()
    directory = zetcd_cluster.grant("shop", "/shop/")
    with (
        Client.from_directory(directory, timeout=PATIENCE_SECONDS) as client,
        client.cache_prefix("/shop/settings/") as settings,
        client.register("/shop/me", "ready", on_restored=lambda: told.put("back")) as registration,
    ):
        assert ",".join(sorted(client.options.endpoints)) == ",".join(
            sorted(each.endpoint for each in zetcd_cluster.members)
        )
        client.put("/shop/settings/a", "kept")
        snapshot = zetcd_cluster.snapshot()
        registration.update("draining")
        lost = client.put("/shop/settings/a", "lost").header.revision

        (tmp_path / "cut.db").write_bytes(snapshot.read_bytes()[4096:])
        for name in ("cut.db", "missing.db"):
            with pytest.raises(ClusterError, match=name):
                zetcd_cluster.restore(tmp_path / name)
        assert client.get_value("/shop/settings/a") == b"lost"

        zetcd_cluster.pause(zetcd_cluster.members[2])
        zetcd_cluster.restore(snapshot)
        wait_until(lambda: settings.revision > lost, "the cache reloads")
        assert settings == {b"/shop/settings/a": b"kept"}
        assert told.get(timeout=PATIENCE_SECONDS) == "back"
        assert client.get_value("/shop/me") == b"draining"


def test_a_denial_names_the_keys_and_the_user(secured):
    directory = secured.grant("typo", "/shop/")
    with Client.from_directory(directory, timeout=PATIENCE_SECONDS) as client:
        for named, call in {
            "key b'/shp/x'": lambda: client.put("/shp/x", "1"),
            "prefix b'nightly/'": client.lock("nightly").__enter__,
            "prefix b'/shop'": lambda: client.cache_prefix("/shop"),
            "prefix b'boss/'": lambda: client.lead("boss", print),
            "key b'me'": lambda: client.register("me"),
            "key b'seen'": lambda: client.watch("seen"),
        }.items():
            with pytest.raises(PermissionDenied, match=f"{named}.*'typo'"):
                call()
    with Client.from_directory(
        directory, endpoints=secured.http_endpoints, timeout=PATIENCE_SECONDS
    ) as client:
        for call in (client.get, client.watch):
            with pytest.raises(PermissionDenied, match="key b'other'"):
                call("other")
    with (
        Client.from_directory(directory, client="zetcdctl", timeout=PATIENCE_SECONDS) as client,
        pytest.raises(PermissionDenied, match=f"^{PermissionDenied.text}$"),
    ):
        client.get("other")


@pytest.mark.parametrize("zetcd_cluster", [3], indirect=True)
def test_a_lost_quorum_is_named_and_can_be_rescued(zetcd_cluster):
    survivor, *others = zetcd_cluster.members
    with Client(survivor.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put("k", "kept")
        for each in others:
            zetcd_cluster.kill(each)

        def names_the_cause(call):
            with pytest.raises(ZetcdError) as raised:
                call("k", timeout=1)
            return "no leader" in str(raised.value)

        wait_until(lambda: names_the_cause(client.get_value), "a read names the cause")
        wait_until(lambda: names_the_cause(client.leader), "an election names the cause")
        zetcd_cluster.restore(zetcd_cluster.snapshot(allow_unconfirmed=True))
        assert client.get_value("k") == b"kept"


def test_mistakes_are_refused_at_once(zetcd_cluster):
    with pytest.raises(InvalidArgument, match="members is 2"):
        Cluster(2)
    with pytest.raises(ClusterError, match="not running"):
        Cluster().client()
    with pytest.raises(InvalidArgument, match="member is 0"):
        zetcd_cluster.kill(0)
    with pytest.raises(ClusterError, match="logins=True"):
        zetcd_cluster.grant("shop", "/shop/")
    zetcd_cluster.kill_leader()
    with pytest.raises(ClusterError, match="no leader"):
        zetcd_cluster.leader()
