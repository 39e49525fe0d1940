"""Tests for unions of key ranges: etcd's own test cases, adjacent ranges, and ranges found in old stores."""

from __future__ import annotations

import pytest

from zetcd.core.auth.ranges import Ranges

#: Each case is (granted ranges, key, range_end, is covered). A range_end of "" selects a single key, and a zero byte
#: means that there is no upper bound.
CASES = [
    # Disjoint, adjacent and nested ranges.
    ("a-c x-z", "a", "z", False),
    ("a-f c-d f-z", "a", "z", True),
    ("a-d a-b c-f", "a", "f", True),
    ("a-c x-z", "f", "", False),
    ("a-f c-d f-z", "b", "", True),
    ("a-d a-b c-f", "d", "", True),
    ("a-d a-b c-f", "f", "", False),
    # The end of a range is exclusive.
    ("a-c c-e", "a", "e", True),
    ("a-c c-e", "a", "f", False),
    ("a-c", "c", "", False),
    ("a-c", "a", "c\0", False),
    # A single key is equivalent to the range from that key to its immediate successor.
    ("foo", "foo", "", True),
    ("foo", "foo", "foo\0", True),
    ("foo", "foo", "fop", False),
    ("foo", "foo", "\0", False),
    ("foo", "foo\0", "", False),
    ("foo foo\0", "foo", "foo\0\0", True),
    # Ranges with no upper bound.
    ("z-\0", "z", "\0", True),
    ("z-\0", "z", "", True),
    ("z-\0", "\xff\xff", "\0", True),
    ("z-\0", "y", "\0", False),
    ("a-c b-\0 c-d", "a", "\0", True),
    ("a-\0 b-c", "c", "\0", True),
    ("a-c", "a", "\0", False),
    ("\0-\0", "\0", "\0", True),
    # A request for an empty or inverted range reads no keys.
    ("a-c", "b", "a", True),
    ("a-c", "b", "b", True),
    ("a-c", "d", "a", False),
    # A grant with an empty key or an inverted range covers no keys.
    ("", "a", "", False),
    ("-c", "a", "", False),
    ("-\0", "a", "", False),
    ("c-a", "b", "", False),
    ("c-a", "c", "", False),
]


def ranges_of(text: str) -> Ranges:
    pairs = [each.partition("-") for each in text.split(" ") if text]
    return Ranges([(key.encode("latin1"), end.encode("latin1")) for key, _, end in pairs])


@pytest.mark.parametrize(("granted", "key", "range_end", "is_covered"), CASES)
def test_what_is_covered(granted: str, key: str, range_end: str, is_covered: bool) -> None:
    found = ranges_of(granted).covers(key.encode("latin1"), range_end.encode("latin1"))
    assert found is is_covered


def test_the_order_of_granting_does_not_matter() -> None:
    assert ranges_of("c-e a-c").covers(b"a", b"e")
