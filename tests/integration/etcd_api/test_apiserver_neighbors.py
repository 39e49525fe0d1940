"""Checks that a real kube-apiserver's watch keeps up beside slow watchers, on a member with 512 MiB."""

from __future__ import annotations

import json
import shutil
import threading
import time
from contextlib import ExitStack, contextmanager, suppress

import pytest

from bench.systems.apiserver import Refusal
from tests.integration.cluster import Cluster, client_of, wait_until
from tests.integration.etcd_api.apiserver import APISERVER, running_apiserver
from tests.integration.memory_limits import under_limit
from tests.integration.slow_watchers import KEY, GrpcWatcher
from zetcd.config.sections import MIB

pytestmark = [
    pytest.mark.integration,
    pytest.mark.clients,
    pytest.mark.built,
    pytest.mark.timeout(900),
    pytest.mark.skipif(
        not shutil.which(APISERVER), reason="needs kube-apiserver: make suite NAME=clients"
    ),
]
PATH = "/api/v1/namespaces/default/configmaps"
OWN_KEY = b"/registry/configmaps/default/map-0"
#: The documented bound, which is the subject of this test.
LAG_SECONDS_MAX = 5


@contextmanager
def slow_watchers(url, keys, start_revision, bytes_per_second):
    """Run 200 watchers. Those that read notice when they are dropped, and start again."""

    def trickle():
        while not stop.wait(0.25):
            for at, each in enumerate(watchers if bytes_per_second else ()):
                each.socket.setblocking(False)
                try:
                    with suppress(BlockingIOError):
                        each.socket.recv(bytes_per_second // 4)
                except ConnectionError:
                    each.socket.close()
                    watchers[at] = GrpcWatcher(url, start_revision, each.key)

    watchers = [GrpcWatcher(url, start_revision, keys[at % len(keys)]) for at in range(200)]
    stop = threading.Event()
    thread = threading.Thread(target=trickle)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        for each in watchers:
            each.socket.close()


def lag_of_write(apiserver, name, size):
    """Return the time from the start of a write until it is in the cache, which only the watch fills."""

    def is_cached():
        with suppress(Refusal):
            return apiserver.request(f"{PATH}/{name}?resourceVersion=0")

    body = json.dumps({"metadata": {"name": name}, "data": {"a": "x" * size}})
    started = time.monotonic()
    apiserver.request(PATH, body.encode())
    wait_until(is_cached, "the apiserver has seen its write")
    return time.monotonic() - started


@pytest.mark.parametrize(
    ("bytes_per_second", "keys"),
    [
        pytest.param(0, [KEY], id="stalled-other"),
        pytest.param(20_000, [KEY], id="trickling-other"),
        pytest.param(0, [b"%d" % at for at in range(40)], id="stalled-many"),
        pytest.param(20_000, [b"%d" % at for at in range(40)], id="trickling-many"),
        pytest.param(0, [OWN_KEY], id="stalled-same"),
        pytest.param(20_000, [OWN_KEY], id="trickling-same"),
    ],
)
def test_the_watch_stays_close_to_the_store(tmp_path, monkeypatch, bytes_per_second, keys):
    monkeypatch.chdir(tmp_path)
    cluster = Cluster(tmp_path, 1)
    with under_limit(cluster, 512 * MIB) as (node, group), ExitStack() as stack:
        before = node.actors()
        url = f"http://{node.host}:{node.client_port}"
        apiserver = stack.enter_context(running_apiserver(f"--etcd-servers={url}"))
        client = stack.enter_context(client_of(cluster))
        revision = client.put(KEY, b"").header.revision
        stack.enter_context(slow_watchers(url, keys, revision + 1, bytes_per_second))
        wait_until(lambda: int(node.actor("watch-0").facts["streams"]) > 240, "they all watch")
        for key in keys[1:]:
            client.put(key, bytes(800_000))
        lags = []
        for number, size in enumerate([800_000, 10, 200_000] * 20):
            if number % 10 == 0:
                client.put(KEY, bytes(800_000))
            lags.append(lag_of_write(apiserver, f"map-{number}", size))
            # This paces the load, so that it lasts while watchers are dropped and come back.
            time.sleep(0.1)
        print(f"the longest lag was {max(lags):.2f} s, at write {lags.index(max(lags))}")
        assert max(lags) < LAG_SECONDS_MAX
        assert node.actors() == before
        assert not group.kills()
