"""Tests that a bounded search finds no cutover violations, and that it does detect deliberate bugs."""

from __future__ import annotations

import pytest

from tests.search.cutover import SHORT, Bounds, Search
from zetcd.messages.standby import Phase
from zetcd.standby.cutover import LiftFence, settle


@pytest.mark.parametrize("bounds", SHORT, ids=str)
def test_no_order_of_events_breaks_a_promise(bounds):
    search = Search(bounds)
    search.run()
    back, forth = search.promoted
    assert forth
    assert bool(back) == (not bounds.from_etcd and bounds.commands > 1)


def lifts_before_abandoning(record, fences, overdue):
    first = (LiftFence(overdue),) if record.phase is Phase.HELD else ()
    return first + settle(record, fences, overdue)


def lifts_every_fence(record, fences, overdue):
    is_open = record.is_standby and record.phase is Phase.OPEN
    return (
        (LiftFence(record.attempt + 1),)
        if is_open and not fences
        else settle(record, fences, overdue)
    )


def forgets_late_fences(record, _fences, overdue):
    return settle(record, (), overdue)


@pytest.mark.parametrize(
    ("wrong", "found"),
    [
        (lifts_before_abandoning, "two clusters serve"),
        (lifts_every_fence, "two clusters serve"),
        (forgets_late_fences, "no cluster serves"),
    ],
)
def test_a_wrong_rule_is_found(wrong, found):
    with pytest.raises(AssertionError, match=found):
        Search(Bounds(from_etcd=True, commands=1, writes=0), wrong).run()
