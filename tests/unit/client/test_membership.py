"""Tests which URLs a client learns, and when it asks. The dialogues in ``protocol/conformance`` test their order."""

import pytest

from tests.unit.client.dialogue import ENDPOINTS, Dialogue
from tests.unit.client.scripted_server import welcome
from zetcd.client import ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.membership import Membership
from zetcd.errors import NoLeader, NotConnected, PermissionDenied
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.cluster import Member, MemberListRequest, MemberListResponse
from zetcd.messages.codec import encode
from zetcd.messages.kv import RangeRequest, ResponseHeader

KEYS = CurveOptions(server_keys_file="members.pub")


def listed(own, *members, **options):
    membership = Membership(ClientOptions(endpoints=own, **options))
    membership.record_welcome(own[0], 7)
    membership.record_list(own[0], 7, [Member(1, "", (), x, native_urls=x) for x in members], 0)
    return membership.endpoints.listed


@pytest.mark.parametrize(
    ("own", "options", "expected"),
    [
        ("tcp://a:1", {}, ("tcp://far:1",)),
        ("tcp://a:1", {"curve": KEYS}, ("tcp://far:1",)),
        ("tcp://127.0.0.1:9", {}, ("tcp://[::1]:1",)),
        ("ipc:///run/z", {}, ("tcp://[::1]:1",)),
        ("tcp://localhost:9", {"curve": KEYS}, ("tcp://far:1", "tcp://[::1]:1")),
        ("http://a:1", {}, ("http://far:1",)),
        ("unix:///run/z", {}, ("http://127.0.0.2:1",)),
        ("https://a:1", {}, ("https://far:1",)),
        ("http://a:1,https://b:1", {}, ("https://far:1",)),
        ("https://127.0.0.1:9", {}, ("https://far:1", "https://localhost:1")),
    ],
)
def test_a_learned_url_has_the_same_protocol_and_protection(own, options, expected):
    far = ("tcp://far:1", "http://far:1", "https://far:1", "tcp://[::]:1", "https://0.0.0.0:1")
    near = ("tcp://[::1]:1", "http://127.0.0.2:1", "https://localhost:1", "unix:///run/other")
    assert listed(tuple(own.split(",")), far, near, **options) == expected


def test_a_list_takes_the_members_in_turn_up_to_a_limit():
    found = listed(ENDPOINTS, *(tuple(f"tcp://{x}:{n}" for n in range(1, 99)) for x in "de"))
    assert found[:3] == ("tcp://d:1", "tcp://e:1", "tcp://d:2")
    assert len(found) == 64


def test_a_late_list_of_the_previous_cluster_is_ignored():
    membership = Membership(ClientOptions(endpoints=ENDPOINTS))
    membership.record_welcome(ENDPOINTS[0], 8)
    membership.record_list("tcp://d:1", 7, [Member(1, native_urls=("tcp://d:1",))], 0)
    assert membership.endpoints.preferred == ENDPOINTS
    assert not membership.admits("tcp://d:1", 7)


def lists_during(dialogue, seconds):
    """Let time pass at a member that answers pings, and return the ids of the requests for the members."""
    found = []
    for _ in range(int(seconds * 2)):
        dialogue.wait(0.5)
        found += [x.request_id for x in dialogue.sent() if x.body == MemberListRequest()]
        dialogue.feed(FrameType.PONG)
    return found


def following(*urls):
    dialogue = Dialogue(follows_members=None)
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
        members.record_list(ENDPOINTS[1], members.endpoints.cluster_id, [later], dialogue.now + 60)
    body = encode(MemberListResponse(ResponseHeader(1, 1), (old,)))
    dialogue.session.wake(dialogue.now + 99, lambda: [pack_frame(FrameType.RES, request_id, body)])
    assert members.endpoints.listed == (later if has_later else old).native_urls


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
    assert "bad, not c1" in str(call.error)
