"""Tests that a session with several endpoints switches away from a learner that rejects its requests."""

from __future__ import annotations

from tests.unit.client.dialogue import ENDPOINTS, Dialogue, connect
from tests.unit.client.scripted_server import welcome
from zetcd.errors import NotSupportedForLearner
from zetcd.messages.auth import AuthenticateRequest
from zetcd.messages.client import FrameType
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import PutRequest, PutResponse, ResponseHeader
from zetcd.messages.watch import WatchCreateRequest

PUT = PutRequest(b"k")


def refuse_all(dialogue):
    for each in dialogue.sent():
        if each.request_id:
            dialogue.refuse(each.request_id, NotSupportedForLearner())


def sent_to(dialogue, endpoint):
    assert dialogue.endpoint == endpoint
    dialogue.connect()
    return [each.body for each in dialogue.sent() if each.request_id]


def test_refused_writes_go_to_the_next_endpoint_in_their_order():
    dialogue = Dialogue()
    calls = [dialogue.call(PutRequest(key)) for key in (b"a", b"b", b"c")]
    dialogue.connect(welcome(requests_inflight_max=2))
    refuse_all(dialogue)
    assert sent_to(dialogue, ENDPOINTS[1]) == [each.request for each in calls]


def test_a_watch_moves_once_a_learner_that_was_promoted_has_answered_a_write():
    dialogue = Dialogue()
    stream = dialogue.session.watch(WatchCreateRequest(0, b"k"), dialogue.now)
    put = dialogue.call(PUT)
    dialogue.connect()
    dialogue.refuse(stream.stream_id, NotSupportedForLearner())
    dialogue.feed(FrameType.RES, put.request_id, PutResponse(ResponseHeader(7, 2)))
    assert put.result is not None
    assert sent_to(dialogue, ENDPOINTS[1]) == [WatchCreateRequest(stream.stream_id, b"k")]


def test_a_refused_log_in_goes_to_the_next_endpoint():
    dialogue = Dialogue()
    dialogue.session.adopt("al", "pw", "")
    dialogue.call(PUT)
    dialogue.connect()
    refuse_all(dialogue)
    assert sent_to(dialogue, ENDPOINTS[1]) == [AuthenticateRequest("al", "pw")]


def test_a_fence_is_not_given_up_at_a_learner():
    dialogue = Dialogue()
    dialogue.call(PUT)
    connect(dialogue, b"one")
    dialogue.lose()
    connect(dialogue, b"two")
    refuse_all(dialogue)
    assert [type(each) for each in sent_to(dialogue, ENDPOINTS[2])] == [FenceRequest]


def test_among_learners_a_call_pauses_and_ends_with_their_refusal():
    dialogue = Dialogue()
    put = dialogue.call(PUT)
    for _ in ENDPOINTS:
        dialogue.connect()
        refuse_all(dialogue)
    assert not dialogue.endpoint
    dialogue.wait(5)
    assert isinstance(put.error, NotSupportedForLearner)


def test_the_refusal_of_the_only_endpoint_is_final():
    dialogue = Dialogue(ENDPOINTS[:1])
    put = dialogue.call(PUT)
    dialogue.connect()
    refuse_all(dialogue)
    assert isinstance(put.error, NotSupportedForLearner)
