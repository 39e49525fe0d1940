"""`python -m bench tails`: the causes of tail latency for puts while members do background work.

Three nodes and one client run on this machine. The client sends 500 puts per second on a fixed schedule and measures
latency from the time each put was due. In every round, each background task is compared with a quiet period immediately
before it. For both periods, the output also shows the members' own timings for fdatasync calls, batches, background
work slices and Raft ticks. The task named "nothing" is a control that shows how much two quiet periods differ on this
machine.
"""

from __future__ import annotations

import argparse
import os
import re
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from random import Random
from statistics import median

from bench.drivers import run_native
from bench.histogram import Histogram
from bench.systems.zetcd import ZetcdCluster, temporary_cluster
from bench.workloads import chosen
from zetcd.client import Client
from zetcd.client.requests import put

_VALUE = b"v" * 400
#: Number of puts per transaction during setup, which is not measured.
_PUTS = 100
_WORK_SECONDS_MAX = 120.0
#: Delay before the background task begins, so that the client can start and warm up.
_LEAD_SECONDS = 1.0
#: An overestimate of the log bytes that the steady put load writes per second. It is less than twice the actual rate.
_LOG_BYTES_PER_SECOND = 260_000
_FILLER = b"f" * 50_000
#: The longest it takes for a node's status to reflect its current log size.
_STATUS_SECONDS = 2.1
#: The possible causes of put latency, and the metric that measures each one.
WAITS = {
    "fdatasync": "etcd_disk_wal_fsync_duration_seconds",
    "batch": "zetcd_apply_batch_duration_seconds",
    "slice": "zetcd_apply_slice_duration_seconds",
    "tick": "zetcd_raft_tick_lateness_seconds",
}
_BUCKET = re.compile(r'^(\w+)_bucket\{.*?le="([^"]+)"\} (\d+)$', re.MULTILINE)
_PERCENTILES = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}

#: Cumulative histogram bucket counts for each metric, summed across all members and labels.
Waits = dict[str, Counter[float]]


@dataclass(frozen=True)
class Work:
    """A long-running background task that members perform while serving puts."""

    name: str
    prepare: Callable[[ZetcdCluster, argparse.Namespace], None]
    do: Callable[[ZetcdCluster], None]


def fill(cluster: ZetcdCluster, numbers: Sequence[int]) -> None:
    """Write one key for each of the given numbers."""
    with Client(cluster.native) as client:
        for at in range(0, len(numbers), _PUTS):
            # Remove duplicates, because a transaction cannot put the same key twice.
            once = dict.fromkeys(numbers[at : at + _PUTS])
            puts = [put(b"tails/%08d" % number, _VALUE) for number in once]
            client.txn().then(*puts).commit()


def _log_bytes(arguments: argparse.Namespace) -> int:
    """Return the log size that triggers a checkpoint. Only the checkpoint task writes this much data."""
    return int(arguments.keys * 2 * len(_VALUE) + 3 * arguments.seconds * _LOG_BYTES_PER_SECOND)


def _await_line(cluster: ZetcdCluster, line: str) -> None:
    """Wait until every member has logged the given line."""
    deadline = time.monotonic() + _WORK_SECONDS_MAX
    while not all(line in member.log.read_text() for member in cluster.members):
        if time.monotonic() > deadline:
            raise RuntimeError(f'not every member has said "{line}"')
        time.sleep(0.25)


def _lengthen_log(cluster: ZetcdCluster, arguments: argparse.Namespace) -> None:
    """Write enough data that every member creates a checkpoint shortly after the quiet period."""
    wanted = _log_bytes(arguments) - int((arguments.seconds + 1) * _LOG_BYTES_PER_SECOND)
    time.sleep(_STATUS_SECONDS)
    written = int(cluster.statuses()[0].fact("snapshot", "log_bytes_since_mark") or "0")
    with Client(cluster.native) as client:
        for _ in range((wanted - written) // len(_FILLER)):
            client.put(b"filler", _FILLER)


def _await_checkpoints(cluster: ZetcdCluster) -> None:
    if any("checkpoint created" in member.log.read_text() for member in cluster.members):
        raise RuntimeError("a checkpoint was made in the quiet time")
    _await_line(cluster, "checkpoint created")


def _overwrite(cluster: ZetcdCluster, arguments: argparse.Namespace) -> None:
    """Build up history by overwriting random keys, with two puts for every three keys in the store."""
    keys = arguments.keys
    rng = Random(keys)
    fill(cluster, [rng.randrange(keys) for _ in range(keys * 2 // 3)])


def _compact(cluster: ZetcdCluster) -> None:
    """Compact the way Kubernetes does, so that the members delete the history after responding."""
    with Client(cluster.native) as client:
        client.compact(client.get(b"tails/").header.revision)
    _await_line(cluster, "finished scheduled compaction")


def _defragment(cluster: ZetcdCluster) -> None:
    for endpoint in cluster.native:
        with Client([endpoint], timeout=_WORK_SECONDS_MAX) as client:
            client.defragment()


def _save_snapshots(cluster: ZetcdCluster) -> None:
    for endpoint in cluster.native:
        with Client([endpoint], timeout=_WORK_SECONDS_MAX) as client:
            client.save_snapshot(len)


def _nothing(*_: object) -> None:
    pass


WORKS = (
    Work("nothing", _nothing, _nothing),
    Work("checkpoints", _lengthen_log, _await_checkpoints),
    Work("compaction", _overwrite, _compact),
    Work("defragmentation", _nothing, _defragment),
    Work("client snapshots", _nothing, _save_snapshots),
)


@dataclass
class Side:
    """The measurements from one period, either with or without a background task."""

    latencies: Histogram = field(default_factory=Histogram)
    waits: Waits = field(default_factory=dict)

    def shown(self) -> str:
        """Format the latency percentiles in milliseconds."""
        found = {name: self.latencies.percentile(share) for name, share in _PERCENTILES.items()}
        return "  ".join(
            f"{name} {'-' if value is None else f'{value / 1000:.1f}':>6}"
            for name, value in found.items()
        )

    def longest(self) -> str:
        """Format the p99 and maximum duration of each type of wait, as histogram bucket upper bounds."""
        parts = []
        for name, metric in WAITS.items():
            counts = self.waits.get(metric, Counter())
            total = counts.get(float("inf"), 0)
            if total:
                bounds = [bound for bound, count in sorted(counts.items()) if count >= 0.99 * total]
                longest = min(bound for bound, count in counts.items() if count == total)
                parts.append(f"{name} {1000 * bounds[0]:.1f}, {1000 * longest:.1f}")
        return "; ".join(parts)


def waits_of(text: str) -> Waits:
    """Parse the histograms listed in `WAITS` from a metrics page."""
    found: Waits = {metric: Counter() for metric in WAITS.values()}
    for metric, bound, count in _BUCKET.findall(text):
        if metric in found:
            found[metric][float(bound)] += int(count)
    return found


def _waits(cluster: ZetcdCluster) -> Waits:
    total: Waits = {metric: Counter() for metric in WAITS.values()}
    for endpoint in cluster.endpoints:
        url = f"http://{endpoint}/metrics"
        with urllib.request.urlopen(url, timeout=10) as page:
            for metric, counts in waits_of(page.read().decode()).items():
                total[metric].update(counts)
    return total


def _put_steadily(cluster: ZetcdCluster, seconds: float) -> Side:
    """Send 500 puts per second and return the measurements."""
    (workload,) = chosen(["put-open-500"])
    before = _waits(cluster)
    report = run_native(workload.spec(cluster.native, seconds=seconds, warmup=0.5))
    # Wait for the metrics to update. Members publish them twice per second.
    time.sleep(1.0)
    waits = _waits(cluster)
    for metric, counts in waits.items():
        counts.subtract(before[metric])
    return Side(Histogram(report.latencies["all"]), waits)


def measure(work: Work, arguments: argparse.Namespace) -> tuple[Side, Side, float]:
    """Return the results of a quiet period and of a period with the task, plus the task's duration.

    Both periods are measured on the same newly started cluster.
    """
    cluster = temporary_cluster(arguments.base_port, parent=arguments.dir)
    limits = f"[snapshot]\nlog-bytes-min = {_log_bytes(arguments)}\n"
    cluster.change_configs(lambda config: f"snapshot-count = 100\n{config}\n{limits}")
    with cluster, ThreadPoolExecutor(1) as others:
        fill(cluster, range(arguments.keys))
        work.prepare(cluster, arguments)
        # Flush the setup data now, so that the kernel does not write it back during the quiet period.
        os.sync()
        quiet = _put_steadily(cluster, arguments.seconds)
        done = others.submit(_timed, work, cluster)
        return quiet, _put_steadily(cluster, arguments.seconds), done.result()


def _timed(work: Work, cluster: ZetcdCluster) -> float:
    time.sleep(_LEAD_SECONDS)
    began = time.monotonic()
    work.do(cluster)
    return time.monotonic() - began


def run(arguments: argparse.Namespace) -> None:
    """Print each task's results in each round, followed by a summary of the ratios across rounds."""
    works = [each for each in WORKS if not arguments.works or each.name in arguments.works]
    ratios: dict[str, list[float]] = {each.name: [] for each in works}
    print("milliseconds; of waits what 99 % kept to, and the longest")
    for number in range(arguments.rounds):
        for work in works:
            quiet, busy, seconds = measure(work, arguments)
            ratio = busy.latencies.value_at(0.99) / max(1, quiet.latencies.value_at(0.99))
            ratios[work.name].append(ratio)
            print(f"{work.name}, round {number + 1}, took {seconds:.1f} s: p99 {ratio:.2f}x")
            for label, side in (("without", quiet), ("with", busy)):
                print(f"  {label:<8}{side.shown()}   {side.longest()}", flush=True)
    for name, found in ratios.items():
        print(f"{name:<17} p99 {median(found):.2f}x [{min(found):.2f} to {max(found):.2f}]")


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("works", nargs="*", help=", ".join(f'"{each.name}"' for each in WORKS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=10.0, help="of each of the two times")
    parser.add_argument("--keys", type=int, default=50_000)
    parser.add_argument("--base-port", type=int, default=24_400)
    parser.add_argument("--dir", help="the disk that is measured; default: that of temporary files")
    arguments = parser.parse_args()
    unknown = set(arguments.works) - {each.name for each in WORKS}
    if unknown:
        parser.error(f"no such work: {', '.join(sorted(unknown))}")
    run(arguments)
