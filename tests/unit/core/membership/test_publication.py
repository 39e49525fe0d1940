"""Tests for when a member publishes its attributes to the cluster."""

from __future__ import annotations

from msgspec.structs import replace

from zetcd.common.version import LOG_VERSION
from zetcd.core.membership import Publication, is_started
from zetcd.messages.cluster import Member, PublishRequest

OWN = Member(1, "a", ("tcp://a:1",), ("http://a:2",), native_urls=("tcp://a:3",))
NEW = Member(1, peer_urls=("tcp://a:1",))
OTHER = Member(2, "b")


def due(publication: Publication, until: float) -> list[float]:
    """Return the times at which the publication is proposed, assuming that it is never committed."""
    times = []
    while publication.next_timer() <= until:
        times.append(max(0.0, publication.next_timer()))
        publication.proposed(times[-1])
    return times


def test_nothing_is_proposed_before_there_is_a_place_and_a_leader() -> None:
    publication = Publication(OWN)
    assert due(publication, 99.0) == []
    publication.leader_changed(has_leader=True)
    assert due(publication, 99.0) == []
    publication.members_changed((OTHER,))
    assert due(publication, 99.0) == []
    publication.members_changed((NEW, OTHER))
    assert due(publication, 0.0) == [0.0]


def test_what_is_lost_is_proposed_again_soon_and_then_less_often() -> None:
    publication = Publication(OWN)
    publication.members_changed((NEW,))
    publication.leader_changed(has_leader=True)
    assert [round(each, 1) for each in due(publication, 8.0)] == [
        0,
        0.1,
        0.3,
        0.7,
        1.5,
        3.1,
        5.1,
        7.1,
    ]
    # A new leader has not seen the proposal, so it is sent again immediately.
    publication.leader_changed(has_leader=True)
    assert publication.next_timer() < 0


def test_another_members_news_does_not_repeat_the_proposal() -> None:
    publication = Publication(OWN)
    publication.members_changed((NEW,))
    publication.leader_changed(has_leader=True)
    publication.proposed(5.0)
    publication.members_changed((NEW, OTHER))
    assert publication.next_timer() > 5.0


def test_it_is_done_when_the_table_says_the_same() -> None:
    publication = Publication(OWN)
    publication.leader_changed(has_leader=True)
    publication.members_changed((Member(1, "a", ("tcp://a:1",), ("http://old:2",)),))
    assert publication.next_timer() < 0
    # Peer URLs do not trigger a publication, because they are changed with `member update`.
    publication.members_changed((replace(OWN, peer_urls=("tcp://b:9",)),))
    assert publication.next_timer() == float("inf")
    assert publication.is_done


def test_it_is_not_done_before_the_others_know_its_encryption_keys() -> None:
    publication = Publication(OWN, (7, 9))
    publication.leader_changed(has_leader=True)
    publication.members_changed((OWN,), (), (7,))
    assert not publication.is_done
    assert publication.next_timer() < 0
    assert publication.request().encryption_keys == (7, 9)
    publication.members_changed((OWN,), (), (7, 9))
    assert publication.is_done


def test_a_member_has_started_once_it_has_a_name() -> None:
    assert is_started(2, (NEW, OTHER))
    assert not is_started(1, (NEW, OTHER))
    assert not is_started(3, (NEW, OTHER))


def upgraded(*without_users: int) -> Publication:
    """Return the publication for a member whose name is already in the member table."""
    publication = Publication(OWN)
    publication.members_changed((OWN, OTHER), without_users)
    publication.leader_changed(has_leader=True)
    return publication


def test_an_upgraded_member_says_what_it_can_execute_and_asks_the_others() -> None:
    publication = upgraded(1, 2)
    assert publication.is_done
    assert publication.next_timer() < 0
    request = publication.request()
    assert request == PublishRequest(OWN, log_version=LOG_VERSION, is_asking=True)
    publication.members_changed((OWN, OTHER), (2,))
    publication.published(request)
    # The other member is running version 0.1.0, and will respond once it has been upgraded.
    assert publication.next_timer() == float("inf")


def test_it_is_published_after_each_start_for_those_who_asked_meanwhile() -> None:
    publication = upgraded()
    assert publication.next_timer() < 0
    assert publication.request() == PublishRequest(OWN, log_version=LOG_VERSION)
    publication.published(publication.request())
    assert publication.next_timer() == float("inf")


def test_who_is_asked_publishes_again() -> None:
    publication = upgraded()
    publication.published(publication.request())
    assert publication.next_timer() == float("inf")
    publication.published(PublishRequest(OTHER, log_version=LOG_VERSION))
    assert publication.next_timer() == float("inf")
    publication.published(PublishRequest(OTHER, log_version=LOG_VERSION, is_asking=True))
    assert publication.next_timer() < 0
    # A publication from before the upgrade does not count as a response, but the new one does.
    publication.published(PublishRequest(OWN))
    assert publication.next_timer() < 0
    publication.published(publication.request())
    assert publication.next_timer() == float("inf")
