"""Tests for determining a member's effective version."""

from __future__ import annotations

import pytest

from zetcd.core.membership.versions import too_old, versions_of
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberVersion

STARTED = Member(1, "a", client_urls=("http://a:2379",))
ADDED = Member(2)


@pytest.mark.parametrize(
    ("published", "heard", "counted"),
    [
        (3, None, (3, "0.3.0")),
        (2, None, (2, "0.2.0")),
        (3, (0, "0.1.0"), (0, "0.1.0")),
        (3, (3, "0.3.7"), (3, "0.3.7")),
        (2, (3, "0.3.0"), (2, "0.2.0")),
        (9, None, (9, "")),
    ],
)
def test_the_lower_of_published_and_heard_counts(published, heard, counted) -> None:
    running = [MemberVersion(1, *heard)] if heard else []
    assert versions_of([STARTED], lambda _: published, running) == (MemberVersion(1, *counted),)


def test_an_added_member_counts_once_it_is_heard() -> None:
    assert versions_of([ADDED], lambda _: 0, []) == ()
    for heard in (MemberVersion(2, 0, "0.1.0"), MemberVersion(2, 3, "0.3.0")):
        assert versions_of([ADDED], lambda _: 0, [heard, MemberVersion(7, 0, "")]) == (heard,)


def test_a_refusal_names_the_peer_even_before_it_has_a_name() -> None:
    assert "member a (0000000000000001) " in too_old(1, [STARTED, ADDED])
    assert "member (0000000000000002) " in too_old(2, [STARTED, ADDED])
