"""Measures test cluster startup time, and the Python client's get performance with one and eight threads.

python -m bench.micro.python_client [PYTHON]

PYTHON is the interpreter of another zetcd installation to compare with. Single-threaded runs alternate between the two
installations.
"""

from __future__ import annotations

import subprocess
import sys
import time
from statistics import median

from zetcd.testing import Cluster

ROUNDS = 7
#: A script that prints the elapsed time and CPU time per get, in microseconds. It must work with every zetcd release.
GETS = """
import sys, time
from concurrent.futures import ThreadPoolExecutor
from zetcd.client import Client

threads, count = int(sys.argv[2]), 1600
with Client(sys.argv[1], timeout=30) as client, ThreadPoolExecutor(threads) as pool:
    client.put(b"key", bytes(100))
    begun, used = time.perf_counter(), time.process_time()
    list(pool.map(lambda _: [client.get(b"key") for _ in range(count // threads)], range(threads)))
    print((time.perf_counter() - begun) / count * 1e6, (time.process_time() - used) / count * 1e6)
"""


def start_seconds(members: int) -> float:
    begun = time.perf_counter()
    with Cluster(members) as cluster, cluster.client() as client:
        client.put("key")
        return time.perf_counter() - begun


def compare_gets(endpoint: str, cases: dict[str, tuple[str, int]]) -> None:
    samples = {name: [] for name in cases}
    for _ in range(ROUNDS):
        for name, (python, threads) in cases.items():
            output = subprocess.check_output([python, "-Pc", GETS, endpoint, str(threads)])
            samples[name].append([float(each) for each in output.split()])
    for name, rows in samples.items():
        elapsed, used = map(median, zip(*rows, strict=True))
        print(f"{endpoint.partition(':')[0]}, {name}: {elapsed:.0f} us a get, {used:.0f} us of CPU")


def main() -> None:
    for members in (1, 3):
        seconds = median(start_seconds(members) for _ in range(3))
        print(f"test cluster of {members}: first write after {seconds:.2f} s")
    cases = {"1 thread": (sys.executable, 1), "8 threads": (sys.executable, 8)}
    cases |= {f"1 thread of {each}": (each, 1) for each in sys.argv[1:]}
    with Cluster() as cluster:
        for endpoint in (cluster.endpoints, cluster.http_endpoints):
            compare_gets(endpoint, cases)


if __name__ == "__main__":
    main()
