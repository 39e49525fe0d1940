"""`python -m bench sizes`: the gateway's CPU cost for `zetcdctl du` and a search over 1.5 million keys.

The benchmark populates a store directly and runs the gateway's read steps against it. It measures CPU time, so other
activity on the machine has little effect.
"""

from __future__ import annotations

import argparse
import random
import statistics
import tempfile
import time
from pathlib import Path

from msgspec.structs import replace

from zetcd.api.sizes import LargestChildren
from zetcd.config.sections import GatewayConfig
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.state import StoreState, save_state
from zetcd.core.mvcc.store import StoreWriter
from zetcd.core.mvcc.view import View
from zetcd.gateway.reads.search import search_keys
from zetcd.gateway.reads.sizes import measure_children
from zetcd.gateway.reads.turn import ReadIteration
from zetcd.messages.browse import SearchRequest, SizesRequest
from zetcd.messages.limits import Budget
from zetcd.runtime.lmdb.backend import LmdbBackend

_TRANSACTION_KEYS = 100_000


def fill(backend, count):
    """Write keys under a thousand prefixes, in random order, with values of up to 200 bytes."""
    chance, state, numbers = random.Random(1), StoreState(), list(range(count))
    chance.shuffle(numbers)
    for first in range(0, count, _TRANSACTION_KEYS):
        with backend.write() as transaction:
            writer = StoreWriter(transaction, state)
            for number in numbers[first : first + _TRANSACTION_KEYS]:
                key = b"tree/%03d/%07d" % (number % 1000, number)
                writer.put(key, bytes(chance.randrange(200)), 0, entry=None)
            writer.end()
            save_state(transaction, state)


def page_of(backend, read, request, times):
    """Return one page of results, and append the CPU time of each step to `times`."""
    turn = ReadIteration(GatewayConfig())
    steps = read(turn, request, Meter(Budget()), [(b"\0", None)])
    while True:
        began = time.process_time()
        with backend.read() as transaction:
            turn.view = View(transaction)
            step = next(steps)
        times.append(time.process_time() - began)
        if step.is_last:
            return step.response


def du(backend, separator, times):
    largest = LargestChildren(SizesRequest(b"tree/", separator), 20)
    while largest.request:
        largest.add(page_of(backend, measure_children, largest.request, times))
    return f"du of {largest.child_count:,} children"


def search(backend, text, times):
    request, found = SearchRequest(contains=text), 0
    while True:
        page = page_of(backend, search_keys, request, times)
        found += len(page.keys)
        if not page.next:
            return f"search that finds {found:,} keys"
        request = replace(request, start=page.next)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_500_000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        backend = LmdbBackend(Path(directory), map_bytes=2**33)
        fill(backend, options.keys)
        for run, argument in ((du, b"/"), (du, b""), (search, b"12345")):
            times = []
            name = run(backend, argument, times)
            median, highest = 1000 * statistics.median(times), 1000 * max(times)
            print(f"{name}: {sum(times):.1f} s; a step {median:.1f} ms, at most {highest:.1f} ms")
        backend.close()
