"""Tests when a session that always has writes in flight leaves its member."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.client.dialogue import ENDPOINTS, Dialogue, watch_created
from tests.unit.client.scripted_server import welcome
from zetcd.common.version import API_VERSION
from zetcd.errors import NoLeader, RateLimited, Timeout, UnknownOutcome
from zetcd.messages.client import FrameType
from zetcd.messages.kv import PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.watch import WatchCreateRequest, WatchProgressRequest, WatchResponse

HEADER = ResponseHeader(7, 2)
PUT = PutRequest(b"k", b"v")
RENEWAL = LeaseKeepAliveRequest(31)


def opened(endpoints=ENDPOINTS):
    """Return a session without a fence, like one that uses the etcd API."""
    dialogue = Dialogue(endpoints)
    call = dialogue.call(PUT)
    dialogue.connect()
    dialogue.feed(FrameType.RES, call.request_id, PutResponse(HEADER))
    dialogue.wait(1.0)
    return dialogue


def write_for(dialogue, seconds, timeout=5.0):
    """Write twice a second to a member that answers only pings."""
    writes = []
    for _ in range(int(2 * seconds)):
        writes.append(dialogue.call(PUT, timeout))
        dialogue.feed(FrameType.PONG)
        dialogue.wait(0.5)
    return writes


def test_new_writes_are_held_back_for_the_next_member():
    dialogue = opened()
    early, late = write_for(dialogue, 5), write_for(dialogue, 4.5)
    assert dialogue.endpoint == ENDPOINTS[1]
    assert all(isinstance(each.error, UnknownOutcome) for each in early)
    dialogue.connect()
    assert all(each.is_sent and not each.is_done for each in late)
    assert late == sorted(late, key=lambda each: each.request_id)


def test_timeouts_that_the_member_reports_count_too():
    dialogue = opened()
    for each in write_for(dialogue, 7, timeout=30):
        dialogue.refuse(each.request_id, Timeout())
        dialogue.call(PUT, 30)
    for each in dialogue.sent()[-2:]:
        dialogue.refuse(each.request_id, Timeout())
    assert dialogue.endpoint == ENDPOINTS[1]


def test_a_slow_member_costs_only_the_writes_that_time_out():
    dialogue = opened()
    writes = write_for(dialogue, 7)
    for each in writes[5:]:
        dialogue.feed(FrameType.RES, each.request_id, PutResponse(HEADER))
    assert [each.error is None and each.is_done for each in writes] == [False] * 5 + [True] * 9
    assert dialogue.session.connections_count == 1


def test_the_only_member_gets_every_write():
    dialogue = opened(ENDPOINTS[:1])
    dialogue.call(RENEWAL)
    assert all(each.is_sent for each in write_for(dialogue, 20))
    assert dialogue.session.connections_count == 1


def test_a_failed_renewal_does_not_wait_for_writes_even_if_local_reads_succeed():
    dialogue = opened()
    dialogue.call(RENEWAL)
    writes = write_for(dialogue, 4.5, timeout=60)
    read = dialogue.call(RangeRequest(b"k", serializable=True))
    dialogue.feed(FrameType.RES, read.request_id, RangeResponse(HEADER))
    dialogue.wait(0.5)
    assert dialogue.endpoint != ENDPOINTS[0]
    assert all(isinstance(each.error, UnknownOutcome) for each in writes)


def test_a_member_that_completes_writes_is_kept():
    dialogue = opened()
    renewal = dialogue.call(RENEWAL)
    writes = write_for(dialogue, 4, timeout=60)
    dialogue.feed(FrameType.RES, writes[0].request_id, PutResponse(HEADER))
    dialogue.wait(1.0)
    assert renewal.is_done
    assert dialogue.endpoint == ENDPOINTS[0]


@pytest.mark.parametrize(
    ("error", "seconds", "moves"),
    [(NoLeader(), 5.0, True), (NoLeader(), 2.0, False), (RateLimited(), 5.0, False)],
    ids=["partition", "election", "rate limit"],
)
def test_a_rejected_renewal_moves_the_session_only_in_a_partition(error, seconds, moves):
    dialogue = opened()
    write, renewal = dialogue.call(PUT, 60), dialogue.call(RENEWAL, seconds)
    while not renewal.is_done:
        dialogue.refuse(renewal.request_id, error)
        dialogue.wait(0.05)
    assert write.is_done is moves


@pytest.mark.parametrize(
    ("version", "revision"), [(API_VERSION, 51), ("3.5.13", 51), ("3.5.9", 11), ("", 11)]
)
def test_a_quiet_watch_takes_its_position_to_the_next_etcd_api_endpoint(version, revision):
    dialogue = Dialogue(("http://a:1", "http://b:1"))
    stream = dialogue.session.watch(WatchCreateRequest(0, b"quiet"), dialogue.now)
    dialogue.connect(replace(welcome(), server_version=version, ping_interval_ms=10_000))
    dialogue.feed(FrameType.WATCH, stream.stream_id, watch_created(revision=10))
    dialogue.wait(0.5)
    write_for(dialogue, 6)
    if any(isinstance(each.body, WatchProgressRequest) for each in dialogue.sent()):
        progress = WatchResponse(ResponseHeader(50, 2), 2, -1)
        dialogue.feed(FrameType.WATCH, stream.stream_id, progress)
    write_for(dialogue, 3.5)
    assert dialogue.endpoint == "http://b:1"
    assert stream.next_revision == revision
    assert not stream.is_readable
