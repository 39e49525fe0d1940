"""`python -m bench.micro.lists`: how the cost of reading a page of keys grows with the size of the store.

A single process executes a `RangeRequest` against LMDB and encodes the gRPC response. No sockets are involved.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from zetcd.common.compiled import kind_of_modules
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.encoded_keys import EncodedKeys
from zetcd.core.mvcc.key_blocks import KeyBlocks
from zetcd.core.mvcc.range import RangeCursor
from zetcd.core.mvcc.view import View
from zetcd.gateway.etcd.key_messages import encoded_kv
from zetcd.gateway.etcd.responses import Responses
from zetcd.gateway.reads.ranges import EncodedRange
from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest, RangeRequest, ResponseHeader
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.lmdb.backend import LmdbBackend

_SECONDS = 0.5
_BATCH = 1_000
_PAGE = 500


def filled(directory: Path) -> tuple[LmdbBackend, Applier]:
    """Return an empty store and its applier."""
    backend = LmdbBackend(directory, map_bytes=1 << 33)
    initialise(backend, Identity(1, 1), (Member(1),))
    return backend, Applier(backend, Lessor(), ApplierOptions(1))


def put(applier: Applier, numbers: range) -> None:
    """Write one key for each of the given numbers."""
    for low in range(numbers.start, numbers.stop, _BATCH):
        index = applier.state.consistent_index + 1
        requests = tuple(
            PutRequest(b"/registry/pods/%08d" % number, b"v" * 256)
            for number in range(low, min(low + _BATCH, numbers.stop))
        )
        data = encode(ProposalBatch(Origin(2, ActorRole.GATEWAY, 0, 1), index, requests))
        applier.apply_entries((LogEntry(EntryType.NORMAL, 1, index, data),), 0.0)


class Reader:
    """Serves range requests the same way a gateway does."""

    def __init__(self, backend: LmdbBackend) -> None:
        """Start with empty caches."""
        self._backend = backend
        self._blocks, self._encoded = KeyBlocks(), EncodedKeys(encoded_kv)
        self._responses = Responses(1, 1)

    def read(self, request: RangeRequest) -> bytes:
        """Execute a range request and return the encoded gRPC response."""
        cursor, keys_max = RangeCursor(request, encoded=self._encoded), 64
        encoded_kvs: list[bytes] = []
        while True:
            with self._backend.read() as transaction:
                view = View(transaction, blocks=self._blocks)
                for _ in range(8):
                    chunk = cursor.next_chunk(view, keys_max=keys_max, bytes_max=1 << 20)
                    encoded_kvs += cursor.encoded_kvs
                    keys_max = min(2 * keys_max, 2_048)
                    if chunk.is_last:
                        header = ResponseHeader(1, 1)
                        response = EncodedRange(
                            header, (), chunk.more, chunk.count, tuple(encoded_kvs)
                        )
                        return self._responses.range(response)


def cpu_us(call: Callable[[], object]) -> float:
    """Return the CPU time per call in microseconds, using the best of five runs."""
    found = []
    for _ in range(5):
        calls, started = 0, time.process_time()
        while (spent := time.process_time() - started) < _SECONDS / 5:
            call()
            calls += 1
        found.append(1e6 * spent / calls)
    return min(found)


def main() -> None:
    """Print one line of results for each store size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, nargs="*", default=[1_000, 10_000, 100_000, 1_000_000])
    arguments = parser.parse_args()
    print(kind_of_modules())
    print(f"{'us of CPU':<12}{'500 keys':>12}{'before':>12}{'count':>12}")
    with tempfile.TemporaryDirectory() as directory:
        backend, applier = filled(Path(directory))
        loaded = 0
        for keys in sorted(arguments.keys):
            put(applier, range(loaded, keys))
            loaded = keys
            while applier.key_counts.has_step:
                applier.count_step()
            revision = applier.state.current_revision
            put(applier, range(keys // 2, keys // 2 + 1))
            start, end = b"/registry/pods/", b"/registry/pods0"
            reader = Reader(backend)
            requests = (
                RangeRequest(start, end, limit=_PAGE),
                RangeRequest(start, end, limit=_PAGE, revision=revision),
                RangeRequest(start, end, count_only=True),
            )
            figures = [cpu_us(partial(reader.read, each)) for each in requests]
            print(f"{keys:<12,}" + "".join(f"{each:>12,.0f}" for each in figures), flush=True)
        backend.close()


if __name__ == "__main__":
    main()
