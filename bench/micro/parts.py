"""`python -m bench.micro.parts`: the cost of each stage of a put, without processes, disks or sockets.

The stages are encoding and decoding messages, building a log batch, processing an entry on a Raft follower, matching
watchers and authorizing users.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.auth import Permissions
from zetcd.core.raft.options import RaftOptions, RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.core.wal.batch import Cursor, batch_bytes, draft_batch, encode_batch
from zetcd.core.wal.record import entries_records
from zetcd.core.watch.interval import prefix_end
from zetcd.core.watch.stream import Gateway, Session, Stream
from zetcd.core.watch.watcher import Watcher
from zetcd.core.watch.watcher_group import WatcherGroup
from zetcd.messages.auth import AuthState, Caller, Permission, PermissionType, Role, User
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import Append, ConfState, EntryType, HardState, LogEntry, SnapshotMetadata
from zetcd.messages.watch import WatchCreateRequest

_SECONDS = 0.4
_BATCHES = (1, 8, 64)
_WATCHERS = 10_000
_RANGES = 100


def cpu_us(call: Callable[[], object]) -> float:
    """Return the CPU time per call in microseconds, using the best of five runs to filter out noise."""
    found = []
    for _ in range(5):
        calls, started = 0, time.process_time()
        while (spent := time.process_time() - started) < _SECONDS / 5:
            for _ in range(20):
                call()
            calls += 20
        found.append(1e6 * spent / calls)
    return min(found)


def proposal(puts: int) -> ProposalBatch:
    """Return a batch of puts with 256-byte values."""
    requests = tuple(PutRequest(b"bench/%010d" % each, b"v" * 256) for each in range(puts))
    return ProposalBatch(Origin(1, ActorRole.GATEWAY, 0, 1), 1, requests)


def codec(puts: int) -> dict[str, float]:
    """Measure the per-put cost of encoding and decoding a batch."""
    batch = proposal(puts)
    raw, decode = encode(batch), decoder_of(ProposalBatch).decode
    return {
        "encode a proposal": cpu_us(lambda: encode(batch)) / puts,
        "decode a proposal": cpu_us(lambda: decode(raw)) / puts,
    }


def log(puts: int) -> dict[str, float]:
    """Measure the per-put cost of serializing a log batch that contains one entry."""
    entry = LogEntry(EntryType.NORMAL, 1, 1, encode(proposal(puts)))
    cursor = Cursor(4096, 1, 0)

    def batch() -> bytes:
        draft = draft_batch(entries_records((entry,)))
        return batch_bytes(encode_batch(draft, cursor, last_index=1), 7)

    return {"batch of the log": cpu_us(batch) / puts}


def follower(puts: int) -> dict[str, float]:
    """Measure the per-put cost of processing entries one at a time on a Raft follower."""
    conf = ConfState((1, 2, 3), ())
    snapshot = SnapshotMetadata(0, 0, conf)
    start = RaftStart(hard_state=HardState(1, 0, 0), snapshot=snapshot, conf_state=conf)
    data, index = encode(proposal(puts)), 0
    node = RawNode(RaftOptions(node_id=1), start, random.Random(1))

    def step() -> None:
        nonlocal index
        entry = LogEntry(EntryType.NORMAL, 1, index + 1, data)
        node.step(Append(2, 1, 1, index, 1 if index else 0, index, (entry,)))
        index += 1
        ready = node.ready()
        for response in ready.append.responses if ready.append else ():
            if response.to == 1:
                node.step(response)
        if ready.apply is not None:
            node.applied(ready.apply.entries[-1].index)

    return {"step of a follower": cpu_us(step) / puts}


def watchers() -> dict[str, float]:
    """Measure the cost of matching a key against many watchers.

    The three cases are watchers on distinct keys, on distinct prefixes and on a single shared prefix.
    """
    stream = Stream(Session(Gateway(0), 1), 1, (1, 1))
    keys, prefixes, same = WatcherGroup(), WatcherGroup(), WatcherGroup()
    for number in range(_WATCHERS):
        key = b"bench/%010d" % number
        keys.add(Watcher(stream, number, WatchCreateRequest(1, key), 1))
        request = WatchCreateRequest(1, key, prefix_end(key))
        prefixes.add(Watcher(stream, number, request, 1))
        same.add(Watcher(stream, number, WatchCreateRequest(1, b"bench/", b"bench0"), 1))
    key = b"bench/%010d" % 77
    return {
        "match among keys": cpu_us(lambda: keys.matching(key)),
        "match among prefixes": cpu_us(lambda: prefixes.matching(key)),
        "match of one prefix": cpu_us(lambda: same.matching(key)),
    }


def authorizing() -> dict[str, float]:
    """Measure the cost of checking whether authentication is enabled and of authorizing a single-key read.

    The user has permissions on many ranges.
    """
    tables = WritableAuthTables(MemoryBackend().write())
    ranges = [
        Permission(PermissionType.READWRITE, b"/%03d/" % each, b"/%03d0" % each)
        for each in range(_RANGES)
    ]
    tables.save_state(AuthState(is_enabled=True, revision=9))
    tables.save_role(Role("r", tuple(ranges)))
    tables.save_user(User("al", roles=("r",)))
    permissions, caller, request = Permissions(tables), Caller("al", 9), RangeRequest(b"/077/name")
    authorize = permissions.authorize
    nothing = cpu_us(lambda: None)
    return {
        "authentication is off": cpu_us(lambda: permissions.is_enabled) - nothing,
        "authentication is on": cpu_us(lambda: authorize(caller, request, no_keys)) - nothing,
    }


def no_keys(_lease: int) -> tuple[bytes, ...]:
    """Return an empty tuple of keys for any lease."""
    return ()


def main() -> None:
    """Print the CPU time in microseconds per put for each batch size, followed by the per-key costs."""
    rows: dict[str, list[float]] = {}
    for puts in _BATCHES:
        for name, us in (codec(puts) | log(puts) | follower(puts)).items():
            rows.setdefault(name, []).append(us)
    print(f"{'us of CPU for each put':<28}" + "".join(f"{f'batch {b}':>12}" for b in _BATCHES))
    for name, values in rows.items():
        print(f"{name:<28}" + "".join(f"{value:>12.2f}" for value in values))
    print(f"us of CPU for each key, {_WATCHERS:,} watchers")
    for name, us in watchers().items():
        print(f"{name:<28}{us:>12.2f}")
    print(f"us of CPU for each read of a key, by a user with {_RANGES} ranges")
    for name, us in authorizing().items():
        print(f"{name:<28}{us:>12.2f}")


if __name__ == "__main__":
    main()
