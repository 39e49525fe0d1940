"""Prints the work of one request in each actor of three members: ``python -m bench.work``."""

from __future__ import annotations

import argparse
import collections
import json
import signal
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import psutil

from bench import builds, guard, tls
from bench.accounting import role_of, wakeups_of
from bench.counters import TASK_CLOCK, Counter, system_calls
from bench.drivers import run_go
from bench.histogram import Histogram
from bench.systems.zetcd import ZetcdCluster, zetcd_cluster

_PYTHON, _SYSTEM, _WAKEUPS, _CPU = _COLUMNS = ("Python calls", "system calls", "wake-ups", "CPU µs")
#: Amounts by actor, such as "leader raft", and then by column or by function.
type Work = dict[str, collections.Counter[str]]


def _cluster(arguments: argparse.Namespace, build: Path | None) -> ZetcdCluster:
    directory = guard.Directory("work")
    cluster = zetcd_cluster(directory, arguments.base_port, is_tls=arguments.is_tls)
    counted = ("-P", str(Path(__file__).with_name("counted_member.py")))
    for member in cluster.members:
        command = member.plan.command
        if not arguments.times:
            command = (command[0], *counted, *command[3:])
        prefix = builds.prefix(build) if build else ("env",)
        member.plan = replace(
            member.plan, command=(*prefix, f"CALLS_DIRECTORY={directory.path}", *command)
        )
    return cluster


def _actors(cluster: ZetcdCluster) -> dict[psutil.Process, str]:
    found, leader = {}, cluster.leader()
    for number, member in enumerate(cluster.members):
        for process in psutil.Process(member.pid).children(recursive=True):
            if (role := role_of(" ".join(process.cmdline()))) != "spawner":
                found[process] = f"{'leader' if number == leader else 'followers'} {role}"
    return found


def _take_calls(cluster: ZetcdCluster, process: psutil.Process) -> dict[str, int]:
    path = cluster.directory.path / str(process.pid)
    path.unlink(missing_ok=True)
    process.send_signal(signal.SIGUSR2)
    cluster.wait(path.exists, f"the counts of process {process.pid}", 30)
    return dict(json.loads(path.read_text()))


def _during(cluster: ZetcdCluster, action: Callable[[], object], *, has_calls: bool) -> Work:
    """Return the actors' work during ``action``."""
    actors, work = _actors(cluster), collections.defaultdict(collections.Counter[str])
    for process in actors if has_calls else ():
        _take_calls(cluster, process)
    counters = {
        each: (
            Counter(each.pid, system_calls()),
            Counter(each.pid, TASK_CLOCK),
            wakeups_of(each.pid),
        )
        for each in actors
    }
    action()
    for process, (calls, clock, wakeups) in counters.items():
        amounts = {_SYSTEM: calls.close(), _CPU: clock.close() // 1000}
        work[actors[process]].update(amounts | {_WAKEUPS: wakeups_of(process.pid) - wakeups})
    for process in actors if has_calls else ():
        functions = _take_calls(cluster, process)
        work[actors[process]].update(functions | {_PYTHON: sum(functions.values())})
    return work


def _measure(arguments: argparse.Namespace, build: Path | None) -> None:
    with _cluster(arguments, build) as cluster:
        spec = {
            "kind": arguments.kind,
            "endpoints": cluster.endpoints,
            "clients": 30 if arguments.times else 1,
            "connections": 3,
            "rate": arguments.rate,
            "seconds": arguments.seconds,
            "warmup_seconds": 0.0,
            "value_bytes": 256,
            "keys": 100,
            "preload": 100,
        }
        run_go(spec | {"seconds": 2.0})
        reports = []
        during = partial(_during, cluster, has_calls=not arguments.times)
        work = during(lambda: reports.append(run_go(spec | {"is_loaded": True})))
        if not arguments.times:
            for actor, idle in during(partial(time.sleep, arguments.seconds)).items():
                work[actor].subtract(idle)
    (report,) = reports
    _print(work, report.operations, arguments)
    if arguments.times:
        print(f"median: {Histogram(report.latencies['all']).value_at(0.5)} µs")


def _print(work: Work, count: int, arguments: argparse.Namespace) -> None:
    columns = _COLUMNS[1:] if arguments.times else _COLUMNS[:-1]
    total = collections.Counter[str]()
    for each in work.values():
        total.update(each)
    print(f"{'':24}" + "".join(f"{each:>14}" for each in columns))
    for actor, amounts in (*sorted(work.items()), ("all", total)):
        if amounts[_WAKEUPS] >= count / 20:
            print(f"{actor:24}" + "".join(f"{amounts[each] / count:14.1f}" for each in columns))
        for name, calls in amounts.most_common() if actor in arguments.functions else ():
            if name not in _COLUMNS and calls >= count / 10:
                print(f"{calls / count:10.1f}  {name}")


def main() -> None:
    """Measure this tree, or each of the given builds."""
    parser = argparse.ArgumentParser(prog="python -m bench.work", description=__doc__)
    parser.add_argument("kind", choices=("put", "get"))
    parser.add_argument("--rate", type=float, default=30.0, help="requests a second")
    parser.add_argument("--seconds", type=float, default=10.0)
    parser.add_argument(
        "--functions",
        action="append",
        default=[],
        metavar="ACTOR",
        help="also list the calls of each function, such as for 'leader raft' or 'all'",
    )
    parser.add_argument(
        "--times",
        action="store_true",
        help="measure CPU time and latency with independent clients, instead of counting calls",
    )
    parser.add_argument("--base-port", type=int, default=25_000)
    builds.add_argument(parser)
    tls.add_argument(parser)
    arguments = parser.parse_args()
    try:
        chosen: dict[str, Path | None] = {**builds.parse(arguments.build)}
    except ValueError as error:
        parser.error(str(error))
    if not system_calls().number:
        print("System calls are counted only for root, with tracefs mounted.", file=sys.stderr)
    for name, build in (chosen or {"this tree": None}).items():
        print(f"\nOne {arguments.kind} in {name}", flush=True)
        _measure(arguments, build)


if __name__ == "__main__":
    with guard.interruptible():
        main()
