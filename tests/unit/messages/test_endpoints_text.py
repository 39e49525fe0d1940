"""Tests which endpoints an administrator is told to give to the clients."""

from zetcd.messages.cluster import Member
from zetcd.messages.endpoints_text import endpoints_text


def member(name, *client_urls, host="", **more):
    return Member(1, name, (f"http://{host or name}:2380",), client_urls, **more)


def listed(*members):
    return [each.strip() for each in endpoints_text(members).splitlines()[1:]]


def test_the_voters_are_listed_by_name_for_each_protocol():
    assert listed(
        member("b", "https://b:2379", native_urls=("tcp://b:2382",)),
        member("a", "https://a:2379", native_urls=("tcp://a:2382",)),
        member("c", "https://c:2379", is_learner=True),
    ) == ["etcd API: https://a:2379,https://b:2379", "native: tcp://a:2382,tcp://b:2382"]


def test_local_addresses_are_listed_only_for_a_cluster_on_one_machine():
    local = "http://localhost:2379"
    assert listed(member("a", local, host="127.0.0.1"))[0] == f"etcd API: {local}"
    urls, missing = listed(
        member("a", local, "http://a:2379", native_urls=("tcp://127.0.0.1:2382",)),
        member("far", local),
    )
    assert urls == "etcd API: http://a:2379"
    assert "far" in missing


def test_a_list_from_the_etcd_api_still_mentions_the_native_clients():
    assert listed(member("a", "http://a:2379"))[1].startswith("native")


def test_a_voter_that_has_not_started_is_named_by_its_id():
    assert "abc" in listed(member("a", "http://a:2379"), Member(0xABC))[-1]


def test_a_members_text_cannot_control_the_terminal():
    assert "\x1b" not in endpoints_text([member("a", "http://[\x1b[2J"), member("\x1b[2J")])
