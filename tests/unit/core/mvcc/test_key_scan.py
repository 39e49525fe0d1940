"""Tests for scanning keys in both directions, including small and large groups of long keys."""

from __future__ import annotations

import pytest

from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.key_scan import LONG_KEYS_MAX, KeyScan
from zetcd.core.mvcc.reading import ReadContext

SMALL, LARGE, OTHER = (letter * PLAIN_BYTES_MAX for letter in (b"b", b"d", b"e"))
BOUNDS = (b"a", b"c", SMALL, SMALL + b"1", LARGE, LARGE + b"5", OTHER + b"\0", b"z")


@pytest.fixture(scope="module")
def store():
    store = SmallStore()
    for head, count in (
        (SMALL, 3),
        (LARGE, 10 * LONG_KEYS_MAX),
        (OTHER, LONG_KEYS_MAX),
        (b"c", 40),
    ):
        store.put(head)
        for number in range(count):
            store.put(head + b"%d\0" % number)
    store.delete(LARGE + b"2", LARGE + b"4")
    return store


@pytest.mark.parametrize("is_descending", [False, True])
@pytest.mark.parametrize(("keys_max", "revision"), [(1, None), (7, 150), (500, None)])
def test_batches_together_are_the_live_keys_in_order(store, is_descending, keys_max, revision):
    reading = ReadContext()
    reading.revision = revision
    with store.view() as view:
        reading.view = view
        for key in BOUNDS:
            for end in (*BOUNDS, b"\0", b""):
                expected = sorted(view.live(key, end, revision), reverse=is_descending)
                scan, found = KeyScan(reading, key, end, is_descending=is_descending), []
                while not scan.is_done:
                    reading.work = 0
                    found += scan.take(keys_max)
                    assert reading.work < 300
                assert found == expected
                scan = KeyScan(reading, key, end, is_descending=is_descending)
                for step in (scan.take, scan.take, *[scan.skip] * 200):
                    if not scan.is_done:
                        step(keys_max * 5)
                assert (scan.is_done, scan.live_count) == (True, len(expected))


@pytest.mark.parametrize("is_descending", [False, True])
@pytest.mark.parametrize(("spacing", "batches_max"), [(500, 5), (20, 9)])
def test_a_scan_keeps_the_keys_around_a_long_key(is_descending, spacing, batches_max):
    store, reading = SmallStore(), ReadContext()
    keys = [b"k%04d" % n + (b"x" * 600 if n % spacing == 7 else b"") for n in range(2_000)]
    for key in keys:
        store.put(key)
    with store.view() as view:
        reading.view = view
        scan, batches = KeyScan(reading, b"k", b"l", is_descending=is_descending), []
        while not scan.is_done:
            batches.append([key for key, _ in scan.take(500)])
    assert [key for batch in batches for key in batch] == sorted(keys, reverse=is_descending)
    assert len(batches) <= batches_max
    assert all(sum(len(key) > 600 for key in batch) <= LONG_KEYS_MAX for batch in batches)
