"""Tests which changes to ``trusted-ca-file`` count as the removal of an authority."""

from functools import reduce

import pytest

from zetcd.runtime.tls.removed_authorities import Authorities


@pytest.mark.parametrize(
    ("files", "removed"),
    [
        ("a ab", ""),
        ("a ab b", "a"),
        ("ab b b bc", "a"),
        ("ab b ab", ""),
        pytest.param("a b b", "a", id="all are replaced at once"),
        pytest.param("a b a", "b", id="a mistake is undone"),
    ],
)
def test_an_authority_is_removed_until_it_is_listed_again(files, removed):
    readings = [Authorities(trusted=frozenset(map(str.encode, each))) for each in files.split()]
    last = reduce(lambda earlier, now: now.after(earlier), readings)
    assert last.removed == set(map(str.encode, removed))
