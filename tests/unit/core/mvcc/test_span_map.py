"""Tests for finding the spans that contain a key, and for converting ranges to spans."""

from __future__ import annotations

from itertools import combinations

from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX, index_key
from zetcd.core.mvcc.span_map import SpanMap, prefix_span, spans_of


def test_a_key_is_in_the_spans_of_its_prefixes() -> None:
    keys = (b"a", b"ab", b"a\xff", b"a\xff1", b"b", b"c", b"\xff", b"\xff\xff")
    for prefixes in combinations(keys, 3):
        items = SpanMap([(prefix_span(each), each) for each in prefixes])
        for key in keys:
            assert items.matching(key) == [each for each in prefixes if key.startswith(each)]


def test_long_keys_with_the_same_head_are_found_once() -> None:
    keys = [b"x" * PLAIN_BYTES_MAX + end for end in (b"1", b"3")]
    items = SpanMap([(span, 1) for span in spans_of([(key, key + b"\0") for key in keys])])
    assert [items.matching(index_key(key)) for key in (*keys, b"y")] == [[1], [1], []]
