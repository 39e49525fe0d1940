"""Counts under a shared lock in real web servers, while requests are abandoned and members are cut off."""

import contextlib
import random
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.frameworks.counter import TTL
from tests.integration.python_client.programs import ROOT, running
from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client, LeaseSession, Lock

pytestmark = [pytest.mark.frameworks, pytest.mark.timeout(900)]

_GUNICORN = "gunicorn --workers=2 --no-control-socket --timeout=0 --bind=fd://{}"
SERVERS = {
    "uvicorn": "uvicorn --no-access-log --fd={} tests.frameworks.asgi_shop:application",
    "threads": f"{_GUNICORN} --preload --threads=8 tests.frameworks.wsgi_shop",
    "gevent": f"{_GUNICORN} -k gevent tests.frameworks.gevent_shop",
    "gevent-preloaded": f"{_GUNICORN} -k gevent --preload tests.frameworks.gevent_shop",
}
BROWSERS = 6
SALES_PER_PHASE = 20


@pytest.fixture(scope="module")
def proxies():
    return Proxies(seed=1)


@pytest.fixture(scope="module")
def cluster(proxies, tmp_path_factory):
    with launched(tmp_path_factory.mktemp("cluster"), [proxies]) as cluster:
        yield cluster


@pytest.fixture(params=["tcp", "http"])
def endpoints(request, cluster):
    return ",".join(
        node.endpoint if request.param == "tcp" else f"http://{node.host}:{node.client_port}"
        for node in cluster.nodes
    )


@pytest.fixture
def observer(cluster):
    with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
        client.delete_prefix("")
        client.put("settings/answer", "sold")
        yield client


def buy(address, path, seconds):
    """Send a request, abandon it after ``seconds``, and return its outcome."""
    with (
        socket.create_connection(address, PATIENCE_SECONDS) as browser,
        browser.makefile("rb") as reader,
    ):
        browser.sendall(f"GET {path}?{seconds} HTTP/1.0\r\n\r\n".encode())
        browser.settimeout(seconds)
        try:
            return "sold" if b"sold" in reader.read() else "failed"
        except TimeoutError, ConnectionError:
            return "abandoned"


@contextlib.contextmanager
def browsing(address):
    """Keep buying in several threads, and yield the growing list of outcomes."""
    outcomes, done = [], threading.Event()

    def browse(rng):
        while not done.is_set():
            seconds = rng.uniform(0.001, 0.2) if rng.random() < 0.4 else PATIENCE_SECONDS
            outcomes.append(buy(address, rng.choice(["/plain", "/stream"]), seconds))

    with ThreadPoolExecutor(BROWSERS) as pool:
        browsers = [pool.submit(browse, random.Random(each)) for each in range(BROWSERS)]
        try:
            yield outcomes
        finally:
            done.set()
    for each in browsers:
        each.result()


def wait_for_sales(outcomes, when):
    wanted = outcomes.count("sold") + SALES_PER_PHASE
    wait_until(lambda: outcomes.count("sold") >= wanted, f"sales continue {when}")


@contextlib.contextmanager
def cut_off(proxies, node):
    proxies.isolate(node.name)
    try:
        yield
    finally:
        proxies.mend()


def cut_off_each_member(cluster, proxies, outcomes):
    wait_for_sales(outcomes, "at the start")
    for node in cluster.nodes:
        with cut_off(proxies, node):
            wait_for_sales(outcomes, f"without {node.name}")
        wait_for_sales(outcomes, f"after {node.name} is back")


@pytest.mark.parametrize("server", SERVERS)
def test_the_counter_is_exact(cluster, proxies, endpoints, observer, server, tmp_path):
    count, ledger = tmp_path / "count", tmp_path / "ledger"
    count.write_text("0")
    variables = {"ENDPOINTS": endpoints, "COUNTER": str(tmp_path), "PYTHONPATH": str(ROOT)}
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = SERVERS[server].format(listener.fileno()).split()
        with running("-m", *command, pass_fds=[listener.fileno()], **variables):
            with browsing(listener.getsockname()) as outcomes:
                cut_off_each_member(cluster, proxies, outcomes)
            wait_until(lambda: not observer.get_prefix("lock/").kvs, "no lock is left")
            # An abandoned request may still be running, but a lost increment would never be made up for.
            wait_until(
                lambda: count.read_text() == str(ledger.stat().st_size), "the count is exact"
            )
    print({each: outcomes.count(each) for each in set(outcomes)}, "counted", ledger.stat().st_size)
    assert "abandoned" in outcomes
    assert outcomes.count("sold") <= ledger.stat().st_size <= len(outcomes)


@pytest.mark.usefixtures("observer")
@pytest.mark.parametrize("name", ["gevent_fork", "gevent_close"])
def test_greenlets_survive_a_fork_and_a_close(endpoints, name):
    with running("-m", f"tests.frameworks.{name}", endpoints, PYTHONPATH=str(ROOT)) as program:
        assert program.wait() == 0


@pytest.mark.usefixtures("observer")
def test_an_idle_waiter_leaves_a_member_that_is_cut_off(cluster, proxies, endpoints):
    with (
        ThreadPoolExecutor(1) as pool,
        Client(endpoints) as client,
        Client(cluster.nodes[1].endpoint, timeout=PATIENCE_SECONDS) as other,
        LeaseSession(client, TTL) as waiter,
        LeaseSession(other, TTL) as holder,
        Lock(holder, "lock") as lock,
    ):
        acquired = pool.submit(Lock(waiter, "lock").acquire)
        watches = client._session.watches.active
        wait_until(lambda: any(each.is_created for each in list(watches)), "the waiter watches")
        with cut_off(proxies, cluster.nodes[0]):
            lock.release()
            assert acquired.exception(PATIENCE_SECONDS) is None
