"""Tests that compare prefix lookups with a linear scan."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from zetcd.core.mvcc.prefix_map import PrefixMap

texts = st.text("ab", max_size=4).map(str.encode)


@given(st.sets(texts), texts)
def test_a_key_finds_each_of_its_prefixes_once(prefixes: set[bytes], key: bytes) -> None:
    items = PrefixMap({prefix: prefix for prefix in prefixes})
    assert items.matching(key) == sorted(each for each in prefixes if key.startswith(each))
    assert sorted(items.values()) == sorted(prefixes)
