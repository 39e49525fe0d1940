"""`python -m bench restoring`: the time it takes to restore a member from an archive and start serving.

The benchmark writes a million keys with 1 KiB values to a single-member cluster and archives its log. It then restores
and starts a new member as described in the manual. The reported memory usage is the memory allocated by the restore
process, excluding memory-mapped files.

With `--aged 1`, it instead times the commands on a tiny store whose archive has as many files as a busy week leaves.
"""

from __future__ import annotations

import argparse
import re
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from bench.aged_archive import Age, write_aged
from bench.systems.zetcd import temporary_cluster
from zetcd.client import Client, put

_ZETCD: Final = (sys.executable, "-m", "zetcd")
_KEYS_AT_ONCE: Final = 128
_QUOTA_BYTES: Final = 8 << 30


def fill(endpoint: str, keys: int, value_bytes: int) -> None:
    """Write the keys in batches, using one transaction per batch."""
    value = bytes(range(256)) * (value_bytes // 256)
    with Client(endpoint, timeout=60.0) as client:
        for first in range(0, keys, _KEYS_AT_ONCE):
            names = range(first, min(keys, first + _KEYS_AT_ONCE))
            client.txn().then(*(put(b"key/%09d" % each, value) for each in names)).commit()


def run(*arguments: str | Path) -> str:
    """Run a command and return a summary of its elapsed time, CPU time and peak allocated memory."""
    begun, used, most = time.monotonic(), children_seconds(), 0
    process = subprocess.Popen([*_ZETCD, *map(str, arguments)], stdout=subprocess.DEVNULL)
    status = Path(f"/proc/{process.pid}/status")
    while process.poll() is None:
        found = re.search(r"RssAnon:\s+(\d+) kB", status.read_text())
        most = max(most, int(found[1]) // 1024 if found else 0)
        time.sleep(0.05)
    assert process.returncode == 0, arguments
    seconds, cpu = time.monotonic() - begun, children_seconds() - used
    return f"{seconds:.1f} s, {cpu:.1f} s of CPU, {most} MiB"


def children_seconds() -> float:
    """Return the total CPU time of all child processes that have exited."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def time_commands(age: Age) -> None:
    """Print the cost of each command that reads an old archive without a running cluster."""
    with tempfile.TemporaryDirectory(prefix="zetcd-bench-") as scratch:
        archive, old = Path(scratch, "archive"), age.segments // 7
        write_aged(archive, age)
        for command in (
            ("list",),
            ("restore", f"--data-dir={scratch}/data", "--from"),
            ("get", f"--to-revision={old}"),
            ("log", f"--from-revision={age.segments - 10}"),
            ("verify",),
            ("prune", "--keep=167h", "--yes"),
        ):
            print(f"{command[0]}:", run("backup", *command, archive), flush=True)


def main() -> int:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--base-port", type=int, default=23_900)
    parser.add_argument("--aged", type=float, default=0, help="weeks' worth of archived files")
    options = parser.parse_args()
    if options.aged:
        time_commands(Age().times(options.aged))
        return 0
    cluster = temporary_cluster(options.base_port, members=1)
    cluster.change_configs(lambda text: f"quota-backend-bytes = {_QUOTA_BYTES}\n{text}")
    archive, home = cluster.directory.path / "archive", cluster.directory.path / "node0"
    config = home / "config.toml"
    with cluster:
        archive.mkdir()
        fill(cluster.native[0], options.keys, options.value_bytes)
        print("archived:", run("backup", "run", config, "--to", archive, "--once"))
        cluster.members[0].stop()
        (home / "data").rename(home / "lost")
        where = ("--data-dir", home / "data", "--initial-cluster-token", "restored")
        url = f"tcp://127.0.0.1:{options.base_port + 1}"
        member = ("--name", "node0", "--initial-advertise-peer-urls", url)
        print("restored:", run("backup", "restore", "--from", archive, *where, *member))
        config.write_text(f'initial-cluster-token = "restored"\n{config.read_text()}')
        begun = time.monotonic()
        cluster.members[0].start()
        cluster.wait_ready()
        with Client(cluster.native[0], timeout=60.0) as client:
            count = client.get(b"\0", range_end=b"\0", count_only=True).count
            print(f"served after {time.monotonic() - begun:.1f} s more: {count} keys")
    return 0
