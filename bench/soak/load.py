"""The soak test's clients, which keep the data size constant but use new keys, leases and connections."""

from __future__ import annotations

import http.client
import itertools
import json
import os
import random
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

import grpc

from bench.experiments.apiserver import pod
from bench.soak import samples
from bench.systems.apiserver import Apiserver, Refusal
from bench.systems.cluster import Cluster
from zetcd.client import Client, LeaseSession, Lock
from zetcd.errors import ZetcdError
from zetcd.gateway.etcd.proto import rpc_pb2

_NAMESPACE: Final = "/api/v1/namespaces/default"
#: The number of distinct values that `pod` uses for the ``shard`` label.
_SHARDS: Final = 50
_TIMEOUT_SECONDS: Final = 10.0
_PAGES: Final = ("/metrics", "/health", "/readyz", "/health/cluster", "/version")
_FAILURES: Final = (ZetcdError, OSError, Refusal, http.client.HTTPException, grpc.RpcError)


class Activity:
    """Runs one task repeatedly in a thread and records its latencies and failures."""

    def __init__(self, name: str, pause_seconds: float, work: Callable[[int], object]) -> None:
        """Set up the activity without starting it. ``work`` is called with the iteration number."""
        self._name, self._pause_seconds, self._work = name, pause_seconds, work
        self._latencies_ms: list[float] = []
        self._failed: Counter[str] = Counter()
        self.thread = threading.Thread(target=self._repeat, daemon=True)

    def _repeat(self) -> None:
        for number in itertools.count():
            began = time.monotonic()
            try:
                self._work(number)
                self._latencies_ms.append(1000 * (time.monotonic() - began))
            except _FAILURES as error:
                self._failed[type(error).__name__] += 1
            time.sleep(random.uniform(0, 2 * self._pause_seconds))

    def take_sample(self) -> samples.CallSample:
        """Return the statistics collected since the previous sample."""
        took, self._latencies_ms = self._latencies_ms, []
        failed, self._failed = self._failed, Counter()
        latencies = (median(took), max(took)) if took else (0.0, 0.0)
        return samples.CallSample(self._name, len(took), dict(failed), *latencies)


def churn_pods(apiserver: Apiserver, number: int) -> None:
    """Replace the oldest pod with a new one, and record an event."""
    about = {"kind": "Pod", "namespace": "default", "name": f"shop-{number:06}"}
    event = {"metadata": {"generateName": "shop-"}, "involvedObject": about, "reason": "Created"}
    with apiserver.connect() as connection:
        selector = f"labelSelector=shard%3D{number % _SHARDS}"
        connection.request(f"{_NAMESPACE}/pods?{selector}", method="DELETE")
        connection.request(f"{_NAMESPACE}/pods", pod(number))
        connection.request(f"{_NAMESPACE}/events", json.dumps(event).encode())


def put_and_get(client: Client, number: int) -> None:
    """Write a key and read it back over a long-lived connection."""
    client.put(f"/soak/steady/{number % 100}", os.urandom(2048))
    client.get(f"/soak/steady/{number % 100}")


def visit(endpoints: list[str], number: int) -> None:
    """Simulate a short-lived client that uses a watch, a lock and an expiring key."""
    prefix = f"/soak/visitor-{number}/"
    with Client(random.choice(endpoints), timeout=_TIMEOUT_SECONDS) as client:
        watch = client.watch_prefix(prefix)
        client.put(prefix + "key", b"here", lease=client.lease_grant(20).id)
        if watch.next(_TIMEOUT_SECONDS) is None:
            raise TimeoutError("the watch has delivered no event")
        with LeaseSession(client, ttl=10) as session, Lock(session, prefix + "lock"):
            client.get_prefix("/soak/", keys_only=True)


def abandon_watches(endpoints: list[str], number: int) -> None:
    """Open watches over gRPC, and close the connection without canceling them."""
    keys = [b"/soak/abandoned-%d/%d" % (number, each) for each in range(20)]
    requests = [rpc_pb2.WatchRequest(create_request={"key": key}) for key in keys]
    options = [("grpc.enable_http_proxy", 0)]
    with grpc.insecure_channel(random.choice(endpoints), options) as channel:
        watch = channel.stream_stream("/etcdserverpb.Watch/Watch")
        sent = (each.SerializeToString() for each in requests)
        list(itertools.islice(watch(sent, timeout=_TIMEOUT_SECONDS), len(keys)))


def scrape(endpoints: list[str], _number: int) -> None:
    """Fetch a monitoring page, and then reset the connection the way load balancers do."""
    endpoint = random.choice(endpoints)
    with closing(http.client.HTTPConnection(endpoint, timeout=_TIMEOUT_SECONDS)) as connection:
        connection.request("GET", random.choice(_PAGES))
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.getresponse().read()


def maintain(endpoints: list[str], number: int) -> None:
    """Save a snapshot from one member, and then defragment that member."""
    with Client(endpoints[number % len(endpoints)], timeout=6 * _TIMEOUT_SECONDS) as client:
        client.save_snapshot(len)
        client.defragment()


def run_clients(cluster: Cluster, apiserver: Apiserver, output: Path, pace: float) -> None:
    """Run all activities at ``pace`` times their default rate. Return only if one of them crashes."""
    urls = [f"http://{each}" for each in cluster.endpoints]
    plans = [
        ("apiserver", 2.0, partial(churn_pods, apiserver)),
        ("visit", 3.0, partial(visit, urls + cluster.native)),
        ("abandoned watches", 4.0, partial(abandon_watches, cluster.endpoints)),
        ("scrape", 3.0, partial(scrape, cluster.endpoints)),
        ("snapshot and defrag", 120.0, partial(maintain, urls)),
    ]
    for member, url in zip(cluster.members, urls, strict=True):
        client = Client(url, timeout=_TIMEOUT_SECONDS)
        plans.append((f"put and get at {member.plan.name}", 1.5, partial(put_and_get, client)))
    activities = [Activity(name, pause / pace, work) for name, pause, work in plans]
    for each in activities:
        each.thread.start()
    while all(each.thread.is_alive() for each in activities):
        time.sleep(samples.SAMPLE_SECONDS)
        samples.append(output, *(each.take_sample() for each in activities))
