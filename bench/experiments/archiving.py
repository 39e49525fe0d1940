"""`python -m bench archiving`: the impact of continuous backup on cluster performance.

Two three-member clusters run side by side, and `zetcd backup run` archives the log of a member in one of them. Because
a shared machine's performance varies from minute to minute, runs alternate between the clusters and are compared in
pairs. The benchmark waits for the archive to catch up between runs.

With `--aged 1`, it instead measures how long changes wait while an archiver lists and prunes a busy week's files.
"""

from __future__ import annotations

import argparse
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import psutil
from rich.console import Console
from rich.table import Table

from bench.aged_archive import Age, make_older
from bench.drivers import run_native
from bench.histogram import Histogram
from bench.load import run_load
from bench.systems.zetcd import ZetcdCluster, temporary_cluster
from bench.workloads import chosen
from zetcd.backup.catalog import archives_in
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.client import Client
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest
from zetcd.runtime.files.archive_hold import read_hold

_FIGURES: Final = (
    "100 clients: puts/s",
    "100 clients: 99 % within, ms",
    "500 puts/s: 99 % within, ms",
)
_PATIENCE_SECONDS: Final = 120.0


class Stretch(NamedTuple):
    """The results of one run, in the same order as `_FIGURES`."""

    rate: float
    closed_ms: float
    open_ms: float


def stretch(cluster: ZetcdCluster, seconds: float) -> Stretch:
    """Send puts as fast as possible, and then at a fixed rate."""

    def body(_: int, number: int) -> bytes:
        return encode(PutRequest(b"bench/%010d" % (number % 100_000), b"v" * 256))

    result = run_load(cluster.native, clients=100, seconds=seconds, make_body=body)
    (workload,) = chosen(["put-open-500"])
    report = run_native(workload.spec(cluster.native, seconds=seconds, warmup=0.5))
    slow = Histogram(report.latencies["all"]).percentile(0.99)
    assert slow is not None
    return Stretch(result.rate, result.percentile(0.99), slow / 1000)


@contextmanager
def archiving(member: Path, archive: Path, *flags: str) -> Iterator[psutil.Process]:
    """Archive a member's log as described in the manual."""
    command = [sys.executable, "-m", "zetcd", "backup", "run", str(member / "config.toml")]
    process = subprocess.Popen([*command, "--to", str(archive), *flags])
    try:
        yield psutil.Process(process.pid)
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait()


def wait_for(cluster: ZetcdCluster, index: int = 0) -> None:
    """Wait until the entry ``index``, or else every committed entry, has been archived."""
    committed = index or max(int(node.fact("raft", "committed")) for node in cluster.statuses())
    until = time.monotonic() + _PATIENCE_SECONDS
    path = str(cluster.directory.path / "node0" / "data" / "wal" / "archived")
    while (hold := read_hold(path)) is None or hold.archived < committed:
        assert time.monotonic() < until, "the archive does not catch up"
        time.sleep(0.2)


def time_changes(age: Age, base_port: int, rounds: int) -> None:
    """Print how long each change takes to reach an old archive, and the archiver's peak memory."""
    cluster = temporary_cluster(base_port, members=1)
    # Each request becomes an entry, and thus a segment, of its own.
    single = "[gateway]\nbatch-requests-max = 1\nbatches-inflight-max = 512\n"
    cluster.change_configs(lambda text: f"{text}\n{single}")
    home, root = cluster.directory.path / "node0", cluster.directory.path / "archive"
    root.mkdir()
    body = encode(DeleteRangeRequest(b"none"))
    with cluster, Client(cluster.native[0], timeout=_PATIENCE_SECONDS) as client:
        with archiving(home, root):
            wait_for(cluster)
            while client.status().raft_index < age.segments:
                run_load(cluster.native, clients=400, seconds=0.5, make_body=lambda *_: body)
        make_older(root, archives_in(DirectoryStore(root))[0].archive, age)
        with archiving(home, root, "--keep=6d", "--keep-daily=30") as process:
            for number in range(rounds + 1):
                client.put(b"key", b"value")
                begun, used = time.monotonic(), sum(process.cpu_times()[:2])
                wait_for(cluster, client.status().raft_index)
                seconds, cpu = time.monotonic() - begun, sum(process.cpu_times()[:2]) - used
                label = "change" if number else "start and change"
                print(f"{label}: {seconds:.1f} s, {cpu:.1f} s of CPU", flush=True)
            peak = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())
            print(f"archiver: at most {int(peak[0]) >> 10} MiB")


def main() -> int:
    """Run the benchmark and print a table of results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5.0, help="length of a stretch")
    parser.add_argument("--rounds", type=int, default=7, help="pairs of stretches")
    parser.add_argument("--base-port", type=int, default=23_800)
    parser.add_argument("--aged", type=float, default=0, help="weeks' worth of archived files")
    options = parser.parse_args()
    if options.aged:
        time_changes(Age().times(options.aged), options.base_port, options.rounds)
        return 0
    pairs: list[tuple[Stretch, Stretch]] = []
    with tempfile.TemporaryDirectory(prefix="zetcd-bench-") as directory:
        plain = temporary_cluster(options.base_port)
        archived = temporary_cluster(options.base_port + 40)
        with (
            plain,
            archived,
            archiving(archived.directory.path / "node0", Path(directory)) as process,
        ):
            for number in range(options.rounds + 1):
                found = {}
                for each in (plain, archived) if number % 2 else (archived, plain):
                    found[each] = stretch(each, options.seconds)
                    wait_for(archived)
                if number:
                    # Discard the first round, which is a warm-up.
                    pairs.append((found[plain], found[archived]))
            used, memory = process.cpu_times(), process.memory_info().rss
            with Client(archived.native[0]) as client:
                revision = client.get(b"\0").header.revision
    show(pairs)
    print(
        f"archiver: {(used.user + used.system) / revision * 1e6:.1f} us of CPU for each put, {memory >> 20} MiB"
    )
    return 0


def show(pairs: Sequence[tuple[Stretch, Stretch]]) -> None:
    """Print the median results and the ratios between paired runs."""
    table = Table("figure", "without", "archived", "ratio [least to most]")
    for number, name in enumerate(_FIGURES):
        one, other = ([each[side][number] for each in pairs] for side in (0, 1))
        ratios = [after / before for before, after in zip(one, other, strict=True)]
        spread = f"{median(ratios):.2f} [{min(ratios):.2f} to {max(ratios):.2f}]"
        table.add_row(name, f"{median(one):,.1f}", f"{median(other):,.1f}", spread)
    Console(width=100).print(table)
