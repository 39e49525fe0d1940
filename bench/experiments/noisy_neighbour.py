"""`python -m bench noisy_neighbour`: how well a rate limit protects a team when another floods the store.

The quiet team has a few clients that write under ``/quiet/``. The noisy team has many clients that write under
``/noisy/``, and each sends a new request as soon as the previous one completes or is rejected. Each round compares two
runs: one with only the quiet team, and one that adds the rate-limited noisy team. The run without a limit happens only
once, at the end, because it leaves behind checkpoints and dirty pages that would slow down the next run.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from statistics import median
from typing import Final

from rich.console import Console
from rich.table import Table

from bench.load import LoadResult, run_load
from bench.systems.zetcd import ZetcdCluster, temporary_cluster
from zetcd.client import Client
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse

_QUIET_CLIENTS: Final = 4
#: Long enough to outlast both the burst that a limit allows and the delay before the first rejections.
_WARMUP_SECONDS: Final = 1.5

#: The results of one run for the quiet team and the noisy team.
Stretch = tuple[LoadResult, LoadResult]


def quiet_body(client: int, number: int) -> bytes:
    """Return an encoded put request with a small value."""
    return encode(PutRequest(b"/quiet/%d/%d" % (client, number % 1_000), b"v" * 256))


def noisy_body(client: int, number: int) -> bytes:
    """Return an encoded put request with a large value."""
    return encode(PutRequest(b"/noisy/%d/%d" % (client, number % 10), b"v" * 4_096))


def make_noise(endpoints: Sequence[str], clients: int, seconds: float) -> LoadResult:
    """Flood the store with writes for the given duration."""
    return run_load(
        endpoints,
        clients=clients,
        seconds=seconds,
        make_body=noisy_body,
        warmup_seconds=_WARMUP_SECONDS,
    )


def limit(cluster: ZetcdCluster, requests: int) -> None:
    """Set the noisy team's rate limit, or remove it if `requests` is 0."""
    with Client(cluster.native[0]) as client:
        wanted = Limit(prefix=b"/noisy/", requests=requests)
        client.call(LimitSetRequest(wanted), LimitSetResponse)


def stretch(
    cluster: ZetcdCluster, others: ProcessPoolExecutor, noisy_clients: int, seconds: float
) -> Stretch:
    """Measure the quiet team, with the noisy team's load running throughout the measurement."""
    noise = others.submit(make_noise, cluster.native, noisy_clients, seconds + 0.2)
    quiet = run_load(
        cluster.native,
        clients=_QUIET_CLIENTS,
        seconds=seconds,
        make_body=quiet_body,
        warmup_seconds=_WARMUP_SECONDS if noisy_clients else 0.3,
    )
    return quiet, noise.result()


def main() -> int:
    """Run the benchmark and print a table of results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=2.5, help="length of a stretch")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--noisy-clients", type=int, default=200)
    parser.add_argument("--limit", type=int, default=100, help="requests a second at each gateway")
    parser.add_argument("--base-port", type=int, default=23_860)
    options = parser.parse_args()
    alone: list[Stretch] = []
    limited: list[Stretch] = []
    with (
        temporary_cluster(options.base_port, members=options.nodes) as cluster,
        ProcessPoolExecutor(1, get_context("spawn")) as others,
    ):
        # Do a warm-up run to start the worker process and create the keys.
        stretch(cluster, others, 0, 1.0)
        limit(cluster, options.limit)
        for _ in range(options.rounds):
            alone.append(stretch(cluster, others, 0, options.seconds))
            limited.append(stretch(cluster, others, options.noisy_clients, options.seconds))
        limit(cluster, 0)
        flooded = stretch(cluster, others, options.noisy_clients, options.seconds)
    show(
        alone,
        {
            "alone": alone,
            "neighbour, limited": limited,
            "neighbour, no limit": [flooded] * len(alone),
        },
    )
    return 0


def latency(alone: list[Stretch], stretches: list[Stretch], share: float) -> tuple[str, str]:
    """Return a latency percentile for the quiet team, and its ratio to the baseline without noise."""
    times = [quiet.percentile(share) for quiet, _ in stretches]
    ratios = [each / quiet.percentile(share) for each, (quiet, _) in zip(times, alone, strict=True)]
    return f"{median(times):.1f}", f"{median(ratios):.2f} [{min(ratios):.2f} to {max(ratios):.2f}]"


def show(alone: list[Stretch], found: dict[str, list[Stretch]]) -> None:
    """Print the median results across rounds."""
    table = Table(
        "the quiet team",
        "puts/s",
        "median ms",
        "ratio",
        "99 % ms",
        "ratio",
        "noisy puts/s",
        "refused/s",
    )
    for name, stretches in found.items():
        refused = [
            sum(noise.errors.values()) / (noise.seconds + _WARMUP_SECONDS) for _, noise in stretches
        ]
        table.add_row(
            name,
            f"{median(quiet.rate for quiet, _ in stretches):,.0f}",
            *latency(alone, stretches, 0.5),
            *latency(alone, stretches, 0.99),
            f"{median(noise.rate for _, noise in stretches):,.0f}",
            f"{median(refused):,.0f}",
        )
    Console(width=130).print(table)
