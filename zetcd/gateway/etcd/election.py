"""Implements the v3election service.

Candidates are queued the same way as lock waiters. The first key in the queue contains the leader's value.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import cast

from zetcd.errors import ElectionNoLeader, ElectionNotLeader, KeyNotFound, LeaderFieldMissing
from zetcd.gateway.etcd.lock import (
    acquire,
    is_created_at,
    oldest_request,
    prefix_end,
    replace_value,
)
from zetcd.gateway.etcd.proto import v3election_pb2 as pb
from zetcd.gateway.etcd.recipes import Await, Emit, Outcome, RecipeContext, Step, Steps
from zetcd.gateway.etcd.responses import ResponseEncoder, key_value
from zetcd.gateway.etcd.watch_calls import STREAM
from zetcd.messages.kv import (
    DeleteRangeRequest,
    Event,
    EventType,
    KeyValue,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter


def campaign(
    request: pb.CampaignRequest, responses: ResponseEncoder, context: RecipeContext
) -> Steps:
    """Campaign in an election with the given value, and wait until elected."""
    place = yield from acquire(request.name, request.value, request.lease, context)
    leader = pb.LeaderKey(name=request.name, key=place.key, rev=place.revision, lease=place.lease)
    response = pb.CampaignResponse(header=responses.header_message(place.header), leader=leader)
    return response.SerializeToString()


def proclaim(
    request: pb.ProclaimRequest, responses: ResponseEncoder, _context: RecipeContext
) -> Steps:
    """Change the leader's value."""
    if not request.HasField("leader"):
        raise LeaderFieldMissing
    leader = request.leader
    try:
        response = yield from replace_value(leader.key, leader.rev, request.value)
    except KeyNotFound:
        # A leader key without a revision matches a key that does not exist.
        raise ElectionNotLeader from None
    if not response.succeeded:
        raise ElectionNotLeader
    answer = pb.ProclaimResponse(header=responses.header_message(response.header))
    return answer.SerializeToString()


def resign(request: pb.ResignRequest, responses: ResponseEncoder, _context: RecipeContext) -> Steps:
    """Resign as the leader of an election."""
    if not request.HasField("leader"):
        raise LeaderFieldMissing
    leader = request.leader
    txn = TxnRequest((is_created_at(leader.key, leader.rev),), (DeleteRangeRequest(leader.key),))
    response = cast(TxnResponse, (yield txn))
    answer = pb.ResignResponse(header=responses.header_message(response.header))
    return answer.SerializeToString()


def _leader_response(responses: ResponseEncoder, header: ResponseHeader, kv: KeyValue) -> bytes:
    response = pb.LeaderResponse(header=responses.header_message(header), kv=key_value(kv))
    return response.SerializeToString()


def leader(request: pb.LeaderRequest, responses: ResponseEncoder, _context: RecipeContext) -> Steps:
    """Return the current leader."""
    response = cast(RangeResponse, (yield oldest_request(request.name + b"/")))
    if not response.kvs:
        raise ElectionNoLeader
    return _leader_response(responses, response.header, response.kvs[0])


def observe(
    request: pb.LeaderRequest, responses: ResponseEncoder, _context: RecipeContext
) -> Steps:
    """Stream the current leader and every later change of leader or value, until the call is closed."""
    prefix = request.name + b"/"
    while True:
        response = cast(RangeResponse, (yield oldest_request(prefix)))
        header = response.header
        if response.kvs:
            kv = response.kvs[0]
            # Create the watcher first, so that a client that has reached its watch limit is rejected before any
            # response is sent.
            watch = WatchCreateRequest(STREAM, kv.key, start_revision=header.revision + 1)
            yield Await(watch, until_created=True)
        else:
            kv, revision = yield from _first_put(prefix, header.revision + 1)
            header = ResponseHeader(revision, header.raft_term)
        yield Emit(_leader_response(responses, header, kv))
        yield from _observe_one(responses, header, kv)


def _first_put(prefix: bytes, revision: int) -> Generator[Step, Outcome, tuple[KeyValue, int]]:
    """Wait for a candidate to campaign."""
    watch = WatchCreateRequest(
        STREAM,
        prefix,
        prefix_end(prefix),
        start_revision=revision,
        filters=(WatchFilter.NODELETE,),
    )
    events = cast(tuple[Event, ...], (yield Await(watch)))
    # Use the first event. If its key has since been deleted, a later event will report the deletion.
    return events[0].kv, events[0].kv.mod_revision


def _observe_one(
    responses: ResponseEncoder, header: ResponseHeader, kv: KeyValue
) -> Generator[Step, Outcome]:
    """Stream a leader's value updates until its key is deleted."""
    revision = max(header.revision, kv.mod_revision) + 1
    while True:
        watch = WatchCreateRequest(STREAM, kv.key, start_revision=revision)
        events = cast(tuple[Event, ...], (yield Await(watch)))
        for event in events:
            if event.type is EventType.DELETE:
                return
            revision = event.kv.mod_revision + 1
            told = ResponseHeader(event.kv.mod_revision, header.raft_term)
            yield Emit(_leader_response(responses, told, event.kv))
