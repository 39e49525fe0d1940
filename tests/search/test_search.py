"""Tests that no event ordering within small bounds violates the Raft core's invariants."""

from __future__ import annotations

import pytest

from tests.search.search import Search
from tests.search.stories import STORIES


@pytest.mark.timeout(600)
@pytest.mark.parametrize("story", STORIES)
def test_no_order_of_events_breaks_a_promise(story: str) -> None:
    result = Search(STORIES[story][0]).run()
    assert result.member_states > 100, "the story has hardly begun"
