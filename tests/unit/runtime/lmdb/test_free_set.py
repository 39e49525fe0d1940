"""Tests that following the ends of LMDB's free list finds the same pages as reading all of it."""

from __future__ import annotations

import random
from contextlib import closing

import lmdb
import pytest

from zetcd.runtime.lmdb.address_space import open_mapped
from zetcd.runtime.lmdb.free_set import FreeSet
from zetcd.runtime.lmdb.pages import current_meta, free_lists, last_page


def open_environment(directory):
    return open_mapped(directory, 1 << 30, create=True, subdir=True, readonly=False, sync=False)


def change(environment, draw):
    """Commit a few changes. Large values and mass deletions make LMDB merge and split its lists."""
    with environment.begin(write=True) as transaction:
        transaction.put(b"turn", draw.randbytes(8))
        for _ in range(draw.choice((0, 1, 1, 5, 40))):
            size = draw.choice((10, 1_500, 3_000, 3_000, 9_000, 70_000))
            transaction.put(b"%03d" % draw.randrange(500), bytes(size))
        if draw.random() < 0.03:
            for number in range(0, 500, draw.choice((1, 2))):
                transaction.delete(b"%03d" % number)


@pytest.mark.parametrize("seed", range(2))
def test_every_free_page_is_found_after_any_number_of_commits(tmp_path, seed):
    draw = random.Random(seed)
    with (
        closing(open_environment(tmp_path)) as environment,
        (tmp_path / "data.mdb").open("rb") as file,
    ):
        descriptor, page_bytes = file.fileno(), environment.stat()["psize"]
        free, held, most = FreeSet(descriptor, page_bytes), [], 0
        for _ in range(100):
            for _ in range(draw.choice((1, 1, 1, 2, 20))):
                change(environment, draw)
            transaction = environment.begin()
            held.append((transaction, current_meta(descriptor, transaction.id(), page_bytes)))
            # A process can also return to an older transaction that it still holds.
            for _, meta in (draw.choice(held), held[-1]):
                lists = free_lists(descriptor, meta, page_bytes, is_reversed=False)
                listed = {page for _, numbers in lists for page in memoryview(numbers).cast("Q")}
                pages = range(last_page(meta) + 1)
                assert {page for page in pages if free.is_listed(meta, page)} == listed
                most = max(most, len(listed))
            while held and draw.random() < 0.8:
                held.pop(0)[0].abort()
        assert most > page_bytes // 8


def test_a_free_page_beyond_the_file_is_damage(tmp_path):
    with (
        closing(open_environment(tmp_path)) as environment,
        (tmp_path / "data.mdb").open("r+b", buffering=0) as file,
    ):
        for _ in range(4):
            change(environment, random.Random(1))
        descriptor, page_bytes = file.fileno(), environment.stat()["psize"]
        meta = current_meta(descriptor, environment.info()["last_txnid"], page_bytes)
        _, numbers = next(free_lists(descriptor, meta, page_bytes, is_reversed=True))
        content = file.read()
        file.seek(0)
        file.write(content.replace(numbers, numbers[:-1] + b"\1"))
        with pytest.raises(lmdb.CorruptedError, match="beyond the file"):
            FreeSet(descriptor, page_bytes).contains(meta, 2)
