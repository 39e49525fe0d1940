"""Tests for how a session finds out which of its writes were applied.

The dialogues in protocol/conformance do not cover this behavior.
"""

from __future__ import annotations

import pytest

from tests.unit.client.dialogue import Dialogue, connect
from zetcd.client import ResponseLost
from zetcd.errors import NotConnected, RetryClass, Timeout, UnknownOutcome
from zetcd.messages.client import FrameType
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import PutRequest, PutResponse, RangeRequest, ResponseHeader
from zetcd.messages.lease import LeaseKeepAliveRequest

HEADER = ResponseHeader(40, 2)


def requests(dialogue):
    return [each for each in dialogue.sent() if each.type == FrameType.REQ]


@pytest.fixture
def dialogue():
    """Return a session that has completed one put."""
    dialogue = Dialogue()
    dialogue.call(PutRequest(b"first"))
    connect(dialogue, b"one")
    dialogue.feed(FrameType.RES, requests(dialogue)[0].request_id, PutResponse(HEADER))
    return dialogue


def test_of_two_lost_puts_the_one_that_did_not_happen_is_sent_again(dialogue):
    done, undone = dialogue.call(PutRequest(b"done")), dialogue.call(PutRequest(b"undone"))
    dialogue.lose()
    connect(dialogue, b"two")
    [fence] = requests(dialogue)
    assert fence.body == FenceRequest(b"one", undone.request_id, done.request_id, 40)
    dialogue.feed(FrameType.RES, fence.request_id, FenceResponse(HEADER, True, (done.request_id,)))
    assert isinstance(done.error, ResponseLost)
    [again] = requests(dialogue)
    assert again.body == PutRequest(b"undone")
    dialogue.feed(FrameType.RES, again.request_id, PutResponse(HEADER))
    assert undone.result == PutResponse(HEADER)


def test_a_put_that_is_given_up_while_the_fence_is_on_its_way_needs_another_one(dialogue):
    first, second = dialogue.call(PutRequest(b"a")), dialogue.call(PutRequest(b"b"))
    dialogue.sent()
    dialogue.refuse(first.request_id, Timeout())
    [fence] = requests(dialogue)
    dialogue.session.cancel(second, dialogue.now)
    dialogue.call(RangeRequest(b"a"))
    dialogue.feed(FrameType.RES, fence.request_id, FenceResponse(HEADER))
    assert [each.body.last_id for each in requests(dialogue)] == [second.request_id]


def test_a_fence_outlives_every_deadline_and_holds_back_only_what_it_must(dialogue):
    put = dialogue.call(PutRequest(b"a"))
    dialogue.lose()
    read = dialogue.call(RangeRequest(b"a"))
    dialogue.wait(60)
    assert type(put.error) is UnknownOutcome
    assert isinstance(read.error, NotConnected)
    while dialogue.session.connection is None:
        dialogue.wait(0.05)
    free = [RangeRequest(b"a", serializable=True), LeaseKeepAliveRequest(1)]
    for request in (PutRequest(b"b"), *free):
        dialogue.call(request)
    connect(dialogue, b"two")
    assert [each.body for each in requests(dialogue)] == [
        FenceRequest(b"one", put.request_id),
        *free,
    ]


def test_members_that_refuse_the_connection_do_not_end_a_fence(dialogue):
    dialogue.call(PutRequest(b"a"))
    dialogue.lose()
    refusal = NotConnected("wrong key")
    refusal.retry = RetryClass.NEVER
    for _ in range(4):
        dialogue.refuse(0, refusal)
        while dialogue.session.connection is None:
            dialogue.wait(0.01)
    connect(dialogue, b"two")
    assert [each.body.fence_secret for each in requests(dialogue)] == [b"one"]


def test_a_read_that_the_fence_holds_back_names_the_unresolved_write(dialogue):
    dialogue.call(PutRequest(b"stuck"))
    [write] = requests(dialogue)
    dialogue.refuse(write.request_id, Timeout())
    read = dialogue.call(RangeRequest(b"a"), 0.5)
    dialogue.wait(0.6)
    assert read.error.retry is RetryClass.SAFE
    assert "stuck" in str(read.error)
    assert NotConnected.text not in str(read.error)
