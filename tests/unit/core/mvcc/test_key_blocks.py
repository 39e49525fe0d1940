"""Tests for summing the counts of whole key blocks, and for finding the keys that must still be scanned."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.key_blocks import (
    BLOCK,
    COUNTED_AT,
    COUNTED_AT_KEY,
    FIRST,
    UNCOUNTED,
    KeyBlocks,
)
from zetcd.core.mvcc.state import StoreState

#: Each block is (start key, number of live keys, revision of the latest creation or deletion).
BLOCKS = ((FIRST, 1, 2), (b"a", 3, 7), (b"f", 4, 9), (b"m", 2, 5), (b"t", UNCOUNTED, 0))


def blocks_of(index: int, stored: tuple[tuple[bytes, int, int], ...] = BLOCKS) -> KeyBlocks:
    """Return a reader's view of the blocks in a store at index 5, with counts that are valid as of ``index``."""
    backend, blocks = MemoryBackend(), KeyBlocks()
    with backend.write() as transaction:
        for start, live, changed in stored:
            transaction.table(Table.COUNT).put(start, BLOCK.pack(live, 9, changed))
        transaction.table(Table.META).put(COUNTED_AT_KEY, COUNTED_AT.pack(index, 1))
    with backend.read() as transaction:
        blocks.refresh(transaction, StoreState(consistent_index=5))
    return blocks


@pytest.mark.parametrize(
    ("place", "stop", "revision", "expected"),
    [
        (b"c", b"z", None, (0, b"c", b"f")),
        (b"f", b"p", None, (4, b"m", b"p")),
        (b"f", b"m", None, (4, None, b"m")),
        (b"f", b"p", 8, (0, b"f", b"m")),
        (b"a", b"p", 8, (3, b"f", b"m")),
        (b"g", b"h", None, (0, b"g", b"h")),
        (FIRST, None, None, (10, b"t", None)),
    ],
)
def test_whole_blocks_are_added_up(
    place: bytes,
    stop: bytes | None,
    revision: int | None,
    expected: tuple[int, bytes | None, bytes | None],
) -> None:
    assert blocks_of(5).sum_full_blocks(place, stop, revision) == expected


@pytest.mark.parametrize(
    ("start", "stop", "revision", "expected"),
    [
        (b"b", b"z", None, (b"f", b"m")),
        (b"g", b"h", None, (b"g", b"h")),
        (b"b", b"f", None, None),
        (b"m", None, None, None),
        (b"b", None, 8, (b"f", b"t")),
        (b"", b"g", 6, (b"a", b"g")),
    ],
)
def test_empty_blocks_at_the_ends_are_left_out(start, stop, revision, expected) -> None:
    stored = ((FIRST, 0, 2), (b"a", 0, 7), (b"f", 4, 3), (b"m", 0, 9), (b"t", 0, 5))
    assert blocks_of(5, stored).without_empty_edges(start, stop, revision) == expected


def test_counts_of_another_entry_are_not_believed() -> None:
    assert blocks_of(4).sum_full_blocks(FIRST, None, None) == (0, FIRST, None)
    assert blocks_of(5).sum_full_blocks(FIRST, None, None)[0] > 0
