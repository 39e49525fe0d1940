"""Tests the merge of two sorted streams of keys."""

from __future__ import annotations

from itertools import count, islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from zetcd.common.differences import Difference, difference_of, paired
from zetcd.messages.kv import KeyValue

PLAIN, OTHER = KeyValue(b"k", value=b"1"), KeyValue(b"k", value=b"")
LEASED = KeyValue(b"k", value=b"1", lease=7)
STORES = st.dictionaries(st.binary(min_size=1, max_size=2), st.binary(max_size=1))


def stream(store):
    return (KeyValue(key, value=store[key]) for key in sorted(store))


@pytest.mark.parametrize(
    ("wanted", "present", "expected"),
    [
        (PLAIN, PLAIN, Difference.NONE),
        (PLAIN, OTHER, Difference.CHANGE),
        (PLAIN, None, Difference.CREATE),
        (PLAIN, LEASED, Difference.HAS_LEASE),
        (None, PLAIN, Difference.DELETE),
        (None, LEASED, Difference.NONE),
        (LEASED, None, Difference.WANTS_LEASE),
        (LEASED, PLAIN, Difference.WANTS_LEASE),
        (LEASED, KeyValue(b"k", value=b"2", lease=8), Difference.NONE),
    ],
)
def test_only_keys_without_a_lease_on_either_side_are_written(wanted, present, expected):
    assert difference_of(wanted, present) is expected


@given(STORES, STORES)
def test_the_differences_turn_one_store_into_the_other(wanted, present):
    result, keys = dict(present), []
    for key, old, now in paired(stream(wanted), stream(present)):
        keys.append(key)
        difference = difference_of(old, now)
        if difference is Difference.DELETE:
            del result[key]
        elif difference:
            result[key] = old.value
    assert result == wanted
    assert keys == sorted(wanted | present)


def test_endless_streams_are_merged_as_they_come():
    evens, thirds = ((KeyValue(b"%09d" % n) for n in count(0, step)) for step in (2, 3))
    assert [int(key) for key, _, _ in islice(paired(evens, thirds), 5)] == [0, 2, 3, 4, 6]


@pytest.mark.parametrize("keys", [(b"b", b"a"), (b"a", b"a")])
def test_an_unsorted_stream_is_refused(keys):
    bad = [KeyValue(each) for each in keys]
    for streams in ((bad, []), ([], bad)):
        with pytest.raises(ValueError, match="follows"):
            list(paired(*streams))
