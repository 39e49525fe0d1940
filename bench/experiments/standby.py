"""`python -m bench standby`: a standby's lag, replication rate, forwarding overhead and cutover pause.

A three-member zetcd standby runs in front of a three-member etcd cluster, all on this machine.

call    median latency of one client's serializable gets, sent directly to etcd and through zetcd
rate    etcd's put rate (500 clients, no replicator), the standby's catch-up rate, and whether it keeps up
lag     time from etcd's put response to the standby's watch event, while a kube-apiserver creates ConfigMaps
pause   longest gap between two successful writes by any one apiserver client during a cutover

The lag and pause measurements are repeated on new clusters with ten times as many keys.

Finally, a zetcd primary and its standby run 80 ms apart behind HAProxy, configured as described in the manual. This
part requires root privileges.

exchange   time from the load balancer's switch to the new primary until all apiserver clients have written again
far lag    time from a put response to the standby's watch event, when each put uses a new lease
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import json
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Final

from bench.drivers import load_keys, run_go
from bench.guard import Directory, interruptible, only_one
from bench.histogram import Histogram
from bench.peers.build import build_program
from bench.results import Spec
from bench.standby_regions import exchange, leased_lags
from bench.systems import etcd_cluster
from bench.systems.apiserver import Apiserver, Refusal
from bench.systems.cluster import ClusterFailed
from bench.systems.regions import regions_missing, two_regions
from bench.systems.standby import Standby
from zetcd.client import Client

_CONFIG_MAPS: Final = "/api/v1/namespaces/default/configmaps"
_WRITERS: Final = 25
_PROBE: Final = b"probe"
_PROBE_SECONDS: Final = 0.02
_PATIENCE_SECONDS: Final = 120.0
#: How long the writers run before measurement starts and after a cutover.
_MARGIN_SECONDS: Final = 2.0
_CUTOVERS_MAX: Final = 5
#: The apiserver's writes per second while the two regions swap roles.
_EXCHANGE_RATE: Final = 100.0


def _spec(kind: str, endpoints: list[str], seconds: float = 0.0, **more: object) -> Spec:
    sizes = {"key_bytes": 16, "value_bytes": 1024, "warmup_seconds": 0.0}
    return {"kind": kind, "endpoints": endpoints, "seconds": seconds, **sizes, **more}


@contextmanager
def _standby(keys: int, options: argparse.Namespace) -> Iterator[Standby]:
    """Run an etcd cluster with the given number of 1 KiB values, and a standby with no replicators running."""
    port = options.base_port
    with etcd_cluster(build_program("etcd"), Directory("etcd"), port + 100, port) as etcd:
        load_keys(_spec("preload", etcd.endpoints, preload=keys))
        standby = Standby(etcd, Directory("zetcd"), port)
        standby.seed()
        with standby.cluster:
            yield standby


def measure_call(standby: Standby, seconds: float) -> str:
    """Measure the latency added by forwarding a request through the standby."""

    def get(endpoint: str) -> float:
        spec = _spec("get", [endpoint], seconds / 6, preload=100, is_loaded=True, serializable=True)
        return Histogram(run_go(spec).latencies["all"]).value_at(0.5) / 1000

    ways = (standby.etcd.endpoints[0], standby.cluster.endpoints[0])
    rounds = [[get(each) for each in ways] for _ in range(3)]
    direct, passed = (median(each) for each in zip(*rounds, strict=True))
    return f"{direct:.2f} ms at etcd, {passed:.2f} ms through zetcd: {passed - direct:+.2f} ms"


def _flood(standby: Standby, seconds: float) -> tuple[float, int]:
    """Write to etcd as fast as possible, and return the write rate and the latest revision."""
    settings = {"clients": 500, "connections": 6, "keys": 100_000, "value_bytes": 256}
    rate = run_go(_spec("put", standby.etcd.endpoints, seconds, **settings)).rate
    return rate, max(each.revision for each in standby.etcd.view())


def _reached(client: Client, goal: int) -> tuple[int, float]:
    """Wait until the standby reaches revision `goal`, and return its actual revision and the current time."""
    end = time.monotonic() + _PATIENCE_SECONDS
    while (revision := client.get(_PROBE, serializable=True).header.revision) < goal:
        if time.monotonic() > end:
            raise ClusterFailed(f"the standby has revision {revision} of {goal}")
        time.sleep(_PROBE_SECONDS)
    return revision, time.monotonic()


def measure_rate(standby: Standby, seconds: float) -> str:
    """Measure etcd's write rate, the standby's catch-up rate, and whether the standby then keeps up."""
    alone, last = _flood(standby, seconds)
    with Client(standby.cluster.native[0], timeout=_PATIENCE_SECONDS) as client:
        seeded, _ = _reached(client, 0)
        with standby.replicators():
            first, began = _reached(client, seeded + 1)
            if first >= last:
                return f"etcd writes {alone:,.0f}/s, too few for a second replay; raise --seconds"
            replayed = (last - first) / (_reached(client, last)[1] - began)
            followed, last = _flood(standby, seconds)
            behind = last - _reached(client, 0)[0]
    return (
        f"etcd alone writes {alone:,.0f}/s, the standby catches up at {replayed:,.0f}/s: {replayed / alone:.2f}x; "
        f"beside it etcd writes {followed:,.0f}/s, and ends {behind:,} revisions ahead"
    )


class Writers:
    """A group of apiserver clients that each send one write at a time, without bursting after a pause."""

    def __init__(self, apiserver: Apiserver, rate: float) -> None:
        """Set up the clients without starting them."""
        self._apiserver, self._interval = apiserver, _WRITERS / rate
        self._stop = threading.Event()
        #: The timestamps of each client's successful writes.
        self._times: list[list[float]] = [[] for _ in range(_WRITERS)]
        self.failures: list[str] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the clients from shortly before the `with` block until shortly after it."""
        with ThreadPoolExecutor(_WRITERS) as pool:
            clients = [pool.submit(self._write, each) for each in range(_WRITERS)]
            try:
                time.sleep(_MARGIN_SECONDS)
                yield
                time.sleep(_MARGIN_SECONDS)
            finally:
                self._stop.set()
            for each in clients:
                each.result()

    def _write(self, client: int) -> None:
        due = time.monotonic() + self._interval * client / _WRITERS
        with self._apiserver.connect() as connection:
            for number in itertools.count():
                if self._stop.wait(max(due - time.monotonic(), 0.0)):
                    break
                body = {"metadata": {"name": f"map-{client}-{number}"}, "data": {"a": "b" * 256}}
                try:
                    connection.request(_CONFIG_MAPS, json.dumps(body).encode())
                    self._times[client].append(time.monotonic())
                except Refusal as error:
                    self.failures.append(str(error))
                due = max(due + self._interval, time.monotonic() - self._interval)
        # Record the end time, so that a client whose writes never resumed counts as paused until now.
        self._times[client].append(time.monotonic())

    def rate(self, began: float, ended: float) -> float:
        """Return the number of writes per second between `began` and `ended`."""
        return sum(began <= at < ended for each in self._times for at in each) / (ended - began)

    def all_written_after(self, since: float) -> float:
        """Return how long after ``since`` it took for every client to complete a write."""
        return max(next(at for at in each if at >= since) for each in self._times) - since

    def longest_pause(self, since: float) -> float:
        """Return the longest gap between consecutive writes by the same client."""
        pairs = (pair for each in self._times for pair in itertools.pairwise(each))
        return max(later - earlier for earlier, later in pairs if later >= since)


def _lags(standby: Standby, seconds: float) -> Histogram:
    cluster, lags = standby.cluster, Histogram()
    follower = cluster.native[cluster.leader() - 1]
    with (
        Client(f"http://{cluster.endpoints[0]}", timeout=_PATIENCE_SECONDS) as source,
        Client(follower, timeout=_PATIENCE_SECONDS) as own,
        own.watch(_PROBE) as watch,
    ):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            source.put(_PROBE, b"")
            written = time.monotonic()
            while not watch.next(timeout=_PATIENCE_SECONDS).events:
                continue
            lags.record(int(1e6 * (time.monotonic() - written)))
            time.sleep(_PROBE_SECONDS)
    return lags


def _cut_over(standby: Standby) -> int:
    """Retry the cutover until it succeeds, and return the number of attempts."""
    for count in range(1, _CUTOVERS_MAX + 1):
        done = standby.cut_over()
        print(done.stdout, end="", file=sys.stderr)
        if not done.returncode:
            return count
    raise ClusterFailed(f"none of {_CUTOVERS_MAX} cutovers has succeeded")


def measure_move(standby: Standby, options: argparse.Namespace) -> tuple[str, str]:
    """Measure the replication lag, and then the write pause during a cutover."""
    apiserver = Apiserver(options.program, standby.cluster, options.base_port + 50)
    writers = Writers(apiserver, options.rate)
    with standby.replicators(), apiserver.running(until="/api/v1/namespaces/default"):
        standby.wait_ready()
        with writers.running():
            began = time.monotonic()
            lags = _lags(standby, 2 * options.seconds)
            ended = time.monotonic()
            commands = _cut_over(standby)
            took = time.monotonic() - ended
    lag = _lag_text(lags, writers.rate(began, ended))
    pause = (
        f"{writers.longest_pause(ended):.2f} s; {len(writers.failures)} writes failed; "
        f"command {commands} succeeded after {took:.0f} s"
    )
    return lag, pause


def _lag_text(lags: Histogram, rate: float) -> str:
    half, most, longest = (lags.value_at(each) / 1000 for each in (0.5, 0.9, 1.0))
    return f"median {half:.0f} ms, 90th percentile {most:.0f} ms, longest {longest:.0f} ms, at {rate:.0f} writes/s"


def measure_regions(options: argparse.Namespace) -> Iterator[tuple[str, str]]:
    """Run the two-region benchmark and yield (name, result) pairs."""
    if reason := regions_missing():
        yield "regions", f"not measured: {reason}"
        return
    directory = Directory("regions")
    try:
        with two_regions(directory, options.members) as (_, east, west, balancer):
            apiserver = Apiserver(options.program, balancer, options.base_port)
            writers = Writers(apiserver, _EXCHANGE_RATE)
            with apiserver.running(until="/api/v1/namespaces/default"), writers.running():
                began, turned_at = time.monotonic(), exchange(west, balancer)
                balancer.wait_turned(west)
            yield (
                "exchange",
                (
                    f"all clients wrote within {writers.all_written_after(turned_at):.2f} s of the balancer's turn; "
                    f"longest pause {writers.longest_pause(began):.2f} s; {len(writers.failures)} writes failed"
                ),
            )
            east.wait_following(west)
            measuring = leased_lags(west, east, options.rate, 4 * options.seconds)
            yield "far lag", _lag_text(*asyncio.run(measuring))
    finally:
        directory.remove()


def arguments() -> argparse.Namespace:
    """Parse the command-line arguments."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--program", default="kube-apiserver", help="default: from PATH")
    parser.add_argument("--keys", type=int, default=10_000, help="of the smaller store")
    parser.add_argument("--rate", type=float, default=500.0, help="the apiserver's writes a second")
    parser.add_argument("--seconds", type=float, default=5.0, help="of each load; twice for lag")
    parser.add_argument("--base-port", type=int, default=24_600)
    parser.add_argument("--members", type=int, default=3, help="in each of the two regions")
    parser.add_argument("--only-regions", action="store_true", help="skip the move from etcd")
    options = parser.parse_args()
    found = shutil.which(options.program)
    if found is None:
        parser.error(
            f"there is no program {options.program}; `make suite NAME=bench-standby` installs one"
        )
    options.program = Path(found)
    return options


def measure_etcd(options: argparse.Namespace) -> Iterator[tuple[str, str]]:
    """Benchmark a migration from etcd and yield (name, result) pairs."""
    with _standby(100, options) as standby:
        yield "call", measure_call(standby, options.seconds)
        yield "rate", measure_rate(standby, options.seconds)
    for keys in (options.keys, 10 * options.keys):
        with _standby(keys, options) as standby:
            lag, pause = measure_move(standby, options)
        yield f"lag, {keys:,} keys", lag
        yield f"pause, {keys:,} keys", pause


def main() -> None:
    """Run the benchmarks and print one line per result."""
    options = arguments()
    with only_one(), interruptible():
        first = () if options.only_regions else measure_etcd(options)
        for name, result in itertools.chain(first, measure_regions(options)):
            print(f"{name:<24}{result}", flush=True)
