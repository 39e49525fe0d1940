"""Tests for how a node that was added to a running cluster determines which member it is."""

from __future__ import annotations

import pytest

from zetcd.config.membership_id import member_id_of
from zetcd.core.membership import JoinConfig, identify
from zetcd.core.membership.joining import (
    are_same_endpoints,
    founding_refusal,
    is_own_cluster,
    names_in,
)
from zetcd.errors import CannotJoin
from zetcd.messages.cluster import Member
from zetcd.messages.node import MembersResponse

OLD = Member(1, "a", ("tcp://h:1",))
NEW = Member(7, "", ("tcp://h:2", "tcp://h:3"))
CLUSTER = JoinConfig.of("b", {"a": ("tcp://h:1",), "b": ("tcp://h:3", "tcp://h:2")})
ADDRESSES = {"a.test": ("10.0.0.1",), "b.test": ("10.0.0.2", "fd00::2"), "b": ("fd00::2",)}


def answer(*members: Member, index: int = 10, cluster_id: int = 0xC) -> MembersResponse:
    return MembersResponse(cluster_id, 1, index, members)


def test_a_node_is_the_member_that_has_its_peer_urls() -> None:
    assert identify([answer(OLD, NEW)], CLUSTER)[:2] == (0xC, 7)


def test_of_several_answers_the_newest_counts() -> None:
    replaced = Member(6, "", NEW.peer_urls)
    answers = [answer(OLD, replaced, index=9), answer(OLD, NEW), answer(OLD, index=8)]
    assert identify(answers, CLUSTER)[:2] == (0xC, 7)


def test_a_node_that_the_cluster_was_not_told_of_is_told_what_to_do() -> None:
    with pytest.raises(CannotJoin) as e:
        identify([answer(OLD)], CLUSTER)
    shown = "against cluster c (tcp://h:1)"
    assert e.value.detail.startswith(
        f"error validating peerURLs {shown}: member count is unequal. "
    )
    assert "zetcdctl member add b --peer-urls=tcp://h:2,tcp://h:3 --learner" in e.value.detail


@pytest.mark.parametrize(
    "members",
    [(OLD, NEW, Member(8, "d", ("tcp://h:8",))), (Member(1, "a", ("tcp://h:9",)), NEW), (NEW,)],
    ids=["one more", "one elsewhere", "one less"],
)
def test_an_outdated_initial_cluster_keeps_no_member_out(members: tuple[Member, ...]) -> None:
    found = identify([answer(*members)], CLUSTER)
    assert (found.member_id, len(found.peers)) == (NEW.id, len(members))


def test_a_node_that_is_no_member_is_told_how_the_member_lists_differ() -> None:
    text = r"PeerURLs: no match found for existing member \(8, \[tcp://h:8\]\)"
    with pytest.raises(CannotJoin, match=rf"error validating peerURLs .*: {text}\. "):
        identify([answer(OLD, Member(8, "d", ("tcp://h:8",)))], CLUSTER)


def test_a_founder_joins_only_a_cluster_that_has_served_and_has_its_token() -> None:
    urls = ("tcp://h:1",)
    waiting = Member(member_id_of(urls, "token"), "a", urls)
    serving = Member(waiting.id, "a", urls, client_urls=("http://h:2379",))
    assert is_own_cluster(answer(serving), 0xD, "token")
    assert is_own_cluster(answer(serving), 0xC, "another")
    assert not is_own_cluster(answer(serving), 0xD, "another")
    assert not is_own_cluster(answer(waiting), 0xC, "token")


@pytest.mark.parametrize(
    ("url", "client_urls", "is_refused"),
    [
        ("tcp://b.test:2", ("http://h:9",), True),
        ("http://10.0.0.2:2", ("http://h:9",), True),
        ("tcp://b.test:3", ("http://h:9",), False),
        ("tcp://a.test:2", ("http://h:9",), False),
        ("tcp://b.test:2", (), False),
    ],
    ids=["same URL", "same place", "other port", "other host", "has not served"],
)
def test_a_founder_is_refused_if_a_cluster_that_has_served_lists_its_address(
    url: str, client_urls: tuple[str, ...], *, is_refused: bool
) -> None:
    listed = answer(Member(1, "a", ("tcp://h:1",), client_urls), Member(7, "", (url, "tcp://h:7")))
    refusal = founding_refusal([listed], JoinConfig.of("b", {"b": ("tcp://b.test:2",)}), ADDRESSES)
    assert (refusal is not None) == is_refused
    assert refusal is None or "=a=tcp://h:1,b=tcp://b.test:2 " in refusal.detail


def test_members_of_two_clusters_are_none() -> None:
    with pytest.raises(CannotJoin, match=r"cluster ID mismatch: .*: c, d"):
        identify([answer(OLD, NEW), answer(OLD, NEW, cluster_id=0xD)], CLUSTER)


def of_versions(*versions: str) -> list[MembersResponse]:
    return [MembersResponse(0xC, 1, 10, (OLD, NEW), each) for each in versions]


@pytest.mark.parametrize(
    "versions",
    [("3.6.14",), ("3.6.0",), ("3.5.21",), ("3.6.2", "3.7.0"), ("", "3.6.1"), ("",)],
)
def test_a_node_may_be_of_the_clusters_version_or_one_minor_newer(
    versions: tuple[str, ...],
) -> None:
    assert identify(of_versions(*versions), CLUSTER, version="3.6.14")[:2] == (0xC, 7)


@pytest.mark.parametrize(
    "versions",
    [
        ("3.7.0",),
        ("3.4.9",),
        ("3.4.9", "3.5.0"),
        ("4.6.0",),
        ("2.6.0",),
        ("new",),
        ("3.6.1", "3.6"),
    ],
)
def test_a_cluster_of_another_version_is_not_joined(versions: tuple[str, ...]) -> None:
    with pytest.raises(CannotJoin, match=r"incompatible with current running cluster: "):
        identify(of_versions(*versions), CLUSTER, version="3.6.14")


def test_a_node_that_knows_only_whom_to_ask_needs_nobody_elses_urls() -> None:
    joining = JoinConfig("b", ("http://b.test:2380",), ("tcp://h:1",))
    member = Member(7, "", ("http://10.0.0.7:2380",))
    addresses = {"b.test": ("10.0.0.7",)}
    assert identify([answer(OLD, member)], joining, addresses)[:2] == (0xC, 7)
    with pytest.raises(CannotJoin, match=r"peer URLs.* member add"):
        identify([answer(OLD, member)], joining)


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("$(id)", "'$(id)' --peer-urls='tcp://[::1]:2' --learner"),
        ("-w", "--peer-urls='tcp://[::1]:2' --learner -- -w"),
    ],
)
def test_the_advice_keeps_a_name_as_text(name: str, arguments: str) -> None:
    with pytest.raises(CannotJoin) as caught:
        identify([answer(OLD)], JoinConfig(name, ("tcp://[::1]:2",), ("tcp://h:1",)))
    assert caught.value.detail.endswith(f"member add {arguments}")


def test_a_member_with_the_nodes_name_may_be_the_node() -> None:
    joining = JoinConfig("a", ("http://b.test:2380",), ("tcp://h:1",))
    with pytest.raises(
        CannotJoin, match=r"zetcdctl member update 1 --peer-urls=http://b.test:2380"
    ):
        identify([answer(OLD)], joining)


# --- equivalent URLs ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("urls", "others", "expected"),
    [
        (["http://a.test:1"], ["http://10.0.0.1:1"], True),
        (["http://a.test:1"], ["http://10.0.0.1:2"], False),
        (["http://a.test:1"], ["https://10.0.0.1:1"], False),
        (["http://a.test:1"], ["http://10.0.0.2:1"], False),
        (["http://b.test:1"], ["http://b:1"], True),
        (["http://[fd00::2]:1", "http://10.0.0.1:1"], ["http://a.test:1", "http://b:1"], True),
        (["http://a.test:1"], ["http://a.test:1", "http://10.0.0.1:1"], False),
        (["http://a.test:1", "http://10.0.0.1:1"], ["http://a.test:1"], False),
        # The name cannot be resolved, but it is the same in both URLs.
        (["http://c.test:1"], ["http://c.test:1"], True),
        (["http://c.test:1"], ["http://d.test:1"], False),
        (["no URL"], ["none either"], False),
    ],
)
def test_urls_are_the_same_if_they_lead_to_the_same_places(
    urls: list[str], others: list[str], expected: bool
) -> None:
    assert are_same_endpoints(urls, others, ADDRESSES) is expected


def test_only_names_are_looked_up() -> None:
    urls = ["https://b.test:1", "http://[::1]:1", "http://10.0.0.1:1", "tcp://a.test:1"]
    assert names_in([*urls, "http://a.test:2", "no URL"]) == ("a.test", "b.test")
