"""`python -m bench put_cost`: each actor's instructions and system calls per put and get.

One client sends requests to three members that run under callgrind, whose counts are not affected by other activity on
the machine. The members run about forty times slower under callgrind, which would exaggerate the cost of timers. To
compensate, the benchmark uses a long tick interval and subtracts the work that an idle cluster does in the same amount
of time.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import time
from collections import Counter
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path

import psutil

from bench.guard import RUNS_DIR, Directory, interruptible, only_one
from bench.systems.zetcd import ZetcdCluster, zetcd_cluster
from zetcd.client import Client
from zetcd.common.compiled import kind_of_modules

_ACTORS = ("etcd-gateway", "gateway", "raft", "wal", "apply")
_EVENTS = ("instructions", "system calls")
_SETTINGS = (
    "heartbeat-interval = 1000\nelection-timeout = 10000\nsupervisor.silent-seconds-max = 120\n"
)
_START_SECONDS_MAX = 600.0
_WARM_UP_CALLS = 50

#: Counts keyed by actor and event.
Counts = Counter[tuple[str, str]]


def counted_cluster(directory: Directory, base_port: int) -> ZetcdCluster:
    """Return a cluster whose members run under callgrind, with instrumentation initially disabled."""
    cluster = zetcd_cluster(directory, base_port)
    callgrind = (
        # Callgrind writes its output to the current directory, and cannot map as much memory as the store normally
        # requests.
        *("env", f"--chdir={directory.path}", "prlimit", f"--as={32 << 30}"),
        *("valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", "--collect-systime=yes"),
        "--trace-children=yes",
    )
    for member in cluster.members:
        file = Path(member.plan.command[-1])
        file.write_text(_SETTINGS + file.read_text())
        member.plan = replace(member.plan, command=(*callgrind, *member.plan.command))
    return cluster


def _actors(cluster: ZetcdCluster) -> dict[int, str]:
    """Return the actors involved in a put, keyed by PID.

    The kernel truncates process names to 15 characters.
    """
    return {
        process.pid: actor
        for member in cluster.members
        for process in psutil.Process(member.pid).children(recursive=True)
        for actor in _ACTORS
        if process.name().startswith(f"zetcd:{actor}"[:15])
    }


def _tell(actors: dict[int, str], *command: str) -> None:
    """Send a callgrind command to all of the processes in parallel."""
    told = [
        subprocess.Popen(["vgdb", f"--pid={pid}", *command], stderr=subprocess.DEVNULL)
        for pid in actors
    ]
    if {each.wait() for each in told} != {0}:
        raise SystemExit(f"bench: callgrind refused {' '.join(command)}")


def _dump(actors: dict[int, str], folder: Path, number: int) -> Counts:
    """Return the counts collected since the previous dump."""
    _tell(actors, "dump")
    counts: Counts = Counter()
    for pid, actor in actors.items():
        text = (folder / f"callgrind.out.{pid}.{number}").read_text()
        (totals,) = re.findall(r"(?m)^totals: (\d+) (\d+)", text)
        for event, count in zip(_EVENTS, totals, strict=True):
            counts[actor, event] += int(count)
    return counts


def measure(cluster: ZetcdCluster, count: int, *, is_native: bool = False) -> dict[str, Counts]:
    """Measure the cost of sending `count` puts and `count` linearizable gets to the leader."""
    actors, folder = _actors(cluster), cluster.directory.path
    leader = cluster.leader()
    endpoint = cluster.native[leader] if is_native else f"http://{cluster.endpoints[leader]}"
    costs: dict[str, Counts] = {}
    with Client([endpoint], timeout=30) as client:
        _tell(actors, "instrumentation", "on")
        for name, call in (("put", partial(client.put, value=bytes(256))), ("get", client.get)):
            for number in range(_WARM_UP_CALLS):
                call(b"warm/%08d" % number)
            _tell(actors, "zero")
            began = time.monotonic()
            for number in range(count):
                call(b"bench/%08d" % number)
            seconds = time.monotonic() - began
            busy = _dump(actors, folder, 2 * len(costs) + 1)
            time.sleep(seconds)
            costs[name] = busy - _dump(actors, folder, 2 * len(costs) + 2)
    return costs


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--puts", type=int, default=500, help="and as many gets")
    parser.add_argument("--native", action="store_true", help="use the native protocol")
    parser.add_argument("--base-port", type=int, default=24_800)
    parser.add_argument("--keep", type=Path, help="a directory for callgrind's profiles")
    arguments = parser.parse_args()
    if not shutil.which("valgrind"):
        parser.error("valgrind is missing (Debian: apt install valgrind)")
    with interruptible(), only_one(RUNS_DIR):
        cluster = counted_cluster(Directory("zetcd", RUNS_DIR), arguments.base_port)
        cluster.start_seconds_max = _START_SECONDS_MAX
        with cluster:
            costs = measure(cluster, arguments.puts, is_native=arguments.native)
            for pid, actor in _actors(cluster).items() if arguments.keep else ():
                arguments.keep.mkdir(exist_ok=True)
                shutil.copy(
                    cluster.directory.path / f"callgrind.out.{pid}.1",
                    arguments.keep / f"{actor}.{pid}",
                )
    print(f"{kind_of_modules():<18}", *(f"{each:>13}" for each in (*_ACTORS, "all")))
    for (name, counts), event in product(costs.items(), _EVENTS):
        row = [counts[actor, event] / arguments.puts for actor in _ACTORS]
        print(f"{name} {event:<14}", *(f"{each:>13,.0f}" for each in (*row, sum(row))))
