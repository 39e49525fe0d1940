"""Tests for combining the peer URLs from the log with those that the members announce themselves."""

from __future__ import annotations

from zetcd.core.membership import PeerTable
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberTable, PeerIntroduction

ONE, TWO = Member(1, "a", ("tcp://h:1",)), Member(2, "b", ("tcp://h:2",))


def reached(table: PeerTable) -> dict[int, tuple[str, ...]]:
    table.check()
    return {each.id: each.peer_urls for each in table.members()}


def test_the_log_says_where_the_members_are() -> None:
    table = PeerTable()
    assert reached(table) == {}
    table.update(MemberTable((ONE, TWO)))
    assert reached(table) == {1: ("tcp://h:1",), 2: ("tcp://h:2",)}
    table.update(MemberTable((ONE,), (TWO,)))
    assert reached(table) == {1: ("tcp://h:1",)}
    assert table.removed(2) == TWO
    assert table.removed(1) is None


def test_a_member_that_the_log_does_not_name_yet_can_be_answered() -> None:
    table = PeerTable()
    assert table.introduce(PeerIntroduction(2, ("tcp://h:2",)))
    assert not table.introduce(PeerIntroduction(2, ("tcp://h:2",))), "no news"
    table.update(MemberTable((ONE,)))
    assert reached(table) == {1: ("tcp://h:1",), 2: ("tcp://h:2",)}


def test_a_member_that_has_moved_is_found_until_the_log_says_something_newer() -> None:
    table = PeerTable()
    table.update(MemberTable((ONE, TWO)))
    assert not table.introduce(PeerIntroduction(2, TWO.peer_urls)), "no news"
    assert table.introduce(PeerIntroduction(2, ("tcp://new:2",)))
    # An unrelated membership change does not override the URL that the member announced.
    table.update(MemberTable((TWO,)))
    assert reached(table)[2] == ("tcp://new:2",)
    table.update(MemberTable((Member(2, "b", ("tcp://newer:2",)),)))
    assert reached(table)[2] == ("tcp://newer:2",)


def test_who_was_removed_cannot_introduce_itself() -> None:
    table = PeerTable()
    assert table.introduce(PeerIntroduction(2, ("tcp://h:2",)))
    table.update(MemberTable((ONE,), (TWO,)))
    assert reached(table) == {1: ("tcp://h:1",)}
    assert not table.introduce(PeerIntroduction(2, ("tcp://h:2",)))


def test_an_introduction_without_a_place_is_none() -> None:
    assert not PeerTable().introduce(PeerIntroduction(2, ()))


def test_introductions_are_bounded() -> None:
    table = PeerTable()
    taken = [table.introduce(PeerIntroduction(each, ("tcp://h:1",))) for each in range(1, 200)]
    assert sum(taken) == len(reached(table)) == 64
    # Although the table is full, a known peer can still change its URL.
    assert table.introduce(PeerIntroduction(1, ("tcp://h:9",)))


def tried(introduction: PeerIntroduction, *, is_connected: bool) -> list[str]:
    """Return the URLs that are tried for member 2 while it keeps introducing itself for 30 seconds."""
    table = PeerTable()
    table.update(MemberTable((ONE, TWO)))
    return [
        table.urls_of(2)[0]
        for _ in range(30)
        if table.introduce(introduction, is_connected=is_connected)
    ]


def test_a_configuration_that_the_log_contradicts_moves_no_working_link() -> None:
    assert tried(PeerIntroduction(2, ("tcp://old:2",), TWO.peer_urls), is_connected=True) == []


def test_a_url_that_was_added_by_member_update_stays_in_use_during_an_outage() -> None:
    both = (*TWO.peer_urls, "tcp://second:2")
    table = PeerTable()
    table.update(MemberTable((ONE, Member(2, "b", both))))
    for _ in range(30):
        table.introduce(PeerIntroduction(2, TWO.peer_urls, both), is_connected=False)
        assert reached(table)[2] == both


def test_a_member_that_does_not_serve_its_new_tls_url_yet_is_tried_at_its_configured_one() -> None:
    switching = PeerIntroduction(2, ("http://h:3",), ("https://h:4", "http://h:3"))
    assert "http://h:3" in tried(switching, is_connected=False)


def test_a_member_that_is_heard_and_not_reached_is_looked_for_everywhere() -> None:
    doubtful = PeerIntroduction(2, ("tcp://set:2",), ("tcp://logged:2",))
    assert tried(doubtful, is_connected=False) == ["tcp://logged:2", "tcp://set:2", "tcp://h:2"]
    moved_while_down = PeerIntroduction(2, ("tcp://old:2",))
    assert tried(moved_while_down, is_connected=False)[:2] == ["tcp://old:2", "tcp://h:2"]


def test_a_url_that_another_member_has_taken_is_given_up_although_it_answers() -> None:
    swapped = PeerIntroduction(2, ONE.peer_urls, TWO.peer_urls)
    taken_by_us, taken_by_peer, stale = PeerTable(TWO.peer_urls), PeerTable(), PeerTable()
    for table in (taken_by_us, taken_by_peer, stale):
        table.update(MemberTable((ONE, TWO)))
        if table is taken_by_peer:
            table.introduce(PeerIntroduction(1, TWO.peer_urls, ONE.peer_urls))
        for _ in range(4):
            table.introduce(swapped, is_connected=True)
    assert taken_by_us.moved() == taken_by_peer.moved() == {2: ONE.peer_urls}
    assert stale.moved() == {}
