"""Tests that a replaced primary is stopped, and that no other cluster ever is.

The search must also detect a deliberately incorrect rule.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.search.disaster import DisasterSearch
from zetcd.standby.two_primaries import step_down


def test_no_order_of_events_stops_the_wrong_cluster():
    search = DisasterSearch()
    search.run()
    assert search.stopped


def needs_no_claim(old, new):
    return step_down(old, new._replace(record=replace(new.record, attempt=new.revision)))


def ignores_a_second_promotion(old, new):
    return step_down(old._replace(record=replace(old.record, is_forced=False)), new)


@pytest.mark.parametrize(
    ("wrong", "found"),
    [(needs_no_claim, "a rehearsal stops"), (ignores_a_second_promotion, "a promoted cluster")],
)
def test_a_wrong_rule_is_found(wrong, found):
    with pytest.raises(AssertionError, match=found):
        DisasterSearch(wrong).run()
