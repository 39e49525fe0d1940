"""`python -m bench large_requests`: the cost of requests on a large store, and their impact on other clients.

The keys are stored on a single zetcd member, and also on a single etcd member if ``--etcd`` specifies the etcd binary.
Each member process has a heap limit. Every request is sent over gRPC while two other clients are active. One sends ten
puts per second. The other polls `/health`, renews a lease and performs serializable reads. Each request that modifies
the store runs against a fresh copy.

The reported memory usage is the anonymous memory of all of the member's processes. It excludes the page cache.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import grpc
from rich.console import Console
from rich.table import Table

from bench.large_calls import CALLS, LEASE, Api, Call, fill, wait_for_end_of_lease
from bench.systems import ClusterFailed
from bench.systems.lone_member import LoneMember

_SMALL_LEASE: Final = 99
_PERIOD_SECONDS: Final = 0.1
_MIB: Final = 1024 * 1024


class Result(NamedTuple):
    """The measurements for one request against one store."""

    seconds: float
    peak_bytes: int
    put_seconds: float
    probe_seconds: float
    #: Number of the member's processes that exited during the request.
    replaced: int
    #: The error message, or an empty string if the request succeeded.
    error: str

    def cells(self) -> list[str]:
        """Format this result as table cells."""
        waits = [f"{1000 * each:.0f}" for each in (self.put_seconds, self.probe_seconds)]
        outcome = f"{self.replaced} replaced; {self.error}" if self.replaced else self.error
        return [f"{self.seconds:.2f}", str(self.peak_bytes // _MIB), *waits, outcome or "ok"]


@contextlib.contextmanager
def longest_wait(action: Callable[[], object]) -> Iterator[list[float]]:
    """Repeat an action in the background, and yield a list that records the longest wait for it to succeed."""
    longest, is_over = [0.0], threading.Event()

    def repeat() -> None:
        since = None
        while not is_over.is_set():
            since = since or time.monotonic()
            with contextlib.suppress(grpc.RpcError, OSError):
                action()
                longest[0], since = max(longest[0], time.monotonic() - since), None
            is_over.wait(_PERIOD_SECONDS)
        if since is not None:
            longest[0] = max(longest[0], time.monotonic() - since)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield longest
    finally:
        is_over.set()
        thread.join()


def measure(member: LoneMember, call: Call, keys: int) -> Result:
    """Measure one request while the other clients are active."""
    peak, pids, error = [0], member.pids(), ""
    with Api(member.address) as api, Api(member.address) as writer, Api(member.address) as prober:

        def probe() -> None:
            member.check_health()
            prober.keep_alive(_SMALL_LEASE)
            prober.read_one()

        member.wait_until_healthy()
        # The first renewal of a checkpointed lease goes through the Raft log.
        probe()
        writer.put_one()
        if call.is_expiry:
            wait_for_end_of_lease(api)
        is_renewed = call.needs_lease and not call.is_expiry
        with (
            longest_wait(lambda: is_renewed and writer.keep_alive(LEASE)),
            longest_wait(writer.put_one) as put,
            longest_wait(probe) as probed,
            longest_wait(lambda: peak.append(member.memory_bytes())),
        ):
            began = time.monotonic()
            try:
                call.make(api, keys)
            except grpc.RpcError as failure:
                error = (failure.details() or failure.code().name)[:60]
            seconds = time.monotonic() - began
    return Result(seconds, max(peak), put[0], probed[0], len(pids - member.pids()), error)


def built_store(options: argparse.Namespace, system: str, keys: int, *, is_leased: bool) -> Path:
    """Return a stopped member's data directory with the given number of keys, building it if necessary."""
    store: Path = options.stores / f"{system}-{keys}{'-leased' if is_leased else ''}"
    if not store.exists():
        print(f"building {store}", file=sys.stderr)
        draft = store.with_suffix(".draft")
        shutil.rmtree(draft, ignore_errors=True)
        with _member(options, system, draft) as member, Api(member.address) as api:
            api.grant(_SMALL_LEASE)
            fill(api, keys, is_leased=is_leased)
        draft.rename(store)
    return store


def _member(options: argparse.Namespace, system: str, data: Path) -> LoneMember:
    etcd = options.etcd if system == "etcd" else None
    return LoneMember(data, options.base_port, etcd=etcd, heap_bytes=options.heap_mib * _MIB)


def results(options: argparse.Namespace, system: str, keys: int) -> Iterator[tuple[Call, Result]]:
    """Measure each selected request and yield its result."""
    calls = [each for each in CALLS if not options.calls or each.name in options.calls]
    reads = [each for each in calls if not each.changes_store]
    for group in [reads, *[[each] for each in calls if each.changes_store]]:
        while group:
            store = built_store(options, system, keys, is_leased=group[0].needs_lease)
            with tempfile.TemporaryDirectory(dir=options.stores) as directory:
                data = shutil.copytree(store, Path(directory) / "data")
                # Flush the copy to disk now, or its writeback would delay the member's fdatasync calls.
                os.sync()
                with _member(options, system, data) as member:
                    while group and member.is_running:
                        call = group.pop(0)
                        yield call, measure(member, call, keys)


def arguments() -> argparse.Namespace:
    """Parse the command-line arguments."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, nargs="+", default=[500_000, 5_000_000])
    parser.add_argument("--calls", nargs="+", choices=[each.name for each in CALLS], metavar="CALL")
    parser.add_argument("--etcd", type=Path, help="the program etcd, to measure it too")
    parser.add_argument("--stores", type=Path, help="keep the built stores here, and reuse them")
    parser.add_argument("--heap-mib", type=int, default=8192, help="cap on each process")
    parser.add_argument("--base-port", type=int, default=24_700)
    return parser.parse_args()


def main() -> None:
    """Run the benchmark and print a table of results."""
    options, replaced = arguments(), 0
    table = Table(
        "call", "keys", "system", "s", "MiB", "put waits, ms", "probe waits, ms", "outcome"
    )
    rows: list[tuple[int, int, list[str]]] = []
    with tempfile.TemporaryDirectory(prefix="zetcd-bench-") as directory:
        options.stores = (options.stores or Path(directory)).absolute()
        options.stores.mkdir(parents=True, exist_ok=True)
        for keys in options.keys:
            for system in ("zetcd", "etcd") if options.etcd else ("zetcd",):
                for call, result in results(options, system, keys):
                    row = [call.name, str(keys), system, *result.cells()]
                    print(*row, file=sys.stderr)
                    rows.append((CALLS.index(call), len(rows), row))
                    replaced += result.replaced
    for _, _, row in sorted(rows):
        table.add_row(*row)
    Console(width=max(120, Console().width), markup=False).print(table)
    if replaced:
        raise ClusterFailed(f"{replaced} of the members' processes exited; the table shows when")
