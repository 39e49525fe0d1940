"""Tests for LMDB page corruption that leaves values intact, such as reordered keys and missing rows."""

from __future__ import annotations

import struct
from contextlib import closing

import lmdb
import pytest

from tests.unit.core.repair.scrub.stores import filled, found_in
from tests.wording import mentions
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.runtime.lmdb.backend import LmdbBackend

BRANCH, LEAF = 1, 2


@pytest.fixture
def file(tmp_path):
    """Return a store file that has no free pages, since those would contain stale copies of rows."""
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 26)) as backend:
        filled(backend, keys=500).ask(LeaseGrantRequest(60, int.from_bytes(b"my lease")))
    (tmp_path / "copy").mkdir()
    with lmdb.open(str(tmp_path), readonly=True) as environment:
        environment.copy(str(tmp_path / "copy"), compact=True)
    return tmp_path / "copy" / "data.mdb"


def found_after(file, kind, has, change):
    """Modify the first page of the given kind that contains the given bytes, and return the scrub findings."""
    with lmdb.open(str(file.parent), readonly=True, lock=False) as environment:
        size = environment.stat()["psize"]
    content = file.read_bytes()
    pages = [bytearray(content[start : start + size]) for start in range(0, len(content), size)]
    change(next(page for page in pages if page[10] == kind and has in page))
    file.write_bytes(b"".join(pages))
    with closing(LmdbBackend(file.parent, map_bytes=0, readonly=True, has_writer=False)) as backend:
        return found_in(backend)


def test_two_rows_that_have_changed_places(file):
    def swap(page):
        page[22:26] = page[24:26] + page[22:24]

    found = found_after(file, LEAF, b"k/0003\xff\xff", swap)
    assert any(each.startswith("table index") and "rows are out of order" in each for each in found)


@pytest.mark.parametrize("change", [-1, 1])
def test_a_key_in_a_branch_page_that_misleads_searches(file, change):
    def shift(page):
        page[page.rindex(b"k/0") + 4] += change

    found = found_after(file, BRANCH, b"k/0", shift)
    assert any(each.endswith("has no index entry") for each in found)


def test_a_row_that_no_other_table_knows_of_has_vanished(file):
    def drop_row(page):
        struct.pack_into("H", page, 12, struct.unpack_from("H", page, 12)[0] - 2)

    found = found_after(file, LEAF, b"my lease", drop_row)
    (finding,) = found
    assert mentions(finding, "table lease:", "found 2 rows, but the stored row count is 3")
