"""`python -m bench apiserver`: the performance of a real kube-apiserver on zetcd and on etcd.

Each round starts a new three-member cluster and an apiserver for each system, and times three tasks:

create  create pods, using clients that each send one request at a time
list    list all pods in pages of 500, bypassing the watch cache so that every page comes from the store
start   restart the apiserver and wait until its watch cache contains all pods

The apiserver runs on the same cores as the cluster and uses most of the CPU time.
"""

from __future__ import annotations

import argparse
import json
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple
from urllib.parse import urlencode

import msgspec
import psutil
from rich.console import Console
from rich.table import Table

from bench import tls
from bench.guard import interruptible, only_one
from bench.report.markdown import for_both, markdown
from bench.report.publishing import save_table
from bench.session import ETCD, ZETCD, Options, order_of, start_cluster
from bench.systems import Cluster
from bench.systems.apiserver import Apiserver

_PODS: Final = "/api/v1/namespaces/default/pods"
#: A request that is rejected until the watch cache has been populated, and is cheap after that.
_FROM_CACHE: Final = f"{_PODS}?resourceVersion=0&fieldSelector=metadata.name%3Dnone"
_PAGE_PODS: Final = 500
_LISTS: Final = 3


class Cost(NamedTuple):
    """The duration of one task and the members' CPU time for it, in seconds."""

    elapsed: float
    store_cpu: float


class _Listing(msgspec.Struct):
    token: str = msgspec.field(default="", name="continue")


class _Page(msgspec.Struct):
    metadata: _Listing
    items: list[msgspec.Raw]


def pod(number: int) -> bytes:
    """Return the manifest of a pod that is typical of a Deployment."""
    container = {
        "name": "server",
        "image": "shop/server:1.4.2",
        "env": [{"name": f"SETTING_{each}", "value": f"value-{each}" * 4} for each in range(12)],
        "ports": [{"containerPort": 8080, "name": "http"}],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": 8080}},
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
    }
    metadata = {"name": f"shop-{number:06}", "labels": {"app": "shop", "shard": str(number % 50)}}
    return json.dumps({"metadata": metadata, "spec": {"containers": [container]}}).encode()


def create(apiserver: Apiserver, pods: int, clients: int) -> None:
    """Create the pods."""

    def client(first: int) -> None:
        with apiserver.connect() as connection:
            for number in range(first, pods, clients):
                connection.request(_PODS, pod(number))

    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(client, range(clients)))


def count_in_pages(apiserver: Apiserver) -> int:
    """List all pods page by page and return the total count."""
    count, token = 0, ""
    with apiserver.connect() as connection:
        while True:
            query = urlencode({"limit": _PAGE_PODS, "continue": token})
            page = msgspec.json.decode(connection.request(f"{_PODS}?{query}"), type=_Page)
            count, token = count + len(page.items), page.metadata.token
            if not token:
                return count


def _cpu_seconds(cluster: Cluster) -> float:
    members = [psutil.Process(each.pid) for each in cluster.members]
    processes = [*members, *[child for each in members for child in each.children(recursive=True)]]
    return sum(sum(each.cpu_times()[:4]) for each in processes)


def measure(cluster: Cluster, options: argparse.Namespace) -> dict[str, Cost]:
    """Measure the cost of each task on a new cluster."""
    costs: dict[str, Cost] = {}

    @contextmanager
    def timed(line: str) -> Iterator[Callable[[], None]]:
        cpu, began = _cpu_seconds(cluster), time.monotonic()

        def stop() -> None:
            costs.setdefault(line, Cost(time.monotonic() - began, _cpu_seconds(cluster) - cpu))

        yield stop
        stop()

    with cluster:
        apiserver = Apiserver(options.program, cluster, options.base_port + 50)
        with apiserver.running(until="/api/v1/namespaces/default"), timed("create"):
            create(apiserver, options.pods, options.clients)
        with apiserver.running("--watch-cache-sizes=pods#0", until="/readyz"), timed("list"):
            counts = {count_in_pages(apiserver) for _ in range(_LISTS)}
        if counts != {options.pods}:
            raise RuntimeError(f"{options.pods} pods were created, and {counts} listed")
        with timed("start") as stop, apiserver.running(until=_FROM_CACHE):
            stop()
    return costs


def show(rounds: list[dict[str, dict[str, Cost]]], options: argparse.Namespace) -> None:
    """Print and save the median results across rounds."""
    tasks = {
        "create": f"create {options.pods:,} pods from {options.clients} clients",
        "list": f"list them {_LISTS} times, without the watch cache",
        "start": "start, and fill the watch cache",
    }
    columns = ("The apiserver's task", *for_both("Seconds", "CPU seconds"))
    table, rows = Table(*columns), []
    for line, task in tasks.items():
        medians = (
            median(getattr(each[system][line], field) for each in rounds)
            for field in Cost._fields
            for system in ("etcd", "zetcd")
        )
        rows.append((task, *(f"{each:.2f}" for each in medians)))
        table.add_row(*rows[-1])
    Console(width=max(100, Console().width), markup=False).print(table)
    save_table(
        "apiserver", "python -m bench apiserver", markdown(columns, rows), is_tls=options.is_tls
    )


def arguments() -> argparse.Namespace:
    """Parse the command-line arguments."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--program", default="kube-apiserver", help="default: from PATH")
    parser.add_argument("--pods", type=int, default=5_000)
    parser.add_argument("--clients", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--base-port", type=int, default=24_800)
    tls.add_argument(parser)
    options = parser.parse_args()
    found = shutil.which(options.program)
    if found is None:
        parser.error(
            f"there is no program {options.program}; `make suite NAME=bench-apiserver` installs one"
        )
    options.program = Path(found)
    return options


def main() -> None:
    """Run the benchmark and print a table of results."""
    options = arguments()
    settings = Options(base_port=options.base_port, is_tls=options.is_tls)
    rounds: list[dict[str, dict[str, Cost]]] = []
    with only_one(), interruptible():
        for number in range(options.rounds):
            rounds.append({})
            for system in order_of((ETCD, ZETCD), number):
                print(f"round {number + 1} of {options.rounds}: {system}", file=sys.stderr)
                rounds[-1][system] = measure(start_cluster(system, settings), options)
    show(rounds, options)
