"""`python -m bench console`: the cost of console requests on a member with a million keys.

The benchmark sends the console's HTTP requests to one member and reads the gateway's CPU time from the kernel, so other
activity on the machine has little effect. It then compares the member's total CPU usage with and without ten overview
pages open.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import json
import statistics
import sys
import tempfile
import time
from base64 import b64encode
from pathlib import Path

import psutil
from rich.console import Console
from rich.table import Table

from bench.large_calls import LEASE, Api
from bench.systems import ClusterFailed
from bench.systems.lone_member import TXN_OPS_MAX, LoneMember
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

_ROUNDS = 9
_PAGES = 10
_POLL_SECONDS = 5


def put_keys(api, keys, lease=0):
    for first in range(0, len(keys), TXN_OPS_MAX):
        request = pb.TxnRequest()
        for key in keys[first : first + TXN_OPS_MAX]:
            put = request.success.add().request_put
            put.key, put.value, put.lease = key, b"v" * 16, lease
        api.call("KV/Txn", request)


def fill(api, count):
    """Write keys under a thousand prefixes, plus data that is expensive for the console to read.

    The expensive data consists of deleted keys, long keys, large values and leases.
    """
    put_keys(api, [b"gone/%05d" % number for number in range(count // 20)])
    api.call("KV/DeleteRange", pb.DeleteRangeRequest(key=b"gone/", range_end=b"gone0"))
    each = max(1, count // 1000)
    put_keys(api, [b"tree/%04d/%07d" % (number // each, number) for number in range(count)])
    put_keys(api, [b"long/%04d" % number + b"x" * 2000 for number in range(200)])
    for _ in range(25):
        api.call("KV/Put", pb.PutRequest(key=b"large", value=bytes(1_000_000)))
    for lease in range(LEASE, LEASE + 60):
        api.grant(lease, 86_400)
        put_keys(api, [b"leased/%d/%d" % (lease, number) for number in range(150)], lease)


def calls():
    """Return the path and body of each request, keyed by a description of the data it fetches."""

    def children(prefix, separator=b"/", **more):
        names = {"prefix": prefix, "separator": separator}
        encoded = {name: b64encode(value).decode() for name, value in names.items()}
        return "zetcd/children", {**encoded, "limit": 100, **more}

    return {
        "overview": ("zetcd/overview", {}),
        "names at the top": children(b""),
        "100 large prefixes": children(b"tree/"),
        "keys of one prefix": children(b"tree/0500/"),
        "keys without a separator": children(b"tree/", b""),
        "names before most keys were put": children(b"tree/", revision=2),
        "only deleted keys": children(b"gone/"),
        "keys of 2 KB": children(b"long/"),
        "history of values of 1 MB": ("zetcd/history", {"key": "bGFyZ2U=", "limit": 20}),
        "50 leases": ("zetcd/leasepage", {"limit": 50, "keys": 1}),
    }


def cpu_seconds(pids):
    threads = [each for pid in pids for each in Path(f"/proc/{pid}/task").iterdir()]
    return sum(int((each / "schedstat").read_text().split()[0]) for each in threads) / 1e9


def post(connection, path, body):
    connection.request("POST", f"/v3/{path}", json.dumps(body))
    response = connection.getresponse()
    answer = response.read()
    assert response.status == 200, answer
    return answer


def call_table(member, connection):
    names = {pid: " ".join(psutil.Process(pid).cmdline()) for pid in member.pids()}
    (gateway,) = (pid for pid, name in names.items() if "etcd-gateway" in name)
    table = Table("call", "gateway ms, median", "highest", "KB")
    for name, (path, body) in calls().items():
        costs = []
        for _ in range(_ROUNDS):
            before = cpu_seconds([gateway])
            size = len(post(connection, path, body))
            # The kernel updates the gateway's CPU time the next time the process sleeps.
            time.sleep(0.05)
            costs.append(1000 * (cpu_seconds([gateway]) - before))
        figures = (statistics.median(costs), max(costs), size / 1000)
        table.add_row(name, *[f"{each:.1f}" for each in figures])
    return table


def percent_of_a_core(member, connection, pages, seconds):
    """Return the member's total CPU usage while the given number of overview pages are polling it."""
    pids, began = member.pids(), time.monotonic()
    before, polls = cpu_seconds(pids), pages * seconds // _POLL_SECONDS
    for number in range(polls):
        time.sleep(max(0, began + number * seconds / polls - time.monotonic()))
        post(connection, "zetcd/overview", {"since": int(time.time()) - _POLL_SECONDS})
    time.sleep(max(0, began + seconds - time.monotonic()))
    return 100 * (cpu_seconds(pids) - before) / (time.monotonic() - began)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=20, help="of each of six windows")
    parser.add_argument("--base-port", type=int, default=23_790)
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        LoneMember(
            Path(directory, "data"), options.base_port, etcd=None, heap_bytes=2**32
        ) as member,
        contextlib.closing(http.client.HTTPConnection(member.address, timeout=60)) as connection,
    ):
        pids = member.pids()
        print(f"putting {options.keys:,} keys", file=sys.stderr)
        with Api(member.address) as api:
            fill(api, options.keys)
        Console().print(call_table(member, connection))
        for _ in range(3):
            # The member retains detailed data for several seconds after the last overview request, so wait before
            # measuring its idle CPU usage.
            time.sleep(15)
            idle, busy = (
                percent_of_a_core(member, connection, pages, options.seconds)
                for pages in (0, _PAGES)
            )
            print(f"% of a core: {idle:.2f} idle, {busy:.2f} with {_PAGES} pages", flush=True)
        if pids - member.pids():
            raise ClusterFailed("one of the member's processes exited")
