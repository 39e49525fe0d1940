"""Checks the union of permission ranges against a model that enumerates every possible key.

Range bounds have at most two characters and keys have up to three, so there is always a key between two different
bounds.
"""

from __future__ import annotations

from itertools import product

from hypothesis import given
from hypothesis import strategies as st

from zetcd.core.auth.ranges import Ranges

LETTERS = (b"\0", b"a", b"b")
#: The last key represents all keys that sort after the others.
KEYS = [b"".join(each) for size in (1, 2, 3) for each in product(LETTERS, repeat=size)] + [b"\xff"]
bounds = st.lists(st.sampled_from(LETTERS), max_size=2).map(b"".join)
pairs = st.tuples(bounds, bounds)


def is_in(key: bytes, start: bytes, range_end: bytes) -> bool:
    if not range_end:
        return key == start
    return key >= start and (range_end == b"\0" or key < range_end)


@given(st.lists(pairs, max_size=6), pairs.filter(lambda pair: pair[0]))
def test_a_request_passes_if_every_key_of_it_was_granted(
    granted: list[tuple[bytes, bytes]], wanted: tuple[bytes, bytes]
) -> None:
    # A range that ends before it starts is empty, so only its start key is checked.
    asked = [key for key in KEYS if is_in(key, *wanted)] or [wanted[0]]
    is_granted = all(
        any(start and is_in(key, start, end) for start, end in granted) for key in asked
    )
    assert Ranges(granted).covers(*wanted) is is_granted
