"""`python -m bench clients`: the Go and Rust clients on zetcd, compared with clientv3 on etcd.

Two three-member clusters run side by side. Because a shared machine's performance varies from minute to minute, the
clients take turns and are compared within each round. All callers in a program share one client, which is connected to
the leader. The benchmark takes about two minutes once the programs are built.
"""

from __future__ import annotations

import argparse
import itertools
import shutil
import subprocess
import sys
from statistics import median
from typing import Final

from bench.drivers import DriverFailed, _run, load_keys
from bench.floor import measure_floor
from bench.guard import (
    ROOT,
    RUNS_DIR,
    Directory,
    Refused,
    end_if_interrupted,
    interruptible,
    only_one,
)
from bench.machine import machine_facts, versions
from bench.peers.build import BuildFailed, BuildUnavailable, build_program
from bench.results import Report, Spec
from bench.systems import Cluster, ClusterFailed, etcd_cluster, zetcd_cluster
from bench.workloads import SEED

REFERENCE: Final = "clientv3, etcd"
_FLOOR: Final = "sockets and disk alone"
#: Maps each client to its directory, its build command and the resulting executable.
_BUILDS: Final = {
    "Go, zetcd": ("clients/go", "go build -o build/load ./internal/load", "build/load"),
    "Rust, zetcd": (
        "clients/rust",
        "cargo build --quiet --locked --release --target-dir target --example load",
        "target/release/examples/load",
    ),
}
_KEYS: Final = 10_000
_WORK: Final[Spec] = {
    "connections": 1,
    "warmup_seconds": 0.5,
    "timeout_seconds": 7.0,
    "seed": SEED,
    "key_bytes": 16,
    "value_bytes": 256,
    "keys": _KEYS,
    "preload": _KEYS,
}

#: The reports from all rounds, keyed by request type and number of callers, and then by client.
Results = dict[tuple[str, int], dict[str, list[Report]]]


def build_clients() -> dict[str, list[str]]:
    """Build the clients and return their commands. Warn about and skip any whose compiler is missing."""
    commands = {REFERENCE: [str(build_program("loadgen")), "run"]}
    for name, (directory, build, program) in _BUILDS.items():
        command = build.split()
        if shutil.which(command[0]) is None:
            print(f"{directory}: skipped, {command[0]} is not installed", file=sys.stderr)
            continue
        if subprocess.run(command, cwd=ROOT / directory, check=False).returncode:
            raise BuildFailed(f"{directory}: `{build}` has failed")
        commands[name] = [str(ROOT / directory / program)]
    return commands


def stretch(command: list[str], cluster: Cluster, spec: Spec) -> Report:
    """Run one client against the leader. Raise `DriverFailed` if any request fails."""
    end_if_interrupted()
    cluster.wait_ready()
    endpoint = (cluster.native or cluster.endpoints)[cluster.leader()]
    report = _run(command, {**spec, "endpoints": [endpoint], "is_loaded": True}, 0.0)
    if report.failed or not report.measured:
        raise DriverFailed(f"{cluster.system}: {report.errors or 'no call was answered'}")
    return report


def measure(base_port: int, seconds: float, rounds: int) -> Results:
    """Start both clusters, and run every workload with every client in each round."""
    commands, work = build_clients(), {**_WORK, "seconds": seconds}
    names = list(commands)
    results: Results = {}
    with (
        etcd_cluster(build_program("etcd"), Directory("etcd"), base_port) as etcd,
        zetcd_cluster(Directory("zetcd"), base_port + 50) as zetcd,
    ):
        for cluster in (etcd, zetcd):
            load_keys({**work, "endpoints": cluster.endpoints})
        # Measure gets first, because the puts leave the faster system with a longer history.
        for kind, callers in itertools.product(("get", "put"), (1, 100)):
            print(f"{kind}-{callers} ...", file=sys.stderr)
            reports = results[kind, callers] = {name: [] for name in names}
            spec = {**work, "kind": kind, "clients": callers}
            for first, turn in itertools.product(range(rounds), range(len(names))):
                name = names[(first + turn) % len(names)]
                cluster = etcd if name == REFERENCE else zetcd
                reports[name].append(stretch(commands[name], cluster, spec))
                if name == REFERENCE and callers == 1:
                    floor = measure_floor(kind, seconds, RUNS_DIR)
                    reports.setdefault(_FLOOR, []).append(floor)
    return results


def table(results: Results) -> str:
    """Return a Markdown table of the median results across rounds."""
    lines = [
        (
            "| Call | Callers | Client, server | Calls/s | Times clientv3 [least to most] "
            "| Client's CPU for a call, µs | Client's CPU, % of a core |"
        ),
        "| --- | ---: | --- | ---: | ---: | ---: | ---: |",
    ]
    for (kind, callers), clients in results.items():
        for name, reports in clients.items():
            pairs = zip(reports, clients[REFERENCE], strict=True)
            ratios = [own.rate / other.rate for own, other in pairs]
            spread = f"{median(ratios):.2f} [{min(ratios):.2f} to {max(ratios):.2f}]"
            figures = (
                f"{median(each.rate for each in reports):,.0f}",
                "1" if name == REFERENCE else spread,
                f"{median(each.cpu_seconds / each.measured for each in reports) * 1e6:.1f}",
                f"{median(each.cpu_seconds / each.seconds for each in reports) * 100:.0f}",
            )
            lines.append(f"| {kind} | {callers} | {name} | {' | '.join(figures)} |")
    return "\n".join(lines)


def main() -> int:
    """Run the benchmark and print the results, along with details of the machine and software versions."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=2.5, help="length of a client's turn")
    parser.add_argument("--rounds", type=int, default=3, help="turns of each client in each row")
    parser.add_argument("--base-port", type=int, default=23_800, help="the first of 100 ports")
    options = parser.parse_args()
    if options.rounds < 1 or not options.seconds > 0:
        parser.error("--rounds and --seconds must be above 0")
    facts = machine_facts(ROOT) | versions()
    try:
        with interruptible(), only_one():
            print(table(measure(options.base_port, options.seconds, options.rounds)))
    except (Refused, BuildUnavailable, BuildFailed, ClusterFailed, DriverFailed) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    print("\n" + "; ".join(f"{name}: {fact}" for name, fact in facts.items()))
    return 0
