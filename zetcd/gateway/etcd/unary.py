"""Maps each unary method to its request reader and its response handler.

This module also lists the multi-step methods (locks and elections). Methods that do not submit an internal request are
in `local_answers`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from google.protobuf.message import Message as ProtoMessage

from zetcd.errors import NotImplementedYet, ZetcdError
from zetcd.gateway.etcd import election, lock, requests, snapshots
from zetcd.gateway.etcd.call_transport import CallTransport
from zetcd.gateway.etcd.large_responses import LargeResponses
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3election_pb2, v3lock_pb2
from zetcd.gateway.etcd.ranges import can_stream
from zetcd.gateway.etcd.readers import READERS, Read, reader
from zetcd.gateway.etcd.recipes import RecipeContext, Steps
from zetcd.gateway.etcd.replies import Recipient
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.gateway.etcd.statuses import status_of
from zetcd.gateway.pending import Pending
from zetcd.gateway.top.traffic import TrafficSampler
from zetcd.messages.base import Message
from zetcd.messages.cluster import HashKVRequest, StatusRequest
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse


@dataclass(frozen=True, slots=True)
class UnaryMethod:
    """A gRPC method that is served by a single internal request."""

    read: Read
    responder: Recipient


class UnaryResponder:
    """Responds to calls that have a single response message. The call token doubles as the request id."""

    def __init__(
        self,
        transport: CallTransport,
        encode: Callable[..., bytes],
        large: LargeResponses,
        traffic: TrafficSampler,
    ) -> None:
        """Initialize the handler. ``encode`` is used for all responses except large ones."""
        self._large = large
        self._traffic = traffic
        self._transport = transport
        self._encode = encode

    def on_response(self, pending: Pending, response: Message) -> None:
        if pending.parts_bytes:
            self._traffic.sent(pending, pending.parts_bytes)
            self._large.send(pending.request_id, response, pending.parts_bytes)
        else:
            message = self._encode(response)
            self._traffic.sent(pending, len(message))
            self._transport.respond_unary(pending.request_id, message)

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because only range responses are split into parts."""
        raise AssertionError("unexpected partial response to a non-range request")

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        self._transport.finish(pending.request_id, status_of(error))


def _streamable_range(message: pb.RangeRequest) -> RangeRequest:
    request = requests.range_request(message)
    if not can_stream(request):
        raise NotImplementedYet(
            "RangeStream does not support sorting or revision filters; use Range instead"
        )
    return request


def _hash_of_history(_message: pb.HashRequest) -> HashKVRequest:
    """Translate a Hash request into HashKV, which hashes the key history instead of the whole store.

    etcd hashes its database file so that tests can compare members. In zetcd, the key history is a better basis for
    that comparison.
    """
    return HashKVRequest()


def unary_methods(
    transport: CallTransport,
    responses: ResponseEncoder,
    ranges: Recipient,
    range_streams: Recipient,
    large: LargeResponses,
    *,
    traffic: TrafficSampler,
) -> dict[str, UnaryMethod]:
    """Return the methods that map to a single request, keyed by path."""
    usual = UnaryResponder(transport, responses.encode, large, traffic)
    put = UnaryResponder(transport, responses.put, large, traffic)
    hashes = UnaryResponder(transport, responses.hash, large, traffic)
    return {path: UnaryMethod(read, usual) for path, read in READERS.items()} | {
        "/etcdserverpb.KV/Range": UnaryMethod(requests.read_range, ranges),
        "/etcdserverpb.KV/RangeStream": UnaryMethod(
            reader(pb.RangeRequest, _streamable_range), range_streams
        ),
        "/etcdserverpb.KV/Put": UnaryMethod(requests.read_put, put),
        "/etcdserverpb.Maintenance/Hash": UnaryMethod(
            reader(pb.HashRequest, _hash_of_history), hashes
        ),
    }


#: A function that parses a serialized request and returns the recipe that handles it.
Starter = Callable[[bytes, ResponseEncoder], Callable[[RecipeContext], Steps]]


def _starter[P: ProtoMessage](
    kind: type[P], recipe: Callable[[P, ResponseEncoder, RecipeContext], Steps]
) -> Starter:
    parse = kind.FromString

    def start(data: bytes, responses: ResponseEncoder) -> Callable[[RecipeContext], Steps]:
        request = parse(data)
        return lambda context: recipe(request, responses, context)

    return start


#: The multi-step methods, keyed by path.
RECIPES: Final[Mapping[str, Starter]] = {
    "/etcdserverpb.Maintenance/Snapshot": _starter(pb.SnapshotRequest, snapshots.snapshot),
    "/v3lockpb.Lock/Lock": _starter(v3lock_pb2.LockRequest, lock.lock),
    "/v3lockpb.Lock/Unlock": _starter(v3lock_pb2.UnlockRequest, lock.unlock),
    "/v3electionpb.Election/Campaign": _starter(v3election_pb2.CampaignRequest, election.campaign),
    "/v3electionpb.Election/Proclaim": _starter(v3election_pb2.ProclaimRequest, election.proclaim),
    "/v3electionpb.Election/Leader": _starter(v3election_pb2.LeaderRequest, election.leader),
    "/v3electionpb.Election/Observe": _starter(v3election_pb2.LeaderRequest, election.observe),
    "/v3electionpb.Election/Resign": _starter(v3election_pb2.ResignRequest, election.resign),
}


def _lock_request(request: v3lock_pb2.LockRequest) -> Message:
    return PutRequest(request.name + b"/")


def _unlock_request(request: v3lock_pb2.UnlockRequest) -> Message:
    return DeleteRangeRequest(request.key)


def _campaign_request(request: v3election_pb2.CampaignRequest) -> Message:
    return PutRequest(request.name + b"/", request.value)


def _proclaim_request(request: v3election_pb2.ProclaimRequest) -> Message:
    return PutRequest(request.leader.key, request.value)


def _resign_request(request: v3election_pb2.ResignRequest) -> Message:
    return DeleteRangeRequest(request.leader.key)


def _leader_request(request: v3election_pb2.LeaderRequest) -> Message:
    return RangeRequest(request.name + b"/")


def _without_key(_data: bytes) -> Message:
    return StatusRequest()


#: When limits are enforced, a multi-step call counts as a single request. This maps each method to a function that
#: builds that request.
COUNTED_AS: Final[Mapping[str, Callable[[bytes], Message]]] = {
    "/etcdserverpb.Maintenance/Snapshot": _without_key,
    "/v3lockpb.Lock/Lock": reader(v3lock_pb2.LockRequest, _lock_request),
    "/v3lockpb.Lock/Unlock": reader(v3lock_pb2.UnlockRequest, _unlock_request),
    "/v3electionpb.Election/Campaign": reader(v3election_pb2.CampaignRequest, _campaign_request),
    "/v3electionpb.Election/Proclaim": reader(v3election_pb2.ProclaimRequest, _proclaim_request),
    "/v3electionpb.Election/Leader": reader(v3election_pb2.LeaderRequest, _leader_request),
    "/v3electionpb.Election/Observe": reader(v3election_pb2.LeaderRequest, _leader_request),
    "/v3electionpb.Election/Resign": reader(v3election_pb2.ResignRequest, _resign_request),
}
