"""Tests which URLs a client learns, and when it asks. The dialogues in ``protocol/conformance`` test their order."""

import pytest

from tests.unit.client.dialogue import ENDPOINTS, Dialogue
from tests.unit.client.scripted_server import welcome
from zetcd.client import ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.membership import Membership
from zetcd.client.web import TlsOptions
from zetcd.errors import NoLeader, NotConnected, PermissionDenied
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.cluster import Member, MemberListRequest, MemberListResponse
from zetcd.messages.codec import encode
from zetcd.messages.kv import RangeRequest, ResponseHeader

KEYS = CurveOptions(server_keys_file="members.pub")


def membership_of(own, **options):
    membership = Membership(ClientOptions(endpoints=tuple(own.split(",")), **options))
    membership.cluster_id = 7
    return membership


def tell(membership, source, members):
    """Give a list, in which ``members`` maps each id to its URLs. Return the spares."""
    found = [Member(number, "", (), urls, native_urls=urls) for number, urls in members.items()]
    membership.record_list(source, 7, found, 0)
    return membership.endpoints.spares


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ("tcp://a:1", ("tcp://far:1", "tcp://[::1]:1")),
        ("ipc:///run/z", ("tcp://far:1", "tcp://[::1]:1")),
        ("http://a:1", ("http://far:1", "http://127.0.0.2:1")),
        ("unix:///run/z", ("http://far:1", "http://127.0.0.2:1")),
        ("https://a:1", ("https://far:1", "https://localhost:1")),
        ("http://a:1,https://b:1", ("https://far:1", "https://localhost:1")),
    ],
)
def test_a_learned_url_has_the_same_protocol_and_protection(own, expected):
    far = ("tcp://far:1", "http://far:1", "https://far:1", "tcp://[::]:1", "https://0.0.0.0:1")
    near = ("tcp://[::1]:1", "http://127.0.0.2:1", "https://localhost:1", "unix:///run/other")
    membership = membership_of(own, follows_members=True)
    assert tell(membership, own.split(",")[0], {1: far, 2: near}) == expected


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ("tcp://proxy:1,tcp://a:1", ("tcp://d:1",)),
        ("tcp://proxy:1,tcp://a:30001", ()),
        ("tcp://proxy:1,tcp://localhost:1", ()),
    ],
)
def test_by_default_a_client_follows_if_a_member_advertises_a_remote_url_of_its_own(own, expected):
    members = {1: ("tcp://a:1", "tcp://localhost:1"), 2: ("tcp://d:1",)}
    assert tell(membership_of(own), "tcp://proxy:1", members) == expected


def test_a_client_goes_on_following_when_its_own_urls_have_left_the_list():
    membership = membership_of("tcp://a:1,tcp://b:1")
    tell(membership, "tcp://a:1", {1: ("tcp://a:1",), 3: ("tcp://c:1",)})
    tell(membership, "tcp://c:1", {3: ("tcp://c:1",), 4: ("tcp://d:1",)})
    assert membership.endpoints[:2] == (("tcp://c:1", "tcp://d:1"), ("tcp://a:1", "tcp://b:1"))


def test_a_list_takes_the_members_in_turn_up_to_a_limit():
    members = {ord(x): tuple(f"tcp://{x}:{n}" for n in range(1, 99)) for x in "de"}
    found = tell(membership_of("tcp://a:1", follows_members=True), "tcp://a:1", members)
    assert found[:3] == ("tcp://d:1", "tcp://e:1", "tcp://d:2")
    assert len(found) == 64


def test_a_late_list_of_the_previous_cluster_is_ignored():
    membership = membership_of("tcp://a:1", follows_members=True)
    membership.cluster_id = 8
    assert not tell(membership, "tcp://a:1", {1: ("tcp://d:1",)})


def test_a_retired_url_admits_a_new_member_and_is_trusted_again_once_it_is_listed():
    one, two = "tcp://127.0.0.1:1", "tcp://127.0.0.1:2"
    membership = membership_of(f"{one},{two}")
    tell(membership, one, {1: (one,), 2: (two,)})
    assert tell(membership, one, {1: (one,)}) == tell(membership, one, {1: (one,)}) == (two,)
    shown = [welcome(cluster_id=x, member_id=y) for x, y in ((7, 2), (8, 3), (0, 0), (7, 3))]
    assert [membership.admits(two, each) for each in shown] == [False, False, False, True]
    assert not tell(membership, one, {1: (one,), 3: (two,)})
    assert membership.trusts(two)


@pytest.mark.parametrize(
    ("scheme", "options", "expected"),
    [
        ("tcp", {}, False),
        ("tcp", {"curve": KEYS}, True),
        ("https", {}, False),
        ("https", {"tls": TlsOptions(ca_file="ca.pem")}, True),
        ("https", {"tls": TlsOptions(ca_file="ca.pem", skips_verification=True)}, False),
        ("https", {"tls": TlsOptions(cert_file="me.pem", key_file="me.key")}, False),
    ],
)
def test_only_the_keys_that_a_client_was_given_vouch_for_a_new_id(scheme, options, expected):
    membership = membership_of(f"{scheme}://a:1", **options)
    assert membership.admits(f"{scheme}://d:1", welcome(cluster_id=8)) == expected


def lists_during(dialogue, seconds):
    """Let time pass at a member that answers pings, and return the ids of the requests for the members."""
    found = []
    for _ in range(int(seconds * 2)):
        dialogue.wait(0.5)
        found += [x.request_id for x in dialogue.sent() if x.body == MemberListRequest()]
        dialogue.feed(FrameType.PONG)
    return found


def following(*urls):
    dialogue = Dialogue(follows_members=True)
    dialogue.session.cancel(dialogue.call(RangeRequest(b"a")), dialogue.now)
    dialogue.connect()
    assert not lists_during(dialogue, 0.5)
    (request_id,) = lists_during(dialogue, 3)
    members = tuple(Member(1, native_urls=(each,)) for each in urls)
    dialogue.feed(FrameType.RES, request_id, MemberListResponse(ResponseHeader(1, 1), members))
    return dialogue


def test_a_client_asks_once_a_minute_whatever_the_answers():
    dialogue = following()
    for error in (NoLeader(), NoLeader(), NoLeader(), PermissionDenied(), None, None):
        (request_id,) = lists_during(dialogue, 62)
        if error:
            dialogue.refuse(request_id, error)
    assert dialogue.session.connections_count == 1


@pytest.mark.parametrize("has_later", [False, True])
def test_a_client_that_has_slept_takes_its_unread_list_unless_it_has_a_later_one(has_later):
    dialogue = following()
    (request_id,) = lists_during(dialogue, 62)
    members = dialogue.session.members
    old, later = (Member(1, native_urls=(each,)) for each in ("tcp://old:1", "tcp://later:1"))
    if has_later:  # A lease's connection has got it.
        members.record_list(ENDPOINTS[1], members.cluster_id, [later], dialogue.now + 60)
    body = encode(MemberListResponse(ResponseHeader(1, 1), (old,)))
    dialogue.session.wake(dialogue.now + 99, lambda: [pack_frame(FrameType.RES, request_id, body)])
    assert members.endpoints.spares == (later if has_later else old).native_urls


def test_an_error_names_a_preferred_url_and_a_refusal_waits_for_the_spare():
    dialogue = following("tcp://d:1")
    call = dialogue.call(RangeRequest(b"a"), 30)
    while not call.is_done:
        if dialogue.endpoint:
            dialogue.lose()
        dialogue.wait(0.3)
    assert "tcp://d:1" not in str(call.error)

    call, tried = dialogue.call(RangeRequest(b"a"), 30), []
    while not call.is_done:
        if dialogue.endpoint:
            tried.append(dialogue.endpoint)
            dialogue.refuse(0, PermissionDenied() if tried[-1] in ENDPOINTS else NotConnected())
        dialogue.wait(0.3)
    assert isinstance(call.error, PermissionDenied)
    assert tried[-1] == "tcp://d:1"


def test_the_error_names_both_ids_if_another_cluster_has_taken_the_members_urls():
    dialogue = following("tcp://d:1")
    call = dialogue.call(RangeRequest(b"a"), 30)
    while dialogue.endpoint != "tcp://d:1":
        dialogue.lose() if dialogue.endpoint else dialogue.wait(0.1)
    dialogue.connect()
    (asked,) = [x for x in dialogue.sent() if x.body == MemberListRequest()]
    members = (Member(1, native_urls=("tcp://d:1",)),)
    dialogue.feed(
        FrameType.RES, asked.request_id, MemberListResponse(ResponseHeader(1, 1), members)
    )
    dialogue.lose()
    call = dialogue.call(RangeRequest(b"a"))
    while not call.is_done:
        if dialogue.endpoint == "tcp://d:1":
            dialogue.connect(welcome(cluster_id=0xBAD))
        elif dialogue.endpoint:
            dialogue.lose()
        dialogue.wait(0.3)
    assert "cluster bad" in str(call.error)
    assert "cluster c1" in str(call.error)
