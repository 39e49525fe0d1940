"""Tests that per-block key counts match a naive count after any sequence of operations."""

from __future__ import annotations

from functools import partial
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.core.mvcc import key_blocks, key_count
from zetcd.core.mvcc import view as view_module
from zetcd.core.mvcc.backend import Backend, Table
from zetcd.core.mvcc.key_blocks import KeyBlocks
from zetcd.core.mvcc.key_scan import KeyScan
from zetcd.core.mvcc.range import RangeCursor
from zetcd.core.mvcc.reading import ReadContext
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.lmdb.backend import LmdbBackend

ALL = RangeRequest(b"\0", b"\0", count_only=True)
#: The prefix for keys that are too long to be stored whole in the index.
LONG = b"4" * 480


class Store:
    """A store with a writer, and a reader that caches the key blocks that it has seen."""

    def __init__(self, backend: Backend | None = None) -> None:
        self.backend: Backend = backend or MemoryBackend()
        initialise(self.backend, Identity(1, 1), ())
        self.blocks = KeyBlocks()
        self.readers: list[KeyBlocks] = []
        self.restart()

    def restart(self) -> None:
        self.applier = Applier(self.backend, Lessor(), ApplierOptions(1))

    def apply(self, *requests: Proposal) -> list[bytes]:
        index = self.applier.state.consistent_index + 1
        data = encode(ProposalBatch(Origin(1, ActorRole.GATEWAY, 0, 1), index, requests))
        output = self.applier.apply_entries([LogEntry(EntryType.NORMAL, 1, index, data)], 0.0)
        return [bytes(body) for body in output.results[0].results.bodies]

    def compact(self, revision: int) -> None:
        self.apply(CompactionRequest(revision))
        while self.applier.is_compacting:
            self.applier.compact_step(7)

    def finish(self) -> None:
        while self.applier.key_counts.has_step:
            self.applier.count_step()

    def write_without_counts(self, random: Random) -> None:
        """Write without updating the key counts, as version 0.1.0 does."""
        store = SmallStore(self.backend)
        for _ in range(5):
            store.put(key(random))
        store.delete(key(random))
        with self.backend.write() as transaction:
            state = load_state(transaction)
            state.consistent_index += 1
            save_state(transaction, state)
        # No gateway outlives a change of release.
        self.readers[:] = [KeyBlocks() for _ in self.readers]

    def check(self, random: Random) -> None:
        """Check range counts against a naive count, at both the current revision and an older one."""
        with self.backend.read() as transaction:
            view = View(transaction, blocks=self.blocks)
            state = view.state
            oldest = max(1, state.compact_revision)
            revisions = None, random.randint(oldest, state.current_revision)
            bounds = sorted({b"\0", LONG, *(key(random) for _ in range(4))})
            for revision in revisions:
                for begin, end in (*pairwise(bounds), (bounds[1], b"\0"), (b"\0", b"\0")):
                    live = list(view.live(begin, end, revision))
                    assert view.count(begin, end, revision) == len(live), (begin, end, revision)
                    assert scanned(view, begin, end, revision)[0] == live
                    assert scanned(view, begin, end, revision, is_descending=True)[0] == live[::-1]


def scanned(view: View, begin: bytes, end: bytes, revision: int | None, **order: bool):
    """Return the keys found by a scan, and the number of batches that it took."""
    reading = ReadContext()
    reading.view, reading.revision = view, revision
    scan, batches = KeyScan(reading, begin, end, **order), []
    while not scan.is_done:
        batches.append(scan.take(8))
    return [found for batch in batches for found in batch], len(batches)


def key(random: Random) -> bytes:
    number = b"%03d" % random.randrange(400)
    return number if random.random() < 0.9 else LONG + number


def change(store: Store, random: Random) -> None:
    """Apply a random operation to the store."""
    choice = random.random()
    begin, end = sorted((key(random), key(random)))
    if choice < 0.55:
        store.apply(*(PutRequest(key(random), b"v") for _ in range(random.randrange(1, 12))))
    elif choice < 0.7:
        store.apply(DeleteRangeRequest(begin, min(end, begin[:1] + b"9")))
    elif choice < 0.8:
        puts = tuple(PutRequest(b"%03d" % random.randrange(400 + turn)) for turn in (0, 1))
        request = TxnRequest((), (*{put.key: put for put in puts}.values(), ALL), ())
        (body,) = store.apply(request)
        response = decoder_of(TxnResponse).decode(body).responses[-1]
        assert isinstance(response, RangeResponse)
        with store.backend.read() as transaction:
            assert response.count == len(list(View(transaction).live(b"\0", b"\0")))
    elif choice < 0.86:
        state = store.applier.state
        if state.compact_revision < state.current_revision:
            store.compact(random.randint(state.compact_revision + 1, state.current_revision))
    elif choice < 0.9:
        store.restart()
    elif choice < 0.93:
        store.write_without_counts(random)
        store.restart()
    elif store.applier.key_counts.has_step:
        store.applier.count_step()


@pytest.mark.slow
@pytest.mark.interpreted
@pytest.mark.parametrize("seed", range(30))
def test_counts_are_those_of_a_plain_count(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(key_count, "BLOCK_KEYS", 8)
    monkeypatch.setattr(key_count, "_BLOCK_KEYS_MAX", 16)
    monkeypatch.setattr(key_count, "_STEP_BLOCKS", 2)
    random, store = Random(seed), Store()
    for _ in range(120):
        change(store, random)
        store.check(random)
    store.finish()
    store.check(random)
    with store.backend.read() as transaction:
        live = len(list(View(transaction).live(b"\0", b"\0")))
    assert store.applier.key_counts.total == live


def page(store, reader, request, between_steps=lambda: None):
    """Return a page's keys and count, and the number of steps that it took."""
    cursor, keys = RangeCursor(request), []
    for steps in range(1, 1_000):
        with store.backend.read() as transaction:
            view = View(transaction, blocks=reader())
            chunk = cursor.next_chunk(view, keys_max=512, bytes_max=1 << 20)
        keys += [kv.key for kv in chunk.kvs]
        if chunk.is_last:
            return keys, chunk.count, steps
        between_steps()
    raise AssertionError("the page does not end")


@pytest.mark.slow
@pytest.mark.interpreted
@pytest.mark.parametrize("seed", range(12))
def test_pages_from_any_reader_have_the_plain_count_whatever_happens_between_them(
    seed, monkeypatch
):
    monkeypatch.setattr(key_count, "BLOCK_KEYS", 8)
    monkeypatch.setattr(key_count, "_BLOCK_KEYS_MAX", 16)
    monkeypatch.setattr(view_module, "_COUNT_BATCH_KEYS", 5)
    monkeypatch.setattr("zetcd.core.mvcc.key_scan._PAST_KEYS_MAX", 23)
    monkeypatch.setattr(key_blocks, "_PAST_BLOCKS_MAX", 150)
    random, store, readers = Random(seed), Store(), [KeyBlocks() for _ in range(3)]
    store.readers = readers
    store.apply(*(PutRequest(key(random)) for _ in range(200)))
    store.finish()
    lists = []
    for _ in range(200):
        if len(lists) < 3:
            begin, end = sorted((key(random), key(random)))
            begin, end = random.choice([(begin, end), (begin, b"\0"), (b"\0", b"\0")])
            with store.backend.read() as transaction:
                view = View(transaction)
                oldest, newest = max(1, view.state.compact_revision), view.state.current_revision
                revision = random.choice([newest, random.randint(oldest, newest)])
                lists.append(
                    (begin, end, revision, [k for k, _ in view.live(begin, end, revision)])
                )
        begin, end, revision, left = lists.pop(random.randrange(len(lists)))
        request = RangeRequest(begin, end, random.randint(1, 20), revision)
        try:
            keys, total, _ = page(
                store, partial(random.choice, readers), request, partial(change, store, random)
            )
        except Compacted:
            assert revision < store.applier.state.compact_revision
            continue
        assert (keys, total) == (left[: request.limit], len(left))
        if total > len(keys):
            lists.append((keys[-1] + b"\0", end, revision, left[len(keys) :]))
        change(store, random)


def test_a_reader_scans_the_blocks_that_have_changed_once_for_a_revision(tmp_path):
    store, early, late = filled(tmp_path, 10_000), KeyBlocks(), KeyBlocks()
    revision = store.applier.state.current_revision

    def steps(blocks, first):
        _, total, taken = page(
            store, lambda: blocks, RangeRequest(b"%05d" % first, b"1", 10, revision)
        )
        assert total == 10_000 - first
        return taken

    assert steps(early, 0) == 1
    store.apply(*(PutRequest(b"%05d+" % number) for number in range(0, 10_000, 100)))
    assert steps(early, 30) == 1
    assert steps(late, 10) > 4
    assert [steps(late, first) for first in (10, 40, 5_000)] == [1, 1, 1]


@pytest.mark.interpreted
def test_later_pages_do_not_load_the_blocks_again_after_a_creation(tmp_path):
    store, blocks, versions = filled(tmp_path, 3_000), KeyBlocks(), set()
    revision = store.applier.state.current_revision
    for first in range(0, 50, 10):
        request = RangeRequest(b"%05d" % first, b"1", 10, revision)
        assert page(store, lambda: blocks, request)[1] == 3_000 - first
        versions.add(blocks._version)
        store.apply(PutRequest(b"02000+%d" % first))
    assert len(versions) == 1


def filled(directory: Path, keys: int) -> Store:
    store = Store(LmdbBackend(directory, map_bytes=1 << 26))
    store.finish()
    store.apply(*(PutRequest(b"%05d" % number) for number in range(keys)))
    store.finish()
    return store


def blocks_of(store: Store) -> int:
    with store.backend.read() as transaction:
        return transaction.table(Table.COUNT).count()


def test_large_blocks_are_cut_and_small_ones_joined(tmp_path: Path) -> None:
    store = filled(tmp_path, 5_000)
    assert blocks_of(store) > 5
    store.apply(DeleteRangeRequest(b"00010", b"\0"))
    assert store.applier.key_counts.total == 10
    store.compact(store.applier.state.current_revision)
    # Tombstones at exactly the compact revision are not removed until the next compaction.
    store.apply(PutRequest(b"0"))
    store.compact(store.applier.state.current_revision)
    store.finish()
    assert blocks_of(store) == 1
    assert store.applier.key_counts.total == 11


def test_a_range_visits_no_keys_but_those_at_its_edges(tmp_path: Path) -> None:
    store = filled(tmp_path, 20_000)
    with store.backend.read() as transaction:
        view = View(transaction)
        edges = 4 * key_count.BLOCK_KEYS
        assert view.count_some(b"00100", b"19900", None, edges) == (19_800, None)


@pytest.mark.slow
@pytest.mark.parametrize("is_descending", [False, True])
def test_a_scan_skips_blocks_of_deleted_keys(tmp_path: Path, is_descending: bool) -> None:
    store = filled(tmp_path, 20_000)
    store.apply(DeleteRangeRequest(b"00001", b"19999"))
    with store.backend.read() as transaction:
        found, batches = scanned(View(transaction), b"0", b"2", None, is_descending=is_descending)
    assert sorted(key for key, _ in found) == [b"00000", b"19999"]
    assert 8 * batches < 5 * key_count.BLOCK_KEYS


def test_a_copy_of_the_store_has_its_counts(tmp_path: Path) -> None:
    (tmp_path / "copy").mkdir()
    (tmp_path / "db").mkdir()
    backend = filled(tmp_path / "db", 3_000).backend
    assert isinstance(backend, LmdbBackend)
    backend.copy(tmp_path / "copy")
    copy = Store(LmdbBackend(tmp_path / "copy", map_bytes=1 << 26))
    assert copy.applier.key_counts.total == 3_000


def test_an_empty_store_has_none() -> None:
    store = Store()
    assert store.applier.key_counts.total is None
    store.finish()
    assert store.applier.key_counts.total == 0
