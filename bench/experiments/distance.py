"""`python -m bench distance`: latency and catch-up time of zetcd and etcd with members 80 ms apart.

Three members run in separate network namespaces, with the same flags for both systems. The client is at the same site
as one follower. It sends requests first to that follower and then to the remote leader. Watches are opened sequentially
on a single stream, as in etcd's Go client. A ratio above 1 means that zetcd is slower. This benchmark must be run as
root.
"""

from __future__ import annotations

import argparse
import os
import queue
import socket
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from statistics import median
from typing import Final

from rich.console import Console
from rich.table import Table

from bench import tls
from bench.grpc_api import Api
from bench.guard import Directory, interruptible, only_one
from bench.peers.build import build_program
from bench.report.markdown import markdown
from bench.report.publishing import save_table
from bench.systems.cluster import MEMBERS, Cluster, ClusterLate
from bench.systems.member import MemberPlan, founder_flags
from bench.systems.network import PERFECT, Line, Machine, Network, network_missing
from zetcd.client import Client, LeaseSession, Lock
from zetcd.errors import ZetcdError
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

_LEADER, _NEAR, _BEHIND = range(MEMBERS)
_CLIENT_PORT, _PEER_PORT = 2379, 2380
#: The first few requests grow the TCP and HTTP/2 windows and are not measured.
_WARM_UPS, _REPEATS = 3, 7
_BEHIND_MEGABYTES: Final = 20
_PATIENCE_SECONDS: Final = 120.0


def cluster_on(
    machines: Sequence[Machine], system: str, program: Sequence[str], *, is_tls: bool = False
) -> Cluster:
    """Return a cluster with one member on each machine."""
    directory = Directory(system)
    peers = {
        f"m{number}": tls.url_of(tls.endpoint_at(_PEER_PORT, each.address, is_tls=is_tls))
        for number, each in enumerate(machines)
    }
    plans = []
    for number, machine in enumerate(machines):
        name, endpoint = f"m{number}", tls.endpoint_at(_CLIENT_PORT, machine.address, is_tls=is_tls)
        flags = (
            f"--data-dir={directory.path / name}",
            *founder_flags(name, peers, tls.url_of(endpoint)),
            *tls.member_flags(endpoint),
        )
        plans.append(MemberPlan(name, (*machine.prefix, *program, *flags), endpoint))
    return Cluster(system, plans, directory)


def _client(endpoint: str) -> Client:
    options = tls.client_options(endpoint)
    return Client(tls.url_of(endpoint), timeout=_PATIENCE_SECONDS, options=options)


def _seconds(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def _median_seconds(work: Callable[[], object]) -> float:
    return median([_seconds(work) for _ in range(_WARM_UPS + _REPEATS)][_WARM_UPS:])


def _open_watches(api: Api, count: int) -> None:
    requests: queue.Queue[bytes] = queue.Queue()
    responses = api.stream("Watch/Watch", iter(requests.get, b""))
    try:
        for number in range(count):
            create = pb.WatchCreateRequest(key=b"/watched/%d" % number)
            requests.put(pb.WatchRequest(create_request=create).SerializeToString())
            assert pb.WatchResponse.FromString(next(responses)).created
    finally:
        requests.put(b"")


def measure_calls(endpoint: str, watches: int) -> dict[str, float]:
    """Return the latency in seconds of each type of request to the given member."""
    large = pb.PutRequest(key=b"/large", value=os.urandom(1_000_000))
    client = _client(endpoint)
    with client, LeaseSession(client, ttl=600) as session, Api(endpoint) as api:
        lock = Lock(session, "/lock")
        return {
            "put": _median_seconds(api.put_one),
            "get": _median_seconds(partial(api.call, "KV/Range", pb.RangeRequest(key=b"/other"))),
            "put of 1 MB": _median_seconds(partial(api.call, "KV/Put", large)),
            "lock and unlock": _median_seconds(lambda: (lock.acquire(), lock.release())),
            f"open {watches} watches in a row": _seconds(partial(_open_watches, api, watches)),
        }


def _wait(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + _PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with suppress(OSError, ZetcdError):
            if condition():
                return
        time.sleep(0.02)
    raise ClusterLate(f"a member has not caught up within {_PATIENCE_SECONDS:.0f} s")


def measure_catch_up(cluster: Cluster, machine: Machine) -> dict[str, float]:
    """Restart a member that has missed writes, and time how long it takes to listen and then to catch up."""
    member = cluster.members[_BEHIND]
    member.stop()
    with _client(cluster.endpoints[_LEADER]) as client:
        for number in range(_BEHIND_MEGABYTES):
            client.put(f"/missed/{number}", os.urandom(1_000_000))
        client.put("/last")

    def listens() -> bool:
        with socket.create_connection((machine.address, _PEER_PORT)):
            return True

    member.start()
    with machine.entered():
        start = _seconds(partial(_wait, listens))
        with _client(member.plan.endpoint) as client:
            rest = _seconds(partial(_wait, lambda: client.get("/last", serializable=True).kvs))
    return {
        "a member restarts, until it listens": start,
        f"it then catches up on {_BEHIND_MEGABYTES} MB": rest,
    }


def measure(
    network: Network, system: str, program: Sequence[str], watches: int, *, is_tls: bool = False
) -> dict[str, float]:
    """Run all measurements on new simulated machines, and return each duration in seconds."""
    machines = [network.machine() for _ in range(MEMBERS)]
    network.set_line(network.home, machines[_NEAR], PERFECT)
    rows = {}
    with cluster_on(machines, system, program, is_tls=is_tls) as cluster:
        for place, number in (("nearby follower", _NEAR), ("distant leader", _LEADER)):
            print(f"{system}: calls at the {place}", file=sys.stderr)
            cluster.let_lead(_LEADER)
            calls = measure_calls(cluster.endpoints[number], watches)
            rows |= {f"{place}: {name}": seconds for name, seconds in calls.items()}
        print(f"{system}: catch-up", file=sys.stderr)
        return rows | measure_catch_up(cluster, machines[_BEHIND])


def main() -> None:
    """Run the benchmark and print a table of results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--round-trip", type=int, default=80, metavar="MS")
    parser.add_argument("--watches", type=int, default=300)
    tls.add_argument(parser)
    options = parser.parse_args()
    if reason := network_missing():
        parser.error(reason)
    # Build the programs now, because package registries are unreachable from inside the network namespaces.
    etcd, _ = build_program("etcd"), build_program("loadgen")
    line = Line(round_trip_ms=options.round_trip)
    with only_one(), interruptible(), Network(line, home_line=line) as network:
        run = partial(measure, network, watches=options.watches, is_tls=options.is_tls)
        theirs = run("etcd", [str(etcd)])
        ours = run("zetcd", [sys.executable, "-m", "zetcd", "etcd"])
    table = Table("", "etcd, ms", "zetcd, ms", "ratio")
    rows = []
    for name, seconds in theirs.items():
        rows.append((name, *(f"{1000 * each:,.0f}" for each in (seconds, ours[name]))))
        table.add_row(*rows[-1], f"{ours[name] / seconds:.2f}")
    Console(width=100).print(table)
    text = markdown(("Milliseconds", "etcd", "zetcd"), rows)
    save_table("distance", parser.prog, text, is_tls=options.is_tls)
