"""Tests that an invalid limit is rejected without changing any state."""

from __future__ import annotations

import pytest

from tests.unit.core.auth.cast import records
from zetcd.core.auth import set_limit
from zetcd.core.auth.limits import LIMITS_MAX
from zetcd.errors import InvalidArgument, UserNotFound, ZetcdError
from zetcd.messages.limits import Limit


@pytest.mark.parametrize(
    ("limit", "error", "words"),
    [
        (Limit(keys=1), InvalidArgument, "either a user or a prefix"),
        (Limit("al", b"/a/", watches=1), InvalidArgument, "either a user or a prefix"),
        (Limit("nobody", watches=1), UserNotFound, ""),
        (Limit("al", write_rate=-1), InvalidArgument, "write_rate is -1, but must be in 0.."),
        (
            Limit(prefix=b"/a/", leases=1),
            InvalidArgument,
            "leases is 1, but must be set for a user",
        ),
        (Limit(prefix=b"/a/", requests=-1), InvalidArgument, "requests is -1, but must be in 0.."),
        (Limit(prefix=b"/a/", watches=2**63), InvalidArgument, "watches is 9223372036854775808"),
        (Limit(prefix=b"a" * 471, keys=1), InvalidArgument, "'471 bytes', but must be at most 470"),
    ],
)
def test_wrong_limits(limit: Limit, error: type[ZetcdError], words: str) -> None:
    tables = records()
    before = tables.state()
    with pytest.raises(error) as caught:
        set_limit(tables, limit)
    assert words in caught.value.detail
    assert (tables.state(), list(tables.limits())) == (before, [])


@pytest.mark.slow
def test_limits_have_a_limit_and_their_order() -> None:
    tables = records()
    limits = [Limit(prefix=b"%04d" % each, keys=1) for each in range(LIMITS_MAX)]
    for limit in reversed(limits):
        assert set_limit(tables, limit) is None
    with pytest.raises(InvalidArgument):
        set_limit(tables, Limit("al", watches=1))
    assert set_limit(tables, Limit(prefix=b"0000")) == limits[0]
    set_limit(tables, Limit("al", watches=1))
    assert list(tables.limits()) == [Limit("al", watches=1), *limits[1:]]
